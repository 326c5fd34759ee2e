"""`holdfast pod pause` and `resume`, also below `holdfast debug` as in dcos-commons."""

import click

from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output
from holdfast_cli.operate.pods import order
from holdfast_cli.start.completion import completes_instance

_pod = click.argument("pod", shell_complete=completes_instance)
_tasks = click.option("-t", "--task", "tasks", multiple=True, help="Only this task; repeatable.")


@click.command()
@_pod
@_tasks
@click.option("--force", is_flag=True, help="Ignore the disruption check.")
@click.pass_obj
@output.orders
def pause(api: Connection, pod: str, tasks: tuple[str, ...], force: bool) -> Reply:
    """Pause the tasks of POD for debugging: they only sleep, with their volumes, until resumed."""
    query = {"force": "true"} if force else None
    return order(api, pod, "pause", query, list(tasks) or None)


@click.command()
@_pod
@_tasks
@click.pass_obj
@output.orders
def resume(api: Connection, pod: str, tasks: tuple[str, ...]) -> Reply:
    """Resume the paused tasks of POD."""
    return order(api, pod, "resume", body=list(tasks) or None)


@click.group("pod")
def debug_pod() -> None:
    """Pause and resume pod instances."""


for _each in (pause, resume):
    debug_pod.add_command(_each)
