"""`holdfast logs`: prints what tasks wrote."""

from collections.abc import Iterator, Sequence

import click

from holdfast.inputs.units import SECONDS
from holdfast_cli.client.connection import Connection
from holdfast_cli.display import output
from holdfast_cli.errors import Failure, NotFound
from holdfast_cli.observe.log_printer import Printer
from holdfast_cli.observe.log_stream import Stream
from holdfast_cli.start.completion import completes_instance


class _Duration(click.ParamType[int]):
    """Such as `90s`, `10m`, `2h` or `1d`, in seconds."""

    name = "DURATION"

    def convert(self, value: str, param: click.Parameter | None, ctx: click.Context | None) -> int:
        seconds = SECONDS.convert(value)
        if not seconds or seconds % 1:
            self.fail(f"{value!r} is no duration; expected something like 90s, 10m, 2h or 1d")
        return int(seconds)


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

    def listed(start: dict[str, int], quietly: bool) -> list[Stream]:
        return [
            Stream(name, each, stream, start)
            for name, tasks in _launched(api, pod, quietly)
            for each in tasks
            if task is None or each.removeprefix(f"{name}-") == task.removeprefix(f"{name}-")
            for stream in ((only,) if only else ("stdout", "stderr"))
        ]

    wanted = {"lines": lines} if since is None else {"since": since}
    streams = listed({"previous": int(previous), **wanted}, quietly=False)
    if not streams:
        which = " of ".join(name for name in (task, pod) if name) or "any instance"
        raise NotFound(f"Nothing of {which} was launched yet. `holdfast explain` has the reason.")
    if follow:
        from holdfast_cli.observe.log_follower import Follower

        Follower(api, streams, lambda: listed({"offset": 0}, quietly=True)).run()
    else:
        _print_once(api, streams)


def _print_once(api: Connection, streams: Sequence[Stream]) -> None:
    printer = Printer(streams)
    alone = len({each.task for each in streams}) == 1
    failed = []
    for each in streams:
        try:
            for part in each.until_now(api):
                printer.show(each, part)
        except Failure as problem:
            if alone:
                raise
            printer.tell(each, problem)
            failed.append(problem)
        finally:
            printer.finish(each)
    if len(failed) == len(streams):
        raise click.exceptions.Exit(failed[0].exit_code)


def _launched(api: Connection, pod: str | None, quietly: bool) -> Iterator[tuple[str, list[str]]]:
    """Yield the pod instances, each with the names of its tasks that were launched."""
    reply = api.get("instances", *(() if pod is None else (pod,))).data
    instances = (
        [reply] if pod is not None else [one for each in reply["pods"] for one in each["instances"]]
    )
    for instance in instances:
        name, former = instance["name"], instance.get("former_tasks")
        if former and not quietly:
            click.echo(f"{name} is not launched yet. This is from the previous instance.", err=True)
        yield name, former or [task["name"] for task in instance["tasks"] if task["id"]]
