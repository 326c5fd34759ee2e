"""Real schedulers and a real ZooKeeper, with a played master.

    with stage(agents=3_000) as here, here.scheduler(svc_yml) as scheduler:
        tally = here.until(lambda tally: tally.launched == 3_000, "all were launched", scheduler)

A launch is stored before it is sent, so `tally.last_launch - tally.first_offer` is the time from
waiting to stored.
"""

import socket
import sys
import tempfile
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import psutil
import requests

from benchmarks import rig
from benchmarks.rig import Failed, check_alive, process_of, wait, zookeeper_alone
from benchmarks.scale.master import Tally
from holdfast.http_session import open_session

MASTER_PORT = 5050
DEADLINE_SECONDS = 900.0
POLL_SECONDS = 0.1


@dataclass(slots=True)
class Scheduler:
    """A process of `holdfast-scheduler`, with its API at `url`."""

    process: psutil.Popen
    log: Path
    url: str

    def check(self) -> None:
        """Raises Failed if it has ended."""
        check_alive(self.process, self.log)


class Stage:
    """ZooKeeper and the played master, on a loopback address of their own."""

    def __init__(self, folder: Path, zookeeper: str) -> None:
        self.folder, self.zookeeper = folder, zookeeper
        self.host = zookeeper.partition(":")[0]
        self.master = f"{self.host}:{MASTER_PORT}"
        self.session = open_session()
        self._schedulers = 0

    @contextmanager
    def scheduler(self, *arguments: str | Path, port: int = rig.PORT) -> Iterator[Scheduler]:
        """Start a scheduler, with its svc.yml or `--multi NAME` as arguments."""
        self._schedulers += 1
        log = self.folder / f"scheduler-{self._schedulers}.log"
        command = [*rig.SCHEDULER_COMMAND, *map(str, arguments)]
        command += ["--master", self.master]
        command += ["--zookeeper", self.zookeeper, "--host", self.host, "--port", str(port)]
        with process_of(command, log) as process:
            yield Scheduler(process, log, f"http://{self.host}:{port}")

    def play(self, name: str, **arguments: Any) -> tuple[float, Any]:
        """Call a method of `Master`; return when it began, and its result."""
        answer = self._post(name, arguments)
        return answer["at"], answer["result"]

    def tally(self) -> Tally:
        """Return what the master has counted. Raises Failed if it had to drop an operation."""
        tally = Tally(**self._post("tally", {}))
        if tally.faults:
            raise Failed(f"the master dropped {len(tally.faults)} operations: {tally.faults[0]}")
        return tally

    def until(self, done: Callable[[Tally], object], what: str, scheduler: Scheduler) -> Tally:
        """Return the first tally that is `done`. Raises Failed."""
        deadline = time.monotonic() + DEADLINE_SECONDS
        while not done(tally := self.tally()):
            scheduler.check()
            if time.monotonic() > deadline:
                raise Failed(f"not within {DEADLINE_SECONDS:g} s: {what}; {tally}")
            time.sleep(POLL_SECONDS)
        return tally

    def _post(self, name: str, body: dict[str, Any]) -> Any:
        try:
            answer = self.session.post(f"http://{self.master}/play/{name}", json=body, timeout=60)
            return answer.json()
        except requests.RequestException as error:
            raise Failed(f"{error}\n{rig.tail(self.folder / 'master.log')}") from error


@contextmanager
def stage(agents: int, zones: int = 3) -> Iterator[Stage]:
    """Agent N has the hostname `host-N`, and is in `zone-` N modulo `zones`. Raises Failed."""
    with tempfile.TemporaryDirectory(prefix="holdfast-bench-") as name, ExitStack() as stack:
        here = Stage(Path(name), stack.enter_context(zookeeper_alone(Path(name))))
        stack.enter_context(here.session)
        command = [sys.executable, "-m", "benchmarks.scale.server", here.host]
        command += [str(MASTER_PORT), str(agents), str(zones)]
        log = here.folder / "master.log"
        process = stack.enter_context(process_of(command, log))
        wait(partial(_listens, here.host), "the master listens", partial(check_alive, process, log))
        yield here


def _listens(host: str) -> bool:
    with socket.socket() as probe:
        return probe.connect_ex((host, MASTER_PORT)) == 0
