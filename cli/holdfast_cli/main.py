"""The `holdfast` command. Loads only click before a command needs more."""

import click

from holdfast.inputs.arguments import given_twice
from holdfast_cli.admin.access import access
from holdfast_cli.admin.certificates import certificates
from holdfast_cli.admin.compliance import compliance
from holdfast_cli.admin.debug import config, debug, former, state
from holdfast_cli.admin.dns import dns
from holdfast_cli.admin.many import service
from holdfast_cli.admin.notify import notify
from holdfast_cli.admin.uninstall import uninstall
from holdfast_cli.admin.version import ARGUMENTS, print_versions, version
from holdfast_cli.client.connection import DEFAULT_URL
from holdfast_cli.client.exchanges import show_exchanges
from holdfast_cli.data.backup import backup
from holdfast_cli.data.orphans import orphans
from holdfast_cli.data.restore import restore
from holdfast_cli.data.storage import storage
from holdfast_cli.data.volumes import volumes
from holdfast_cli.dcos_commons import our_name
from holdfast_cli.display.addressing import addressing_commands
from holdfast_cli.display.conditions import conditions_command
from holdfast_cli.display.terminal import (
    accept_all_characters,
    accept_closed_input,
    full_disk_explained,
)
from holdfast_cli.help.overview import EXIT_CODES
from holdfast_cli.help.pages import complete_help
from holdfast_cli.observe.agents import agents
from holdfast_cli.observe.connect import connect
from holdfast_cli.observe.events import decisions, events
from holdfast_cli.observe.exec import exec_
from holdfast_cli.observe.logs import logs
from holdfast_cli.observe.service import describe, endpoints, health
from holdfast_cli.observe.status import status
from holdfast_cli.observe.top import top
from holdfast_cli.operate.drills.commands import drill
from holdfast_cli.operate.maintenance import maintenance
from holdfast_cli.operate.move import move
from holdfast_cli.operate.pausing import debug_pod, pause, resume
from holdfast_cli.operate.plans import plan
from holdfast_cli.operate.pods import explain, pod
from holdfast_cli.operate.rebalance import rebalance
from holdfast_cli.operate.recover import recover
from holdfast_cli.operate.switchover import switchover
from holdfast_cli.operate.update import update
from holdfast_cli.options import connection_of
from holdfast_cli.root import Root, service_option
from holdfast_cli.start.adopt import adopt
from holdfast_cli.start.completion import completes_context, completion
from holdfast_cli.start.context import context as context_group
from holdfast_cli.start.importing import import_
from holdfast_cli.start.run import playground_module, run
from holdfast_cli.start.settings import settings
from holdfast_cli.start.validate import validate

PLAYGROUND, DOCTOR = "playground", "doctor"


class _Root(Root):
    """Loads the playground and the doctor only when they are called, not for help."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta[ARGUMENTS] = tuple(args)
        for warning in () if ctx.resilient_parsing else given_twice(self, args):
            click.echo(f"Warning: {warning}.", err=True)
        return super().parse_args(ctx, args)

    def invoke(self, ctx: click.Context) -> object:
        accept_all_characters()
        with full_disk_explained(), addressing_commands(ctx):
            return super().invoke(ctx)

    def resolve_command(
        self, ctx: click.Context, args: list[str]
    ) -> tuple[str | None, click.Command | None, list[str]]:
        name, command, rest = super().resolve_command(ctx, args)
        if name == DOCTOR:
            from holdfast.doctor.command import doctor

            command = doctor
        elif name == PLAYGROUND:
            command = playground_module("commands").playground
        if command and name in (DOCTOR, PLAYGROUND):
            complete_help(command, f"holdfast {name}")
        return name, command, rest


@click.group(
    cls=_Root,
    epilog=EXIT_CODES,
    context_settings={"help_option_names": ["-h", "--help"], "token_normalize_func": our_name},
)
@service_option
@click.option(
    "--context",
    "context_name",
    envvar="HOLDFAST_CONTEXT",
    metavar="NAME",
    shell_complete=completes_context,
    help="Use this context instead of the current one.",
)
@click.option(
    "--url",
    envvar="HOLDFAST_URL",
    default=DEFAULT_URL,
    metavar="URL",
    help="The scheduler, instead of a context (HOLDFAST_URL).",
)
@click.option("--token", envvar="HOLDFAST_TOKEN", help="Bearer token for the API (HOLDFAST_TOKEN).")
@click.option(
    "--token-file",
    envvar="HOLDFAST_TOKEN_FILE",
    type=click.Path(dir_okay=False),
    help="File with the token, which is read for each request.",
)
@click.option(
    "--user",
    envvar="HOLDFAST_USER",
    metavar="NAME:PASSWORD",
    help="User and password for the API, instead of a token.",
)
@click.option(
    "--ca",
    envvar=["HOLDFAST_CA", "DCOS_TLS_CA_PATH"],
    type=click.Path(exists=True),
    help="PEM file of the API's certificate authority.",
)
@click.option("-v", "--verbose", is_flag=True, help="Log each HTTP request, without secrets.")
@click.option(
    "--version",
    is_flag=True,
    is_eager=True,
    expose_value=False,
    callback=print_versions,
    help="Show the versions of command, scheduler and executors.",
)
@click.pass_context
def main(context: click.Context, /, verbose: bool, **_connection: str | None) -> None:
    """Run stateful services on Apache Mesos. Each command's --help has examples."""
    accept_closed_input()
    if verbose:
        show_exchanges(paths=context.invoked_subcommand != notify.name)
    if context.invoked_subcommand not in (PLAYGROUND, DOCTOR, context_group.name):
        context.obj = connection_of(context)


for _command in (
    *(plan, pod, endpoints, explain, logs, exec_, top, health, events, decisions, describe, update),
    *(volumes, orphans, recover, maintenance, validate, uninstall, debug, former(config, "config")),
    *(former(state, "state"), completion, access, service, certificates, notify),
    *(version, agents, connect, settings, status, conditions_command, compliance, context_group),
    *(backup, restore, run, dns, import_, rebalance, storage, switchover, drill, adopt),
):
    main.add_command(_command)
for _command in (move, pause, resume):
    pod.add_command(_command)
debug.add_command(debug_pod)
main.add_command(click.Command(DOCTOR, help="Check a cluster before its first service."))
main.add_command(
    click.Group(PLAYGROUND, help="Run a real Mesos cluster and ZooKeeper on this machine.")
)
complete_help(main, "holdfast")

if __name__ == "__main__":
    main()
