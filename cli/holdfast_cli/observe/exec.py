"""`holdfast exec`: runs a command in the container of a task."""

import click

from holdfast_cli.client.connection import Connection
from holdfast_cli.start.completion import completes_instance

COMMAND = f"{__name__}.command"


class WithCommand(click.Command):
    """Takes all that comes after `--` as the command to run there."""

    rest = "-- COMMAND..."

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        end = args.index("--") if "--" in args else len(args)
        ctx.meta[COMMAND] = args[end + 1 :]
        return super().parse_args(ctx, args[:end])

    def collect_usage_pieces(self, ctx: click.Context) -> list[str]:
        return [*super().collect_usage_pieces(ctx), self.rest]


@click.command("exec", cls=WithCommand)
@click.argument("pod", shell_complete=completes_instance)
@click.argument("task", required=False)
@click.option("-i", "--stdin", is_flag=True, help="Pass standard input on to the command.")
@click.option("-t", "--tty", is_flag=True, help="Give it this terminal, as for a shell.")
@click.pass_context
def exec_(context: click.Context, pod: str, task: str | None, stdin: bool, tty: bool) -> None:
    """Run COMMAND in the container of a task: with its volumes, variables and user.

    Without TASK it is the first one of POD that runs, or is paused. The command ends with the task,
    and when this one is interrupted. The exit code is that of COMMAND.
    """
    api, command = context.find_object(Connection), context.meta[COMMAND]
    assert api is not None
    if not command:
        raise click.UsageError(f"put the command after --, as in `holdfast exec {pod} -- ls -l`")
    from holdfast_cli.observe.remote import run

    context.exit(run(api, pod, task, command, stdin, tty))
