"""`holdfast logs`: prints what tasks wrote."""

import re
from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from time import sleep

import click

from holdfast_cli import output
from holdfast_cli.completion import completes_instance
from holdfast_cli.connection import Connection
from holdfast_cli.errors import Failure, NotFound

EVERY_SECONDS = 1.0


UNITS = {"s": 1, "m": 60, "h": 3600, "d": 86400}


class _Duration(click.ParamType[int]):
    """Such as `90s`, `10m`, `2h` or `1d`, in seconds."""

    name = "DURATION"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        found = re.fullmatch(r"([1-9]\d{0,6})([smhd])", value)
        if found is None:
            self.fail(f"{value!r} is no duration; expected something like 90s, 10m, 2h or 1d")
        return int(found[1]) * UNITS[found[2]]


@dataclass(slots=True)
class _Stream:
    """One output of a task, and up to where it was read of which launch.

    `rest` is the beginning of a line whose end was not written yet.
    """

    pod: str
    task: str
    name: str
    launch: str = ""
    next: int = 0
    rest: str = ""

    def first(self, api: Connection, previous: int, lines: int, since: int | None) -> str:
        wanted = {"lines": str(lines)} if since is None else {"since": str(since)}
        return self._read(api, previous=str(previous), **wanted)

    def more(self, api: Connection) -> str:
        """What came since; of a new launch everything."""
        former = self.launch
        text = self._read(api, offset=str(self.next))
        return text if self.launch == former else self._read(api, offset="0")

    def _read(self, api: Connection, **query: str) -> str:
        asked = {"task": self.task, "stream": self.name, **query}
        found = api.get("instances", self.pod, "logs", query=asked).data
        self.launch, self.next = found["launch"], found["next"]
        text: str = found["text"]
        return text


@click.command()
@click.argument("pod", required=False, shell_complete=completes_instance)
@click.argument("task", required=False)
@click.option("-f", "--follow", is_flag=True, help="Go on with what is written from now on.")
@click.option("--stdout", "only", flag_value="stdout", help="Print stdout alone.")
@click.option("--stderr", "only", flag_value="stderr", help="Print stderr alone.")
@click.option("-p", "--previous", is_flag=True, help="Print the output of the launch before.")
@click.option("--since", type=_Duration(), help="All of the last 90s, 10m, 2h or 1d.")
@click.option(
    "-n", "--lines", type=click.IntRange(0, 10_000), default=20, show_default=True, help="How many."
)
@click.pass_obj
@output.of_each_service
def logs(
    api: Connection,
    pod: str | None,
    task: str | None,
    follow: bool,
    only: str | None,
    previous: bool,
    since: int | None,
    lines: int,
) -> None:
    """Print the last lines that the tasks of POD wrote, or those of all instances.

    They are read from the agents, through the scheduler. Of several tasks, each line begins with
    the name of its task.
    """
    if follow and previous:
        raise click.UsageError("--previous has ended: nothing follows")
    streams = [
        _Stream(name, each, stream)
        for name, tasks in _launched(api, pod)
        for each in tasks
        if task is None or each.removeprefix(f"{name}-") == task.removeprefix(f"{name}-")
        for stream in ((only,) if only else ("stdout", "stderr"))
    ]
    if not streams:
        which = " of ".join(name for name in (task, pod) if name) or "any instance"
        raise NotFound(f"Nothing of {which} was launched yet. `holdfast explain` has the reason.")
    printer = _Printer(streams)
    alone = len({each.task for each in streams}) == 1
    failed = []
    for each in streams:
        try:
            printer.show(each, each.first(api, int(previous), lines, since), follow)
        except Failure as problem:
            if alone and not follow:
                raise
            printer.tell(each, problem)
            failed.append(problem)
    if len(failed) == len(streams) and not follow:
        raise click.exceptions.Exit(failed[0].exit_code)
    while follow:
        sleep(EVERY_SECONDS)
        for each in streams:
            try:
                printer.show(each, each.more(api), follow)
            except Failure as problem:  # perhaps the scheduler restarts, or the agent
                printer.tell(each, problem)


def _launched(api: Connection, pod: str | None) -> Iterator[tuple[str, list[str]]]:
    """The pod instances, each with the names of its tasks that were launched."""
    reply = api.get("instances", *(() if pod is None else (pod,))).data
    instances = (
        [reply] if pod is not None else [one for each in reply["pods"] for one in each["instances"]]
    )
    for instance in instances:
        name, former = instance["name"], instance.get("former_tasks")
        if former:
            click.echo(f"{name} is not launched yet. This is from the former instance.", err=True)
        yield name, former or [task["name"] for task in instance["tasks"] if task["id"]]


class _Printer:
    """Prints lines of several tasks with their names, and those of one as they are."""

    def __init__(self, streams: Sequence[_Stream]) -> None:
        tasks = {stream.task for stream in streams}
        self._width = max(map(len, tasks)) if len(tasks) > 1 else 0
        self._told: dict[str, str] = {}

    def show(self, stream: _Stream, text: str, goes_on: bool) -> None:
        """Print complete lines; the rest comes with what follows, if it `goes_on`."""
        self._told.pop(stream.task, None)
        *lines, rest = (stream.rest + text).split("\n")
        stream.rest = rest if goes_on else ""
        if rest and not goes_on:
            lines.append(rest)
        name = f"{stream.task:{self._width}}  " if self._width else ""
        if lines:
            click.echo("\n".join(name + line for line in lines))

    def tell(self, stream: _Stream, problem: Failure) -> None:
        """Say once why nothing of a task can be read."""
        text = problem.format_message()
        if self._told.get(stream.task) != text:
            self._told[stream.task] = text
            click.echo(f"{stream.task}: {text}", err=True)
