"""Prints plans as tables and trees, with the commands for what waits for an operator."""

import shlex
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output

if TYPE_CHECKING:
    from rich.text import Text
    from rich.tree import Tree

BUILT_IN = frozenset({"deploy", "recovery", "decommission"})
"""Plans that start by themselves. An operator starts all others."""


PLAN_STATUSES = (200, 202, 417)
"""HTTP statuses of a plan that is complete, in progress or has errors."""


def show_statuses(api: Connection, statuses: Mapping[str, str]) -> None:
    """Print the status of each plan in a table."""

    own = [name for name in statuses if name not in BUILT_IN]
    bodies = {name: api.get("plans", name, good=PLAN_STATUSES).data for name in own}
    runs = {name: body["triggers"]["text"] for name, body in bodies.items() if "triggers" in body}

    def row(name: str, status: str) -> tuple[Text | str, ...]:
        waits = status == "WAITING" and name in bodies
        shown = output.status(_status(name, bodies[name]) if waits else status)
        return (name, shown, runs.get(name, "")) if runs else (name, shown)

    headings = ("plan", "status", "runs") if runs else ("plan", "status")
    output.show_table(headings, (row(*each) for each in statuses.items()))


def tree(name: str, body: Mapping[str, Any]) -> Tree:
    """Return the plan, its phases and steps, each with its status."""
    from rich.tree import Tree

    root = Tree(line(f"{name} ({body['strategy']})", _status(name, body)))
    first: dict[str, str] = {}
    for phase in body["phases"]:
        branch = root.add(line(f"{phase['name']} ({phase['strategy']})", phase["status"]))
        for step in phase["steps"]:
            branch.add(line(step["name"], step["status"], _once(step, first)))
    return root


def _once(step: Mapping[str, Any], first: dict[str, str]) -> str:
    """Return the message of a step, unless one above has it. `first` has these by message."""
    message: str = step["message"]
    if not message or step["status"] in ("COMPLETE", "ERROR"):
        return message
    if message not in first:
        first[message] = step["name"]
        return message
    # Steps in a queue need no words: their place says what they wait for.
    return "" if step["status"] == "PENDING" else f"same reason as {first[message]}"


def _status(name: str, body: Mapping[str, Any]) -> str:
    """Return the plan's status; for a custom plan that was never started the API says WAITING."""
    steps = [step for phase in body["phases"] for step in phase["steps"]]
    waits = body["interrupted"] and name not in BUILT_IN
    is_new = waits and all(step["status"] == "PENDING" for step in steps)
    is_new |= body["status"] == "WAITING" and _is_between_runs(body)  # new instances have steps
    return "NOT STARTED" if is_new else str(body["status"])


def _is_between_runs(body: Mapping[str, Any]) -> bool:
    """Return whether the plan starts by itself, and has no run under way."""
    return "triggers" in body and (body["triggers"]["latest_run"] or {}).get("state") != "open"


def line(name: str, status: str, message: str = "") -> Text:
    from rich.text import Text

    text = Text(f"{name} " if name else "").append_text(output.status(status))
    return text.append(f": {message}") if message else text


def hints(name: str, body: Mapping[str, Any]) -> Iterator[str]:
    """Yield what waits for an operator, with the command that resumes it."""
    if body["interrupted"] and name in BUILT_IN:
        yield f"{name} is paused. To resume it: {_command('resume', name)}"
    for phase in body["phases"]:
        if phase["interrupted"]:
            resume = _command("resume", name, phase["name"])
            yield f"{phase['name']} is paused. To resume it: {resume}"
    if body["status"] == "COMPLETE":
        return
    steps = [step for phase in body["phases"] for step in phase["steps"]]
    if _is_between_runs(body) and (triggers := body["triggers"])["due"]:
        if triggers["suspended"]:
            yield f"{name} is due, but suspended. To let it run: {_command('resume', name)}"
        else:
            waits = triggers["waits"].removeprefix("it waits ")
            yield f"{name} is due and will start{f'. It waits: {waits}' if waits else ''}."
    elif body["interrupted"] and name not in BUILT_IN:
        yield f"{name} is not running. To start it: {_command('start', name)}"
        if any(step["status"] != "PENDING" for step in steps) and not _is_between_runs(body):
            yield f"To continue where it stopped: {_command('resume', name)}"
    if body.get("stopped"):
        yield f"{body['stopped']}."
    for phase in body["phases"]:
        held = [step["name"] for step in phase["steps"] if step["status"] == "WAITING"]
        if held and not phase["interrupted"]:
            resume = _command("resume", name, phase["name"])
            yield f"Canaries that wait for you: {', '.join(held)}. To start the next one: {resume}"


def _command(verb: str, *names: str) -> str:
    return shlex.join(["holdfast", "plan", verb, *names])
