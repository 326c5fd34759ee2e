"""`holdfast backup runs`, and the watch of a run that a command has started."""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output, watched
from holdfast_cli.display.output import Shown
from holdfast_cli.display.watch import Plan, Watched, Work
from holdfast_cli.errors import NotFound

_GOOD = ("made", "verified")


@click.command("runs")
@click.pass_obj
@output.reads
def list_runs(api: Connection) -> Shown:
    """List the last runs of backups and test restores, with the result of each instance."""
    return api.get("backup-runs"), lambda found: _table(api, found)


def _table(api: Connection, found: dict[str, Any]) -> None:
    work = watched.work_of(api)
    progress = {(each["plan"], each["instance"]): each["text"].partition(": ")[2] for each in work}
    for name in {run["plan"] for run in found["runs"] if run["status"] == "running"}:
        phases = watched.plan(api, name).read()["phases"]
        for step in (step for phase in phases for step in phase["steps"]):
            progress.setdefault((name, watched.pod_of(step)), step["message"])
    if found["runs"]:
        output.show_table(
            ("plan", "run", "began", "by", "pod", "result", "details"),
            (
                (
                    *(run["plan"], str(run["run"]), output.moment(run["began"]), run["by"] or "-"),
                    *(
                        each["instance"],
                        each["result"].replace("_", " "),
                        _details(each, progress.get((run["plan"], each["instance"]), "")),
                    ),
                )
                for run in found["runs"]
                for each in run["instances"]
            ),
        )
    else:
        click.echo("There are no runs.")
    for plan in found["suspended"]:
        resume = f"To resume it, type `holdfast plan resume {plan}`"
        click.echo(f"The schedule of {plan} is suspended. {resume}.", err=True)


def _details(result: Mapping[str, Any], progress: str) -> str:
    if result["result"] == "running":
        limit = f"it must end by {output.moment(result['deadline'])}" if result["deadline"] else ""
        return "; ".join(filter(None, (progress, limit)))
    if result["result"] == "waiting":
        return progress or "it waits for its turn"
    message: str = result["message"]
    return message


def watch_runs(api: Connection, plans: Sequence[str], backup: str | None = None) -> Watched:
    """Watch the runs of the plans that were just ordered; `backup` is the one that is verified.

    A scheduler before 0.4.0 has no runs, so its plans are watched.
    """
    shown = {name: watched.plan(api, name) for name in plans}
    numbers: dict[str, int | None] = {}

    def read_one(name: str) -> Plan:
        if name not in numbers:
            numbers[name] = _ordered_run(api, name, backup)
        plan = shown[name].read()
        if numbers[name] is None:
            untested = plan["status"] == watched.COMPLETE and name.startswith("verify-")
            return {**plan, "errors": plan["notes"]} if untested else plan
        plan = _as_of_run(plan, api.get("backup-runs", name, str(numbers[name])).data)
        if plan["status"] == watched.COMPLETE and (waits := _not_back(api, name, plan)):
            return {**plan, "status": "IN_PROGRESS", "phases": [*plan["phases"], *waits]}
        return plan

    def read() -> Plan:
        found = [read_one(name) for name in plans]
        unfinished = [each for each in found if each["status"] != watched.COMPLETE]
        going = [each for each in unfinished if not each["errors"]]
        return {
            **(going or unfinished or found)[0],
            "phases": [phase for each in found for phase in each["phases"]],
            "errors": [] if going else [text for each in found for text in each["errors"]],
            "results": [result for each in found for result in each.get("results", ())],
        }

    def hints(plan: Plan) -> Iterator[str]:
        yield from shown[plans[0]].hints(plan)
        if plan["status"] == watched.COMPLETE or plan["errors"]:
            for each in plan.get("results", ()):
                if each["result"] == "made" or each.get("warnings"):
                    yield f"{each['instance']}: {each['message']}"

    def work() -> Work:
        return [each for each in watched.work_of(api) if each["plan"] in plans]

    return replace(
        shown[plans[0]], read=read, hints=hints, work=work, look="`holdfast backup runs`"
    )


def _not_back(api: Connection, name: str, plan: Plan) -> list[Plan]:
    """Return a phase for each instance that this backup has stopped, until it serves again."""
    pods = api.get("definitions", "target").data["pods"]
    specs = (task["backup"] for pod in pods for task in pod["tasks"] if task.get("backup"))
    if not any((f"backup-{s['name']}", s.get("snapshot")) == (name, "stop") for s in specs):
        return []
    made = {each["instance"] for each in plan["results"] if each["result"] == "made"}
    return [
        watched.waiting(each)
        for pod in api.get("instances").data["pods"]
        for each in pod["instances"]
        if each["name"] in made and each["state"] != watched.SERVES
        if all(task.get("status") != "PAUSED" for task in each["tasks"])
    ]


def _ordered_run(api: Connection, plan: str, backup: str | None) -> int | None:
    """Return the run that the command has started, or a later one of the same kind."""
    try:
        runs = api.get("backup-runs").data["runs"]
    except NotFound:
        return None
    alike = [
        run
        for run in runs
        if (run["plan"], run["backup"]) == (plan, backup) and (backup or not run["only"])
    ]
    ordered = [run for run in alike if not run["scheduled"]]
    return max((run["run"] for run in ordered or alike), default=None)


def _as_of_run(plan: Plan, run: Mapping[str, Any]) -> Plan:
    """Return the plan, which may show a later run, with what has come of this one."""
    results = {each["instance"]: each for each in run["instances"]}

    def step_as_of_run(step: Mapping[str, Any]) -> Mapping[str, Any]:
        result = results.get(step["name"].partition(":")[0])
        if result is None or (result["result"] not in _GOOD and run["status"] == "running"):
            return step
        done = result["result"] in _GOOD or run["status"] == "succeeded"
        status = watched.COMPLETE if done else "ERROR"
        return {**step, "status": status, "message": result["message"]}

    going = "IN_PROGRESS" if plan["status"] in (watched.COMPLETE, "ERROR") else plan["status"]
    return {
        **plan,
        "status": {"succeeded": watched.COMPLETE, "failed": "ERROR"}.get(run["status"], going),
        "errors": run["errors"],
        "phases": [
            {**phase, "steps": list(map(step_as_of_run, phase["steps"]))}
            for phase in plan["phases"]
        ],
        "results": run["instances"],
    }
