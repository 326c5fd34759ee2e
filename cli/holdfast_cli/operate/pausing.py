"""`holdfast pod pause` and `resume`, also below `holdfast debug` as in dcos-commons."""

import click

from holdfast_cli import confirmation
from holdfast_cli.client.connection import Connection, Reply
from holdfast_cli.display import output
from holdfast_cli.operate.pods import ask_if_it_leads, end_dry_run, order
from holdfast_cli.start.completion import completes_instance

_pod = click.argument("pod", shell_complete=completes_instance)
_tasks = click.option("-t", "--task", "tasks", multiple=True, help="Only this task; repeatable.")


@click.command()
@_pod
@_tasks
@click.option("--force", is_flag=True, help="Ignore the disruption check.")
@confirmation.options("POD")
@click.pass_obj
@output.orders
def pause(api: Connection, pod: str, tasks: tuple[str, ...], force: bool) -> Reply:
    """Pause the tasks of POD for debugging: they only sleep, with their volumes, until resumed."""
    confirmation.check(pod)
    end_dry_run(
        api, pod, f"These tasks stop, and sleep until resumed: {', '.join(tasks) or 'all'}."
    )
    if not force:
        ask_if_it_leads(api, pod, f"Pause {pod} all the same?")
    query = {"force": "true"} if force else None
    return order(api, pod, "pause", query, list(tasks) or None)


@click.command()
@_pod
@_tasks
@confirmation.dry_run_option
@click.pass_obj
@output.orders
def resume(api: Connection, pod: str, tasks: tuple[str, ...]) -> Reply:
    """Resume the paused tasks of POD."""
    end_dry_run(api, pod, f"These tasks restart if they are paused: {', '.join(tasks) or 'all'}.")
    return order(api, pod, "resume", body=list(tasks) or None)


@click.group("pod")
def debug_pod() -> None:
    """Pause and resume pod instances."""


for _each in (pause, resume):
    debug_pod.add_command(_each)
