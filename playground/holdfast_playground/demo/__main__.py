"""`python -m holdfast_playground.demo`: runs the whole demo, and removes everything at the end."""

import fcntl
import hashlib
import os
import signal
import sys
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path
from types import FrameType
from typing import Final, NoReturn

import click

from holdfast_playground.addresses import claims_directory
from holdfast_playground.cluster import Cluster
from holdfast_playground.commands import mesos_options
from holdfast_playground.demo import ending, etcd, failures, opening, replicated
from holdfast_playground.demo.checks import CheckFailed, NotYet
from holdfast_playground.demo.narration import Narrator
from holdfast_playground.demo.scheduler import Scheduler
from holdfast_playground.demo.stage import SPEC, Stage
from holdfast_playground.errors import PlaygroundError
from holdfast_playground.state import read_state

EXIT_CHECK_FAILED: Final = 1
EXIT_BUSY: Final = 3
EXIT_INTERRUPTED: Final = 130


def directory() -> Path:
    """Return the folder of the demo's cluster and logs (XDG Base Directory Specification)."""
    base = os.environ.get("XDG_STATE_HOME") or Path.home() / ".local" / "state"
    return Path(base).absolute() / "holdfast" / "demo"


@click.command(context_settings={"help_option_names": ["-h", "--help"]})
@click.option("--keep", is_flag=True, help="Keep everything running at the end.")
@click.option(
    "--replicated",
    "on_ceph",
    is_flag=True,
    help="Instead let a single Redis on a replicated volume lose its machine. Needs root.",
)
@mesos_options
def main(
    keep: bool, on_ceph: bool, mesos_version: str | None, mesos_programs: str | None
) -> NoReturn:
    """Run etcd on a real Mesos cluster with Holdfast, and let everything below it fail."""
    narrator = Narrator()
    with _alone():
        for number in (signal.SIGTERM, signal.SIGHUP):
            signal.signal(number, _interrupt)
        spec = replicated.SPEC if on_ceph else SPEC
        try:
            spec = replace(spec, mesos_version=mesos_version, mesos_programs=mesos_programs)
            cluster = Cluster.create(directory() / "cluster", spec)
        except PlaygroundError as error:
            raise click.UsageError(str(error)) from error
        scheduler = replicated.scheduler(cluster) if on_ceph else Scheduler(cluster)
        play = replicated.play if on_ceph else _play
        sys.exit(_run(Stage(cluster, scheduler, narrator), play, keep))


def _run(stage: Stage, play: Callable[[Stage], list[str]], keep: bool) -> int:
    cluster, narrator, service = stage.cluster, stage.narrator, stage.scheduler.service
    try:
        if not service.exists():
            raise CheckFailed(f"the demo needs a checkout of Holdfast: {service} is missing")
        if read_state(cluster.directory) is not None:
            narrator.plain("Removing an earlier demo ...")
        ending.remove(stage)
        commands = play(stage)
        ending.summary(stage)
        if keep:
            ending.how_to_look(stage, commands)
        else:
            ending.tear_down(stage)
    except KeyboardInterrupt:
        _ignore_signals()
        narrator.plain("\nInterrupted. Removing everything ...")
        ending.remove(stage)
        narrator.plain("Everything was removed.")
        return EXIT_INTERRUPTED
    except (CheckFailed, PlaygroundError, NotYet, OSError, TimeoutError) as error:
        _ignore_signals()
        _explain(stage, error)
        return EXIT_CHECK_FAILED
    except BaseException:
        # An error of the demo itself: it must not leave anything running, either.
        _ignore_signals()
        cluster.down(keep_logs=True)
        raise
    return 0


def _play(stage: Stage) -> list[str]:
    """Run all steps with etcd. Return the commands with which to look at it."""
    opening.start_cluster(stage)
    picture = opening.deploy(stage)
    opening.write(stage, picture)
    picture = failures.lose_an_agent_for_a_while(stage, picture)
    picture = failures.lose_the_scheduler(stage, picture)
    picture = failures.lose_a_task(stage, picture)
    picture = failures.lose_the_master(stage, picture)
    picture = failures.retire_a_machine(stage, picture)
    picture = failures.lose_an_agent_for_good(stage, picture)
    failures.read_back(stage, picture)
    failures.delete_everything(stage, picture)
    endpoints = ",".join(etcd.client_url(i.agent) for i in picture.instances.values())
    return [f"etcdctl --endpoints={endpoints} member list --write-out=table"]


def _explain(stage: Stage, error: Exception) -> None:
    """Name what failed, show the logs, and remove the cluster except its logs."""
    narrator, cluster = stage.narrator, stage.cluster
    narrator.wrong(f"{narrator.current or 'the end'}: {error}")
    ending.evidence(stage, getattr(error, "member", None))
    cluster.down(keep_logs=True)
    narrator.plain(f"\nThe cluster was removed. The logs are in {directory()}")


@contextmanager
def _alone() -> Iterator[None]:
    """Allow only one demo of the same user at a time."""
    name = hashlib.sha256(os.fsencode(directory())).hexdigest()[:16]
    path = claims_directory() / f"demo-{name}.lock"
    with path.open("w") as file:
        try:
            fcntl.flock(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            click.echo(
                "Another demo is running. Wait until it ends, or interrupt it.",
                err=True,
            )
            sys.exit(EXIT_BUSY)
        yield


def _interrupt(_number: int, _frame: FrameType | None) -> NoReturn:
    raise KeyboardInterrupt


def _ignore_signals() -> None:
    """Ignore signals: removing the cluster is quick, and an interruption would leave parts
    of it.
    """
    for number in (signal.SIGINT, signal.SIGTERM, signal.SIGHUP):
        signal.signal(number, signal.SIG_IGN)


if __name__ == "__main__":
    main()
