"""`holdfast restore`: restores a backup, and follows the restore to its end."""

import time
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any

import click

from holdfast_cli import confirmation
from holdfast_cli.client import clock
from holdfast_cli.client.connection import READ_SECONDS, Connection, Reply
from holdfast_cli.data import backup_ids
from holdfast_cli.data.backup_list import backup_in, listed_backup, own_id
from holdfast_cli.data.restore_hostname import hostname_doubts
from holdfast_cli.display import output, watched
from holdfast_cli.display.watch import Plan, Watched
from holdfast_cli.errors import Failure, Refused

PATIENCE_SECONDS = 360.0
"""For so long the command is repeated while the scheduler checks. A check ends after 300 s."""

Json = Mapping[str, Any]


@click.command()
@click.argument("id", metavar="BACKUP", callback=own_id)
@click.option(
    "--time",
    "moment",
    metavar="TIME",
    help="Return to this time after the backup, such as 2026-11-24T07:30:00Z (UTC). `latest` is all"
    " that the service has archived.",
)
@confirmation.options("the pod instance, or the pod type if all its instances are restored")
@confirmation.yes_option
@click.option("--yes-all", hidden=True)
@click.option(
    "--force",
    is_flag=True,
    help="Skip the checks of the backup and of space, max-unavailable and the disruption check.",
)
@watched.watch_option
@watched.timeout_option
@output.json_option
@click.pass_obj
def restore(
    api: Connection,
    id: str,
    moment: str | None,
    yes: bool,
    yes_all: str | None,
    force: bool,
    watch: bool,
    timeout: float | None,
    as_json: bool,
) -> None:
    """Restore the data of a pod instance from BACKUP.

    BACKUP is an id, or `latest` for the newest good backup. If each instance has data of its own,
    name the instance, as in `latest:db-0`.

    The backup is checked before anything stops. Instances that hold copies of each other's data are
    restored together. The current volumes are kept; `holdfast volumes restore` returns to them.
    """
    watched.check(watch, timeout)
    if moment == "":
        click.echo("Warning: --time is empty, so the data is that of the backup itself.", err=True)
    in_utc = _in_utc(moment) if moment else None
    typed, id = id, backup_ids.resolve(api, id, moment)
    confirmation.pin(typed, id)
    if confirmation.is_needed(yes or yes_all is not None):
        yes_all = _confirm(api, id, in_utc)
    before = _instances(api) if watch else {}
    given = {"time": moment, "all": yes_all, "force": "true" if force else None}
    try:
        reply = _order(api, id, "restore", {k: v for k, v in given.items() if v is not None})
    except KeyboardInterrupt:
        raise Failure(
            f"Interrupted. The restore may still begin within {READ_SECONDS:g} s: check"
            " `holdfast plan show recovery` after that."
        ) from None
    watched.show_answer(reply, as_json, watch)
    if not watch:
        return
    if yes_all is not None:
        names = [name for name in before if name.rpartition("-")[0] == yes_all]
        progress = watched.plan(api, watched.RECOVERY)
    else:
        names = [reply.data.get("pod") or listed_backup(api, id)["instance"]]
        progress = watched.instance(api, names[0])
    ours = _Ours({name: before.get(name, {}) for name in names}, "" if yes_all else id)
    watched.follow(_until_it_fails(api, progress, ours), timeout, as_json, ordered=True)
    after = _instances(api)
    for result in filter(None, (after.get(name, {}).get("restored") for name in names)):
        click.echo(f"{result['text']}.", err=as_json)
    for line in _addresses({name: before.get(name, {}) for name in names}, after):
        click.echo(line, err=as_json)


@click.command("times")
@click.argument("id", metavar="BACKUP", callback=own_id)
@click.pass_obj
@output.orders
def show_times(api: Connection, id: str) -> Reply:
    """Show to which times BACKUP can be restored. Nothing stops."""
    return _order(api, backup_ids.resolve(api, id), "times", {})


def _in_utc(moment: str) -> str:
    """Return the time as the scheduler will read it. Raises Refused."""
    if moment == "latest":
        return "the end of its archived log"
    return f"{backup_ids.parse_time(moment).replace(tzinfo=None)} UTC"


def _confirm(api: Connection, id: str, moment: str | None) -> str | None:
    """Ask the operator. Return the pod type if all its instances are restored."""
    listing = api.get("backups").data
    found = backup_in(listing, id)
    if found.get("unsupported"):
        raise Refused(f"Nothing was changed: {found['unsupported']}.")
    pod, pod_type = found["instance"], found["instance"].rpartition("-")[0]
    pods = api.get("definitions", "target").data["pods"]
    spec: Json = next((each for each in pods if each["type"] == pod_type), {})
    as_of = f"as of {moment}" if moment else f"from {output.age(clock.now() - found['at'])} ago"
    data = _effect(spec, as_of)
    manifest: Json = found.get("manifest") or {}
    saved = {each["path"] for each in manifest.get("volumes", ())}
    if manifest and (added := sorted({each["path"] for each in _volumes(spec)} - saved)):
        data += f" The backup was made WITHOUT the volume {', '.join(added)}."
    if made_by := backup_ids.other_installation(api, found):
        data += f" The backup was made under ANOTHER framework id: {made_by}."
    together = spec.get("min_serving_copies") is not None
    chosen = _chosen(found, listing["backups"], together)
    if manifest and _volumes(spec):
        data += _doubts_of_volumes(api, spec, chosen)
    changed = listing.get("changed_secrets", {})
    if paths := sorted({path for each in chosen.values() for path in changed.get(each["id"], ())}):
        data += f" Secret {', '.join(paths)} has CHANGED since the backup, so logins may fail."
    if not together:
        confirmation.ask(f"Backup {id}: {pod} stops, and starts {data}", f"Restore {pod}?", pod)
        return None
    if lacking := backup_ids.without_backup(found, listing["backups"]):
        data += f" That run has NO backup of {', '.join(lacking)}: an OLDER one is taken."
    text = f"Backup {id}: ALL instances of {pod_type} stop, and start {data}"
    question = f"Type {pod_type} to restore all of them"
    confirmation.ask(text, question, pod_type, by_name=True)
    return str(pod_type)


def _chosen(found: Json, backups: Sequence[Json], together: bool) -> dict[str, Json]:
    """Return the backups that are restored with that one, by the instance that gets each."""
    if not together:
        return {found["instance"]: found}
    if (found.get("manifest") or {}).get("for_all"):
        return {f"{found['instance'].rpartition('-')[0]}-0": found}
    return backup_ids.of_run(found, backups)


def _doubts_of_volumes(api: Connection, pod: Json, chosen: Mapping[str, Json]) -> str:
    """Return sentences on the new volumes, and on the backups that may not fit into them."""
    from holdfast.service.backup_fit import misfit

    instances, doubts = _instances(api), []
    for name, backup in sorted(chosen.items()):
        doubts += [f" {each}." for each in instances.get(name, {}).get("new_volumes", ())]
        doubts.append(hostname_doubts(instances.get(name, {}), backup.get("manifest") or {}))
        if not (manifest := backup.get("manifest")):
            continue
        grown = {each["path"]: each["size"] for each in instances.get(name, {}).get("volumes", ())}
        sizes = {v["path"]: max(v["size_mb"], grown.get(v["path"], 0)) for v in _volumes(pod)}
        saved = {each["path"]: each["size_mb"] for each in manifest.get("volumes", ())}
        if found := misfit(manifest.get("length", 0), saved, sizes):
            doubts.append(f" The data of {name} may NOT FIT: {found.why}.")
    return "".join(doubts)


def _volumes(pod: Json) -> list[Json]:
    parts = (*pod.get("tasks", ()), *pod.get("resource_sets", ()))
    of_all = (*pod.get("shared_volumes", ()), *pod.get("replicated_volumes", ()))
    return [*of_all, *(each for part in parts for each in part["volumes"])]


def _effect(pod: Json, as_of: str) -> str:
    """Return what an instance of the pod starts with, and what becomes of its data."""
    if _volumes(pod):
        who = "the storage needs" if pod.get("replicated_volumes") else "agents need"
        return (
            f"with data {as_of}, without later writes. The current volumes are kept, so {who}"
            " the same space again for new ones. Addresses may change: see `holdfast endpoints`."
        )
    return (
        f"after its command `restore` has written the data {as_of}. It has no persistent volume:"
        " the documentation of the service says where the data goes."
    )


def _order(api: Connection, id: str, action: str, query: Mapping[str, str]) -> Reply:
    """Give the command, and again for as long as the scheduler only waits."""
    end, told = time.monotonic() + PATIENCE_SECONDS, ""
    while True:
        reply = api.post("backups", id, action, query=query or None, good=(200, 409))
        if reply.status == 200:
            return reply
        waits = reply.data.get("waits_for")
        if not waits or time.monotonic() >= end:
            raise Refused(reply.data["message"])
        if waits != told:
            click.echo(f"Waiting: {waits}.", err=True)
        told = waits
        for each in watched.work_of(api):
            if each["plan"] == watched.RECOVERY and each["instance"] and each["done"]:
                click.echo(each["text"], err=True)


def _instances(api: Connection) -> dict[str, Json]:
    pods = api.get("instances").data["pods"]
    return {each["name"]: each for pod in pods for each in pod["instances"]}


class _Ours:
    """Tells whether instances are still at the restore that was ordered. `before` is how they were
    until then, and `id` the backup if they all get the same."""

    def __init__(self, before: Mapping[str, Json], id: str) -> None:
        self.names = list(before)
        self._former = {  # those of a restore that has failed may be filled again
            name: set() if each.get("restoring") else _volume_ids(each)
            for name, each in before.items()
        }
        self._id = id
        self._sources: dict[str, list[str]] = {}
        self._filled: dict[str, set[str]] = {}

    def why_not(self, name: str, instance: Json) -> str:
        """Return what has taken the place of the restore; "" if nothing has."""
        volumes = _volume_ids(instance)
        if source := instance.get("restoring"):
            self._filled[name] = volumes or self._filled.get(name, set())
            if source == self._sources.setdefault(name, source) and self._id in ("", source[0]):
                return ""
            return f"another command restores {name} from backup {' to '.join(source)} instead"
        if volumes & self._former[name]:
            return f"{name} was NOT restored: another command has returned it to its old volumes"
        if volumes and self._filled.get(name) and not volumes & self._filled[name]:
            return f"{name} was NOT restored: another command has given it other volumes"
        launched = (each["name"] for each in instance.get("tasks", ()) if each["id"])
        has_none = name in self._filled and not (volumes or self._filled[name])
        if has_none and not any(each.startswith(f"{name}-backup-") for each in launched):
            return f"{name} was NOT restored: another command has given the restore up"
        return ""


def _volume_ids(instance: Json) -> set[str]:
    return {each["id"] for each in instance.get("volumes", ())}


def _until_it_fails(api: Connection, work: Watched, ours: _Ours | None) -> Watched:
    """Make it an error that the restore of an instance fails, has no effect, or is replaced."""

    def read() -> Plan:
        plan = work.read()
        instances = _instances(api)
        for name in ours.names if ours else instances:
            each = instances.get(name, {})
            if ours and (why := ours.why_not(name, each)):
                return {**plan, "errors": [f"{why}. See `holdfast events`"]}
            if each.get("failing_restore", {}).get("lasting"):
                cause = f"{each['cause']['text']}; " if each["cause"] else ""
                return {**plan, "errors": [cause + each["failing_restore"]["text"]]}
            has_nothing = "restored-nothing" in each.get("restored", {}).get("warnings", ())
            if has_nothing and not each.get("restoring"):
                return {**plan, "errors": [each["restored"]["text"]]}
        return plan

    return replace(work, read=read, is_brief=True)


def with_results(api: Connection, deploy: Watched) -> Watched:
    """Add the results and failures of the restores with which a new service begins."""

    def hints(plan: Plan) -> list[str]:
        done = _instances(api).values() if plan["status"] == watched.COMPLETE else ()
        results = (f"{each['restored']['text']}." for each in done if "restored" in each)
        return [*results, *deploy.hints(plan)]

    return _until_it_fails(api, replace(deploy, name="deploy from backup", hints=hints), None)


def _addresses(before: Mapping[str, Json], after: Mapping[str, Json]) -> list[str]:
    """Return which addresses have changed; nothing if the scheduler does not tell them."""
    known = {
        name: (", ".join(each["addresses"]), ", ".join(after[name]["addresses"]))
        for name, each in before.items()
        if each.get("addresses") and after.get(name, {}).get("addresses")
    }
    changed = [
        f"The address of {name} has CHANGED from {old} to {new}."
        for name, (old, new) in known.items()
        if old != new
    ]
    return ["No address has changed."] if known and not changed else changed
