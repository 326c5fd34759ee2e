"""Adds `--watch` to commands: shows the progress of what they started."""

import functools
import json
from collections.abc import Callable, Mapping
from typing import Any, Concatenate, ParamSpec

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output, watch
from holdfast_cli.display.crash_loops import CrashLoops
from holdfast_cli.display.trees import PLAN_STATUSES, hints, tree
from holdfast_cli.display.watch import Plan, Watched, Work
from holdfast_cli.errors import NotFound

P = ParamSpec("P")

RECOVERY = "recovery"
COMPLETE = "COMPLETE"
SERVES = "running"
BACKUPS = ("backup-", "verify-")
"""The first part of the names of plans that start no server."""
UNPROVEN = (
    "instance-crashing",
    "instance-down",
    "instance-restarting",
    "health-check-failing",
    "checks-unreported",
)
"""The conditions of an instance that may run at this moment, and is not shown to last."""

watch_option = click.option("-w", "--watch", is_flag=True, help="Show progress until complete.")
timeout_option = click.option(
    "--timeout",
    type=Amount(SECONDS),
    metavar="SECONDS",
    help="With --watch: stop watching after this time.",
)


def work_of(api: Connection, *below: str) -> Work:
    """Return the long work that is under way. A scheduler before 0.5.0 tells none."""
    try:
        found: Work = api.get_built_in(*below, "work").data["work"]
    except NotFound:
        return ()
    return found


def plan(api: Connection, name: str, *below: str, with_due: bool = False) -> Watched:
    """Watch a plan of the service at the path `below`, or else of the one at the URL.

    Unless it makes or verifies backups, it is not over while one of its instances, though deployed,
    does not serve, has only just become ready, or is UNPROVEN. Other conditions that need attention
    are named at its end. `with_due` also waits for a run that a growth or a change has made due.
    """
    others: list[str] = []
    names: set[str] = set()
    loops = CrashLoops(api, below)
    holdfast = f"holdfast --url {api.of_service(below[-1]).url}" if below else "holdfast"

    def read() -> Plan:
        others.clear()
        found: Plan = api.get(*below, "plans", name, good=PLAN_STATUSES).data
        names.clear()
        names.update(pod_of(step) for phase in found["phases"] for step in phase["steps"])
        if with_due and found["status"] == COMPLETE and _is_due(found):
            phases = [_with_status(phase, "PENDING") for phase in found["phases"]]
            return {**found, "status": "PENDING", "phases": phases}
        if found["status"] != COMPLETE or name.startswith(BACKUPS):
            return found
        body = api.get(*below, "instances").data
        instances = [
            instance
            for group in body["pods"]
            for instance in group["instances"]
            if instance["name"] in names
        ]
        conditions = api.conditions(*below)
        doubts = {c["instance"]: c["text"] for c in reversed(conditions) if c["code"] in UNPROVEN}
        waits = [
            {**waiting({**instance, "reason": reason}), watch.PROVING: True}
            for instance in instances
            if (reason := _not_over(instance, doubts.get(instance["name"]), body.get("at", 0.0)))
        ]
        codes = dict.fromkeys(each["code"] for each in conditions if each["severity"] != "info")
        if codes and not waits:
            others.append(f"This needs attention: {', '.join(codes)}. Type `{holdfast} status`.")
        status = "IN_PROGRESS" if waits else COMPLETE
        return {**found, "status": status, "phases": [*found["phases"], *waits]}

    def work() -> Work:
        return [each for each in work_of(api, *below) if each["plan"] == name]

    def hopeless() -> str:
        return loops.why_hopeless(names) if name in watch.DEFINES else ""

    look = f"`{holdfast} explain` and `{holdfast} logs`"
    return Watched(
        name, read, look, lambda body: [*hints(name, body), *others], work, hopeless=hopeless
    )


def _is_due(plan: Plan) -> bool:
    """Return whether a growth or a change still needs a run, also of a suspended plan."""
    has_steps = any(phase["steps"] for phase in plan["phases"])
    return has_steps and bool(set(plan.get("triggers", {}).get("due", ())) - {"schedule"})


def instance(api: Connection, pod: str) -> Watched:
    """Watch the recovery of a pod instance until it is running."""
    seen: dict[str, Plan] = {}

    def read() -> Plan:
        recovery = api.get("plans", RECOVERY, good=PLAN_STATUSES).data
        state = api.get("instances", pod).data
        now = {
            each["name"]: each
            for each in recovery["phases"]
            if _is_of(each, pod) and each["status"] != COMPLETE
        }
        seen.update({name: _with_status(seen[name], COMPLETE) for name in seen.keys() - now})
        seen.update(now)
        done = not now and state["state"] == SERVES
        waits = [] if now or done else [waiting(state)]
        return {
            "strategy": recovery["strategy"],
            "status": "COMPLETE" if done else "IN_PROGRESS",
            "errors": recovery["errors"],
            "interrupted": recovery["interrupted"],
            "phases": [*seen.values(), *waits],
        }

    def work() -> Work:
        return [w for w in work_of(api) if (w["plan"], w["instance"]) == (RECOVERY, pod)]

    look = f"`holdfast explain {pod}` and `holdfast logs {pod}`"
    return Watched(pod, read, look, lambda body: hints(RECOVERY, body), work)


def _is_of(phase: Plan, pod: str) -> bool:
    return any(pod_of(step) == pod for step in phase["steps"])


def pod_of(step: Mapping[str, Any]) -> str:
    """Return the pod instance of a step, which is called `etcd-0:[member]`."""
    name: str = step["name"]
    return name.partition(":")[0]


def _with_status(phase: Plan, status: str) -> Plan:
    steps = [{**step, "status": status, "message": ""} for step in phase["steps"]]
    return {**phase, "status": status, "steps": steps}


def waiting(instance: Mapping[str, Any]) -> Plan:
    """Return a phase for an instance without one in the recovery plan, as in a first deployment."""
    status = instance["state"].upper()
    step = {"name": instance["name"], "status": status, "message": instance["reason"] or ""}
    return {
        "name": instance["name"],
        "strategy": "serial",
        "status": status,
        "interrupted": False,
        "steps": [step],
    }


def _not_over(instance: Mapping[str, Any], doubt: str | None, now: float) -> str | None:
    """Return why an instance of a complete plan is not well yet; None if it is."""
    if instance["state"] != SERVES and instance["reason"]:
        return str(instance["reason"])
    if doubt is not None:
        return doubt.removeprefix(f"{instance['name']}: ")
    if (left := instance.get("steady_at", 0.0) - now) > 0:
        return f"it has only just started, and may crash yet: it must run for {left:.0f} s more"
    return None


def follow(
    watched: Watched, timeout: float | None, as_json: bool, *, ordered: bool = False
) -> None:
    """Show the progress until it is complete; of an order also if the scheduler restarts now."""
    watch.watch(watched, lambda body: tree(watched.name, body), timeout, as_json, ordered)


def check(watch: bool, timeout: float | None) -> None:
    """Raises click.UsageError for a timeout without --watch."""
    if timeout is not None and not watch:
        raise click.UsageError("--timeout is for --watch")


def show_answer(reply: Reply, as_json: bool, watch: bool) -> None:
    """Print the scheduler's answer to an order, which with `watch` is followed by the progress."""
    if as_json and watch:  # documents on lines of their own
        click.echo(json.dumps(reply.data, ensure_ascii=False))
    elif as_json:
        output.show_json(reply)
    else:
        output.show_message(reply)


def orders(
    watched: Callable[..., Watched],
) -> Callable[[Callable[Concatenate[Connection, P], Reply]], Callable[..., None]]:
    """Do as `output.orders`, and add `--watch` for what `watched` returns."""

    def decorate(command: Callable[Concatenate[Connection, P], Reply]) -> Callable[..., None]:
        @watch_option
        @timeout_option
        @output.json_option
        @functools.wraps(command)
        def run(api: Connection, /, *args: P.args, **kwargs: P.kwargs) -> None:
            as_json, watch = bool(kwargs.pop("as_json")), bool(kwargs.pop("watch"))
            timeout: Any = kwargs.pop("timeout")
            check(watch, timeout)
            reply = command(api, *args, **kwargs)
            show_answer(reply, as_json, watch)
            if watch:
                follow(watched(api, *args, **kwargs), timeout, as_json, ordered=True)

        return run

    return decorate
