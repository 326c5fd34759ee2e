"""Runs Holdfast schedulers in a cluster: that of the demo, and one for `holdfast run`."""

import getpass
import json
import os
import shutil
import sys
import time
from pathlib import Path
from secrets import token_hex
from typing import Final

import click
import requests

from holdfast.mesos.versions import IMAGES
from holdfast_playground import (
    access,
    builds,
    commands,
    launchers,
    notifications,
    processes,
    storage_class,
)
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.layout import Layout
from holdfast_playground.library import NEWEST, as_numbers
from holdfast_playground.mesos_command import basic_environment, python_command, write_drill_program
from holdfast_playground.spec import PORTS
from holdfast_playground.state import ClusterState, locked, read_state, write_state

NAME: Final = "scheduler"
SUPERVISED: Final = "--supervised"
RUNTIMES: Final = "HOLDFAST_RUNTIMES"
REPOSITORY: Final = "archive"
"""The name of the backup repository."""
RESOURCES: Final = f"cpus:4; mem:8192; disk:65536; {PORTS}"
"""Agents have room for several restores of each ready-made service, which keep former volumes."""
BIN: Final = Path(sys.executable).parent
START_SECONDS: Final = 60.0
POLL_SECONDS: Final = 0.2
TAIL_LINES: Final = 20


def spawn(cluster: Cluster, log: Path, *arguments: str, **variables: str) -> None:
    """Start a scheduler and return at once. It is recorded with the cluster and ends with it.

    It can run the playground's drills. With `--supervised`, it is started again when it ends.
    """
    if not cluster.layout.drill_program.exists():  # the cluster is of an earlier release
        write_drill_program(cluster.layout)
    command = [
        str(BIN / "holdfast-scheduler"),
        f"--host={cluster.state.block.zookeeper}",
        f"--playground={cluster.directory}",
        f"--notify={notifications.route(cluster)}",
        *arguments,
    ]
    if SUPERVISED in arguments:
        command = python_command("supervisor", "main(sys.argv[1:])", *command)
    environment = basic_environment() | {
        "FRAMEWORK_USER": getpass.getuser(),
        **cluster.variables,
        "HOLDFAST_ALLOW_COMMAND": os.environ.get("HOLDFAST_ALLOW_COMMAND", ""),
        **variables,
    }
    if runtimes := os.environ.get(RUNTIMES):
        environment.setdefault(RUNTIMES, os.path.abspath(runtimes))
    with locked(cluster.directory):
        state = cluster.state
        processes.spawn(
            command,
            environment,
            log,
            lambda record: write_state(cluster.directory, state.with_process(NAME, record)),
        )


def is_own(url: str, directory: Path) -> bool:
    """Return whether `url` is that of this playground's scheduler for many services."""
    state = read_state(directory)
    return state is not None and url == _url(state)


def _url(state: ClusterState) -> str:
    return f"http://{state.block.zookeeper}:{commands.RUN_PORT}"


def why_no_images(directory: Path) -> str | None:
    """Return why this playground cannot run images, and the remedy; None if it can.

    If none was started yet, answer for the one that `for_many_services` would start. Raises
    PlaygroundError.
    """
    state = read_state(directory)
    if state is None:
        spec = builds.with_defaults(ClusterSpec())
        programs = builds.installed(spec)
        version = programs.version if programs else spec.mesos_version or NEWEST
        remedy = f"Choose a later Mesos with {builds.VERSION_VARIABLE}."
    else:
        programs, version = state.programs, state.mesos_version
        remedy = (
            "To start another playground, repeat this command with --directory and a new directory."
        )
    if IMAGES.is_newer_than(as_numbers(version)):
        return f"Images need {IMAGES.requirement}, but the playground has {version}. {remedy}"
    if state is not None and state.launcher == "linux":
        return None
    if obstacle := launchers.obstacle_to_linux(builds.supports_cgroups_v2(programs)):
        return f"A playground can run images only with Mesos' linux launcher, and {obstacle}."
    if state is not None:
        return f"The playground has the posix launcher, which cannot run images. {remedy}"
    return None


def for_many_services(directory: Path) -> tuple[str, Path]:
    """Return the URL of the playground's own scheduler, and the folder of its secrets.

    Starts the playground and the scheduler unless they run. Raises PlaygroundError.
    """
    if read_state(directory) is None:
        commands.start(directory, ClusterSpec(credentials=True, resources=RESOURCES))
    cluster = Cluster.open(directory)
    if not cluster.agent_ids():
        raise PlaygroundError(
            f"The playground in {directory} has no running agents. Its data is still there. To see"
            " its state, type `holdfast playground status`; to delete it with all data, `holdfast"
            " playground down`."
        )
    url = _url(cluster.state)
    secrets = cluster.layout.secrets
    log = cluster.layout.log(NAME)
    record = cluster.state.processes.get(NAME)
    if record is None or not processes.is_alive(record):
        if cluster.spec.like and not os.environ.get(RUNTIMES):
            raise PlaygroundError(
                f"The agents of this playground have no Python and no servers. Set {RUNTIMES} to"
                " the folder of the runtimes that `./package build` makes:"
                " see docs/reference/playground.md."
            )
        secrets.mkdir(mode=0o700, exist_ok=True)
        # Some services need certificates, whose authority needs the key.
        key = _private(secrets / "state.key", token_hex(32))
        files = f"--secrets-dir={secrets}", f"--state-key-file={key}", *_backups(cluster.layout)
        if cluster.layout.storage_classes.exists():
            files += (f"--storage={cluster.layout.storage_classes}",)
        spawn(cluster, log, "--multi=playground", f"--port={commands.RUN_PORT}", SUPERVISED, *files)
    deadline = time.monotonic() + START_SECONDS
    while not _answers(url):
        record = cluster.state.processes[NAME]
        if not processes.is_alive(record) or time.monotonic() > deadline:
            tail = "\n".join(log.read_text(errors="replace").splitlines()[-TAIL_LINES:])
            raise PlaygroundError(f"The scheduler did not start. The end of {log}:\n{tail}")
        time.sleep(POLL_SECONDS)
    return url, secrets


def add_ceph(directory: Path, name: str, conf: str, secret: Path) -> None:
    """Make the ready-made service `ceph` a storage class. Raises PlaygroundError."""
    storage_class.add_class(Cluster.open(directory), name, conf, f"--secret={secret}")


def how_to_log_in(directory: Path) -> str:
    """Return the sentence that follows the address of the web page; "" if no login is needed."""
    login = access.how_to_log_in(Cluster.open(directory).layout.access)
    return login and f"To give commands there, {login}"


def _backups(layout: Layout) -> list[str]:
    """Return the option for a backup repository in the playground, if restic is installed."""
    if not (os.environ.get(RUNTIMES) or shutil.which("restic", path=basic_environment()["PATH"])):
        click.echo(
            "Services of this playground cannot be backed up, because restic is not installed. To"
            " change that, type `apt-get install restic`, `holdfast playground down`, which deletes"
            " all data of the playground, and `holdfast run` again."
        )
        return []
    _private(layout.secrets / f"{REPOSITORY}.env", f"RESTIC_PASSWORD={token_hex(32)}\n")
    known = {"url": str(layout.backups), "env-file": f"{REPOSITORY}.env", "services": ["*"]}
    text = json.dumps({"repositories": {REPOSITORY: known}})
    return [f"--backup-repositories={_private(layout.secrets / 'repositories.yml', text)}"]


def _private(file: Path, text: str) -> Path:
    """Write the text into a file that only this user can read, unless the file exists."""
    if not file.exists():
        file.touch(0o600)
        file.write_text(text)
    return file


def _answers(url: str) -> bool:
    with requests.Session() as session:
        session.trust_env = False  # no proxy leads to this machine
        try:
            return session.get(f"{url}/v1/multi", timeout=5).status_code == 200
        except requests.RequestException:
            return False
