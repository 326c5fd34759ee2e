"""`holdfast playground`: controls the cluster on this machine."""

import json
import os
import shlex
import socket
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import MEGABYTES
from holdfast.local_clusters import state_folder
from holdfast_playground import access, builds
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import agent_name
from holdfast_playground.library import DIGESTS, NEWEST
from holdfast_playground.spec import Launcher, State
from holdfast_playground.state import read_state

SCHEDULER_PORT: Final = 8080
RUN_PORT: Final = 8081
"""The port of the scheduler of `holdfast run`. 8080 remains free for one of the user."""
COLOURS: Final[dict[State, str]] = {
    "running": "green",
    "stopped": "yellow",
    "dead": "red",
    "removed": "bright_black",
}


def _handed_over(cluster: Cluster) -> Path:
    """Return the file where schedulers and `holdfast` of this user look for the cluster's
    credentials.
    """
    block = cluster.zookeeper_address.rpartition(".")[0]
    return state_folder(os.environ) / "clusters" / block


def default_directory() -> Path:
    """Return the default directory of the playground.

    Not in root's home: tasks of other users could not reach their sandboxes there.
    """
    if os.geteuid() == 0 and not os.environ.get("XDG_STATE_HOME"):
        return Path("/var/lib/holdfast/playground")
    return state_folder(os.environ) / "playground"


def _command(directory: Path) -> str:
    """Return the shell command for the playground in that folder."""
    if directory == default_directory():
        return "holdfast playground"
    return f"holdfast playground --directory {shlex.quote(str(directory))}"


def start(directory: Path, spec: ClusterSpec) -> Cluster:
    """Start a cluster, and let schedulers and `holdfast` of this user find its credentials."""
    registry = os.environ.get("HOLDFAST_PLAYGROUND_REGISTRY", "https://registry-1.docker.io")
    cluster = Cluster.create(directory, replace(spec, registry=registry or None))
    cluster.up()
    access.hand_over(_handed_over(cluster), cluster.variables)
    click.echo("\n".join(cluster.description))
    return cluster


def mesos_options(command: Callable[..., None]) -> Callable[..., None]:
    """Add the options that choose the Mesos of a cluster."""
    version = click.option(
        "--mesos-version",
        type=click.Choice(list(DIGESTS)),
        help="Release of Apache Mesos, which is loaded as a library."
        f"  [default: ${builds.VERSION_VARIABLE}, or {NEWEST}]",
    )
    programs = click.option(
        "--mesos-programs",
        type=click.Path(file_okay=False, resolve_path=True),
        metavar="DIR",
        help="Run the mesos-master and mesos-agent that are installed in DIR instead."
        f"  [default: ${builds.PROGRAMS_VARIABLE}]",
    )
    return version(programs(command))


@contextmanager
def _errors_for_people() -> Iterator[None]:
    try:
        yield
    except PlaygroundError as error:
        raise click.ClickException(str(error)) from error
    except TimeoutError as error:
        raise click.ClickException(
            f"Some processes of the playground have not ended yet: {error}. Run `down` again in "
            "a moment."
        ) from error


@click.group()
@click.option(
    "--directory",
    type=click.Path(file_okay=False, path_type=Path),
    default=default_directory,
    help="Directory of the cluster.  [default: ~/.local/state/holdfast/playground, for root "
    "/var/lib/holdfast/playground]",
)
@click.pass_context
def playground(context: click.Context, directory: Path) -> None:
    """Run a real Mesos cluster and ZooKeeper on this machine."""
    context.obj = directory.absolute()


@playground.command()
@click.option("--agents", type=int, default=4, show_default=True, help="Number of agents.")
@click.option("--masters", type=int, default=1, show_default=True, help="Number of masters.")
@click.option(
    "--zones",
    default="a,b,c",
    show_default=True,
    help="Zones of the agents, assigned in turn. REGION/ZONE is in another region.",
)
@click.option("--region", default="local", show_default=True, help="Region of the agents.")
@click.option(
    "--resources",
    default=ClusterSpec().resources,
    show_default=True,
    metavar="NAME:VALUE;...",
    help="Resources of each agent, as in `mesos-agent --resources`; mem and disk in MB.",
)
@click.option(
    "--launcher",
    type=click.Choice(["auto", "posix", "linux"]),
    default="auto",
    show_default=True,
    help="Isolation of containers. auto uses linux (cgroups, namespaces) where it works.",
)
@click.option(
    "--network-namespaces",
    is_flag=True,
    help="Give each agent its own network, which can be cut. Needs root.",
)
@click.option(
    "--agent-disk",
    type=Amount(MEGABYTES, 0),
    metavar="MB",
    help="Give each agent its own file system, which can be filled. Needs root.",
)
@click.option("--tls", is_flag=True, help="Masters and agents accept only TLS.")
@click.option(
    "--no-credentials",
    is_flag=True,
    help="Require no credentials. Any user of this machine can then run commands as you.",
)
@click.option(
    "--like",
    type=click.Choice(["dcos"]),
    help="Be as strict as a stock DC/OS: its flags, no zones, agents without Python. Needs root.",
)
@mesos_options
@click.pass_obj
def up(
    directory: Path,
    agents: int,
    masters: int,
    zones: str,
    region: str,
    resources: str,
    launcher: Launcher,
    network_namespaces: bool,
    agent_disk: int | None,
    tls: bool,
    no_credentials: bool,
    like: str | None,
    mesos_version: str | None,
    mesos_programs: str | None,
) -> None:
    """Start ZooKeeper, masters and agents. The first start downloads Mesos (27 MB)."""
    with _errors_for_people():
        spec = ClusterSpec(
            agents=agents,
            masters=masters,
            zones=tuple(zone.strip() for zone in zones.split(",")),
            region=region,
            resources=resources,
            launcher=launcher,
            network_namespaces=network_namespaces,
            agent_disk_mb=agent_disk,
            tls=tls,
            credentials=not no_credentials,
            like=like,
            mesos_version=mesos_version,
            mesos_programs=mesos_programs,
        )
        if like and (spec.zones, region) != (ClusterSpec().zones, ClusterSpec().region):
            raise PlaygroundError("Open DC/OS has no zones. Leave out --zones and --region.")
        if read_state(directory) is not None and Cluster.open(directory).agent_ids():
            raise PlaygroundError(
                f"A playground already runs in {directory}. To see it, use `status`; to end it, "
                "`down`; to start another one, --directory."
            )
        cluster = start(directory, spec)
        click.echo(f"Mesos      {cluster.leader()}")
        click.echo(f"Masters at {cluster.master_url}")
        click.echo(f"ZooKeeper  {cluster.zookeeper_address}")
        if tls:
            click.echo(f"Trust      {cluster.authority}")
        click.echo(f"{agents} agents. To end the playground, type: {_command(directory)} down")
        if login := access.how_to_log_in(cluster.layout.access):
            click.echo(f"On the web page of a scheduler, {login}")
        click.echo(f'To use it, type: eval "$({_command(directory)} env)"')


@playground.command()
@click.pass_obj
def env(directory: Path) -> None:
    """Print the variables that schedulers and `holdfast` need, for `eval` in a shell."""
    with _errors_for_people():
        cluster = Cluster.open(directory)
        host = cluster.zookeeper_address.split(":")[0]
        more = {"HOST": host, "HOLDFAST_URL": f"http://{host}:{_scheduler_port(host)}"}
        for name, value in {**cluster.variables, **more}.items():
            click.echo(f"export {name}={shlex.quote(value)}")


def _scheduler_port(host: str) -> int:
    """Return the port on which a scheduler runs, or else that for the user's own."""
    for port in (SCHEDULER_PORT, RUN_PORT):
        with socket.socket() as probe:
            if probe.connect_ex((host, port)) == 0:
                return port
    return SCHEDULER_PORT


@playground.command()
@click.option("--json", "as_json", is_flag=True, help="Print JSON.")
@click.pass_obj
def status(directory: Path, as_json: bool) -> None:
    """Show the state of all servers."""
    with _errors_for_people():
        facts = _facts(Cluster.open(directory))
    if as_json:
        click.echo(json.dumps(facts, indent=2))
    else:
        _print_table(facts)


def _facts(cluster: Cluster) -> dict[str, Any]:
    ids = cluster.agent_ids()
    try:
        leader = cluster.leader()
    except PlaygroundError:
        leader = None
    return {
        "directory": str(cluster.directory),
        "launcher": cluster.state.launcher,
        "mesos_version": cluster.state.mesos_version,
        "enforces_limits": cluster.state.enforces_limits,
        "leader": leader,
        "master_url": cluster.master_url,
        "zookeeper": {"address": cluster.zookeeper_address, "state": cluster.zookeeper_state},
        "masters": [
            {
                "name": master.name,
                "address": f"{master.ip}:{master.port}",
                "pid": master.pid,
                "state": master.state,
                "leads": (leader or "").endswith(f"//{master.ip}:{master.port}"),
            }
            for master in cluster.masters
        ],
        "agents": [
            {
                "name": agent.name,
                "address": f"{agent.ip}:{agent.port}",
                "zone": "" if cluster.spec.like else agent.zone,
                "pid": agent.pid,
                "state": agent.state,
                "registered": agent.number in ids,
                "id": ids.get(agent.number),
                "work_dir": str(agent.work_dir),
            }
            for agent in cluster.agents
        ],
    }


def _print_table(facts: dict[str, Any]) -> None:
    from rich.console import Console
    from rich.table import Table

    mesos = f"Mesos {facts['mesos_version']}, {facts['launcher']} launcher"
    table = Table(title=f"{facts['master_url']} ({mesos})")
    for column in ("name", "address", "zone", "process", "state", "in Mesos"):
        table.add_column(column)

    def row(name: str, part: dict[str, Any], zone: str, in_mesos: str) -> None:
        state = part["state"]
        table.add_row(
            name,
            part["address"],
            zone,
            str(part.get("pid") or ""),
            f"[{COLOURS[state]}]{state}[/]",
            in_mesos,
        )

    row("zookeeper", facts["zookeeper"], "", "")
    for master in facts["masters"]:
        row(master["name"], master, "", "leads" if master["leads"] else "")
    for agent in facts["agents"]:
        row(agent["name"], agent, agent["zone"], agent["id"] or "not registered")
    # Without a terminal nothing sets a width, and addresses would be cut.
    Console(width=None if sys.stdout.isatty() else 1000).print(table)


@playground.command()
@click.option("--keep-logs", is_flag=True, help="Keep the logs.")
@click.pass_obj
def down(directory: Path, keep_logs: bool) -> None:
    """End everything and delete all data, volumes included."""
    with _errors_for_people():
        cluster = Cluster.create(directory)
        if read_state(directory) is not None:
            _handed_over(cluster).unlink(missing_ok=True)
        cluster.down(keep_logs)
        click.echo("The playground has ended, and its data is deleted.")
        if "HOLDFAST_URL" in os.environ:
            click.echo("If HOLDFAST_URL was that of the playground, type: unset HOLDFAST_URL")


@playground.group()
def agent() -> None:
    """Control an agent, or let it fail."""


@playground.group()
def master() -> None:
    """Control a master, or let it fail."""


@playground.group()
def zookeeper() -> None:
    """Control ZooKeeper, or let it fail."""


def _on_agent(name: str, help_text: str, act: Callable[[Cluster, int], str | None]) -> None:
    @agent.command(name, help=help_text)
    @click.argument("number", type=int)
    @click.pass_obj
    def command(directory: Path, number: int) -> None:
        with _errors_for_people():
            cluster = Cluster.open(directory)
            done = act(cluster, number)
            click.echo(done or f"agent-{number} is {cluster.agents[number - 1].state}.")


def _start_and_wait(cluster: Cluster, number: int) -> None:
    cluster.agent_start(number)
    cluster.wait_for_agents([number])


def _reboot_and_wait(cluster: Cluster, number: int) -> None:
    cluster.agent_kill(number)
    _start_and_wait(cluster, number)


def _cut(cluster: Cluster, number: int) -> str:
    cluster.network.cut(agent_name(number))
    return f"agent-{number} is cut off. To reconnect it, use `agent heal {number}`."


def _heal(cluster: Cluster, number: int) -> str:
    cluster.network.heal(agent_name(number))
    return f"agent-{number} is connected again."


_on_agent(
    "kill",
    "Simulate a power cut: its tasks end, and its volumes stay.",
    Cluster.agent_kill,
)
_on_agent("crash", "Kill only its process; tasks keep running.", Cluster.agent_crash)
_on_agent("stop", "Freeze its process (SIGSTOP).", Cluster.agent_stop)
_on_agent("continue", "Resume it after `stop` (SIGCONT).", Cluster.agent_continue)
_on_agent("start", "Start it with its data, or without data after `remove`.", _start_and_wait)
_on_agent("reboot", "Reboot its machine.", _reboot_and_wait)
_on_agent("cut", "Cut only its network; tasks keep running. Needs --network-namespaces.", _cut)
_on_agent("heal", "Reconnect its network.", _heal)
_on_agent("remove", "Destroy its machine for good, with all volumes.", Cluster.agent_remove)


@master.command("kill")
@click.argument("number", type=int, required=False)
@click.pass_obj
def master_kill(directory: Path, number: int | None) -> None:
    """Kill a master; without NUMBER the leading one."""
    with _errors_for_people():
        killed = Cluster.open(directory).master_kill(number)
        click.echo(f"master-{killed} is dead. To start it again, use `master start {killed}`.")


@master.command("start")
@click.argument("number", type=int, default=1)
@click.pass_obj
def master_start(directory: Path, number: int) -> None:
    """Start a master with its data, and wait for a leader."""
    with _errors_for_people():
        cluster = Cluster.open(directory)
        cluster.master_start(number)
        click.echo(f"The leader is {cluster.wait_for_leader()}.")


@master.command("pause")
@click.argument("number", type=int, default=1)
@click.pass_obj
def master_pause(directory: Path, number: int) -> None:
    """Freeze a master (SIGSTOP)."""
    with _errors_for_people():
        Cluster.open(directory).master_pause(number)
        click.echo(f"master-{number} is frozen. To resume it, use `master continue {number}`.")


@master.command("continue")
@click.argument("number", type=int, default=1)
@click.pass_obj
def master_continue(directory: Path, number: int) -> None:
    """Resume a frozen master (SIGCONT)."""
    with _errors_for_people():
        cluster = Cluster.open(directory)
        cluster.master_continue(number)
        click.echo(f"The leader is {cluster.wait_for_leader()}.")


def _on_zookeeper(name: str, help_text: str, act: Callable[[Cluster], None]) -> None:
    @zookeeper.command(name, help=help_text)
    @click.pass_obj
    def command(directory: Path) -> None:
        with _errors_for_people():
            cluster = Cluster.open(directory)
            act(cluster)
            click.echo(f"ZooKeeper is {cluster.zookeeper_state}.")


_on_zookeeper("stop", "Kill it. Its data is kept.", Cluster.zookeeper_stop)
_on_zookeeper("start", "Start it with its data.", Cluster.zookeeper_start)
_on_zookeeper("pause", "Freeze it (SIGSTOP).", Cluster.zookeeper_pause)
_on_zookeeper("continue", "Resume it after `pause` (SIGCONT).", Cluster.zookeeper_continue)
