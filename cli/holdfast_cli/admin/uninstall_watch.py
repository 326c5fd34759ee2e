"""`--watch` of an uninstall. It ends well only when the scheduler says that nothing is left."""

from time import monotonic
from typing import Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.display import watched
from holdfast_cli.display.trees import PLAN_STATUSES
from holdfast_cli.display.watch import Plan, Watched
from holdfast_cli.errors import EXIT_TROUBLE, Failure, NotFound, Unreachable

SILENT_SECONDS = 60.0
"""For so long a scheduler may be away, for a restart or for a standby to take over."""
EMPTY: Plan = {"strategy": "parallel", "errors": [], "interrupted": False, "phases": []}

STORAGE = "storage "
"""A forgotten volume that is replicated has this and its class in place of an agent."""
_FREE_ON_AGENTS = "Free it with the operator API of Mesos (DESTROY_VOLUMES, UNRESERVE_RESOURCES)."
_FREE_IN_STORAGE = (
    "The name of an image in a storage ends with the id: find it with `rbd ls POOL`, and free it"
    " with `rbd snap purge` and `rbd rm`."
)


class Silent(Failure):
    """The scheduler has gone for good. Unlike after Unreachable, the watch does not retry."""

    exit_code = Unreachable.exit_code


class NotProven(Failure):
    """Something of the service is left, or may be."""

    exit_code = EXIT_TROUBLE


def follow(api: Connection, name: str, timeout: float | None, as_json: bool) -> None:
    """Show the uninstall of the service at `api` until it is over. Raises Failure."""
    progress = _Progress(api, name)
    look = "`holdfast plan show deploy`"
    it = Watched("uninstall", progress.read, look, lambda _plan: ())
    watched.follow(it, timeout, as_json, ordered=True)
    report = progress.report
    assert report is not None, "only a report completes the plan"
    remains = [
        f"{', '.join(each['volumes']) or 'the reservation'} of {each['pod']} on {each['agent']}:"
        " given up, not destroyed"
        for each in report["forgotten"]
    ]
    remains += [
        f"{each['kind']} {each['id']} on {each['agent']}: kept, because no record had it"
        for each in report["left"]
        if "owner" not in each
    ]
    if remains:
        in_storages = sum(each["agent"].startswith(STORAGE) for each in report["forgotten"])
        ways = [_FREE_ON_AGENTS] if len(remains) > in_storages else []
        ways += [_FREE_IN_STORAGE] if in_storages else []
        raise NotProven(
            f"{name} is uninstalled, but this remains, with its data:\n"
            + "".join(f"  {each}\n" for each in remains)
            + " ".join(ways)
        )
    if not as_json:
        click.echo(f"{name} is uninstalled: its tasks, volumes, reservations and records are gone.")
        if not progress.among_many:
            click.echo("Stop its scheduler. If that starts again, it installs the service anew.")


class _Progress:
    """Reads the plan of the uninstall; `report` is the last word of the scheduler."""

    def __init__(self, api: Connection, name: str) -> None:
        self._api, self._name = api, name
        self._plan = EMPTY
        self._heard = monotonic()
        self.among_many = api.of_scheduler() is not api
        self.report: dict[str, Any] | None = None

    def read(self) -> Plan:
        """Raises Unreachable while it is worth another try, and Failure when it is not."""
        if self.report is None:  # afterwards the scheduler may be stopped at any time
            try:
                self._ask()
            except Unreachable:
                raise self._unreachable() from None
            self._heard = monotonic()
        if self.report is None:
            return {**self._plan, "status": "IN_PROGRESS"}
        phases = [_complete(phase) for phase in self._plan["phases"]]
        return {**self._plan, "status": watched.COMPLETE, "phases": phases}

    def _ask(self) -> None:
        try:
            body = self._api.get("uninstall").data
            if body["state"] == "under-way":
                self._plan = self._api.get("plans", "deploy", good=PLAN_STATUSES).data
        except NotFound:
            if not self.among_many:
                raise
            body = self._removed()
        if body["service"] != self._name or body["state"] == "none":
            raise NotProven(
                f"The scheduler at {self._api.url} runs {body['service']}, which is not being"
                f" uninstalled: probably {self._name} was installed anew after its uninstall."
                " `holdfast status` shows what runs."
            )
        if body["state"] == "done":
            self.report = body

    def _removed(self) -> dict[str, Any]:
        """Return the report of a service that has left a framework of many."""
        from holdfast_cli.start.definition import in_path

        try:
            report: dict[str, Any] = (
                self._api.of_scheduler().get("multi", in_path(self._name), "uninstall").data
            )
        except NotFound:
            raise NotProven(
                f"The scheduler does not know {self._name} any more, and has no report of its"
                " uninstall, as after a restart. Volumes on lost machines may remain. To see what"
                " Mesos still has, type `holdfast orphans` at the address of the scheduler."
            ) from None
        return report

    def _unreachable(self) -> Failure:
        text = f"No scheduler answers at {self._api.of_scheduler().url}."
        if monotonic() - self._heard < SILENT_SECONDS:
            return Unreachable(text)
        how = "Start it" if self.among_many else "Start it with SDK_UNINSTALL=true"
        return Silent(
            f"{text} It is not known whether the uninstall of {self._name} is complete: tasks and"
            f" volumes may remain. {how}, and type `holdfast uninstall --watch`."
        )


def _complete(phase: Plan) -> Plan:
    steps = [{**step, "status": watched.COMPLETE, "message": ""} for step in phase["steps"]]
    return {**phase, "status": watched.COMPLETE, "steps": steps}
