"""`holdfast pod restart TYPE`: has the scheduler restart that type's phases of the deploy plan."""

from typing import Any

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply, reply_of
from holdfast_cli.display import watched
from holdfast_cli.display.trees import PLAN_STATUSES
from holdfast_cli.errors import Refused
from holdfast_cli.operate import plans

PLAN = "deploy"


def instances_of(api: Connection, pod_type: str) -> list[dict[str, Any]]:
    groups = api.get("instances").data["pods"]
    return [each for group in groups if group["name"] == pod_type for each in group["instances"]]


def is_type(api: Connection, name: str) -> bool:
    """Return whether this is the name of a pod type, and not of an instance."""
    return not name.rpartition("-")[2].isdecimal() and bool(instances_of(api, name))


def _tasks_of(step: dict[str, Any]) -> list[str]:
    """Return the full names of the tasks of a step such as `db-0:[server, proxy]`."""
    pod, _, tasks = step["name"].partition(":")
    return [f"{pod}-{task.strip()}" for task in tasks.strip("[]").split(",")]


def start(api: Connection, pod_type: str) -> Reply:
    """Start the rolling restart. Raises Refused."""
    plan = api.get("plans", PLAN, good=PLAN_STATUSES).data
    if plan["status"] != watched.COMPLETE or plan["interrupted"]:
        raise Refused(
            "The deploy plan is unfinished or paused, so a rolling restart cannot start. Nothing"
            " was changed. `holdfast plan show deploy` shows what the plan waits for."
        )
    instances = instances_of(api, pod_type)
    tasks = {task["name"]: task.get("status") for each in instances for task in each["tasks"]}
    steps = [
        (phase["name"], watched.pod_of(step))
        for phase in plan["phases"]
        for step in phase["steps"]
        if any(tasks.get(name) not in (None, "FINISHED") for name in _tasks_of(step))
    ]
    if not steps:
        raise Refused(f"The deploy plan starts no server of {pod_type}. Restart each instance.")
    restarted = {pod for _, pod in steps}
    names = ", ".join(each["name"] for each in instances if each["name"] in restarted)
    text = (
        f"The scheduler restarts {names} on the same volumes, within max-unavailable. It chooses"
        " the order as it goes."
    )
    confirmation.end_dry_run(text)
    for phase in dict(steps):
        plans.order(api, PLAN, "restart", phase)
    hint = "`holdfast update status` shows the progress, and `holdfast update pause` pauses it."
    return reply_of({"pod": pod_type, "message": f"{text} {hint}"})
