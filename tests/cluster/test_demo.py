"""The demo as a user runs it: from nothing to nothing, whatever became of an earlier run."""

import os
import signal
import subprocess
import sys
import time
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

import pytest

from holdfast_playground import ceph
from holdfast_playground.cluster import Cluster
from holdfast_playground.leftovers import mounts_under

DEMO_SECONDS = 900


@dataclass
class Demo:
    """Runs of the demo with a state directory of their own."""

    home: Path
    runs: list[subprocess.Popen[bytes]] = field(default_factory=list)

    @property
    def directory(self) -> Path:
        return self.home / "holdfast" / "demo"

    def start(self, *options: str) -> subprocess.Popen[bytes]:
        with self.log(len(self.runs)).open("wb") as output:
            run = subprocess.Popen(
                [sys.executable, "-m", "holdfast_playground.demo", *options],
                env={**os.environ, "XDG_STATE_HOME": str(self.home)},
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=subprocess.STDOUT,
                # A shell has what it runs in the background ignore interrupts, and these tests too.
                preexec_fn=lambda: signal.signal(signal.SIGINT, signal.SIG_DFL),
            )
        self.runs.append(run)
        return run

    def log(self, run: int) -> Path:
        return self.home / f"run-{run}.txt"

    def output(self) -> str:
        """What the last run has said so far."""
        return self.log(len(self.runs) - 1).read_text()

    def wait_for_text(self, text: str, seconds: float = 240) -> None:
        deadline = time.monotonic() + seconds
        while text not in self.output():
            assert self.runs[-1].poll() is None, self.output()
            assert time.monotonic() < deadline, f"no {text!r} in: {self.output()}"
            time.sleep(0.05)

    def processes(self) -> list[int]:
        """Processes whose command line or environment names a file of the demo."""
        inside = os.fsencode(self.directory) + b"/"
        found = []
        for folder in Path("/proc").glob("[0-9]*"):
            try:
                said = (folder / "cmdline").read_bytes() + (folder / "environ").read_bytes()
            except OSError:
                continue
            if inside in said:
                found.append(int(folder.name))
        return found

    def assert_passes(self, *options: str) -> None:
        assert self.start(*options).wait(DEMO_SECONDS) == 0, self.output()
        assert "writes lost           0" in self.output()
        self.assert_nothing_left()

    def assert_nothing_left(self) -> None:
        assert self.processes() == []
        assert list(mounts_under(self.directory)) == []
        assert list(self.directory.glob("*")) == []


@pytest.fixture
def demo(tmp_path: Path) -> Iterator[Demo]:
    demo = Demo(tmp_path)
    yield demo
    for run in demo.runs:
        run.kill()
        run.wait()
    Cluster.create(demo.directory / "cluster").down()


@pytest.mark.timeout(2 * DEMO_SECONDS)
@pytest.mark.slow
def test_runs_to_the_end_after_an_earlier_run_was_killed(demo: Demo) -> None:
    killed = demo.start()
    demo.wait_for_text("4. kill -9 agent-2")
    killed.kill()
    killed.wait()
    assert demo.processes(), "the killed run should have left its cluster running"

    complete = demo.start()
    assert complete.wait(DEMO_SECONDS) == 0, demo.output()
    said = demo.output()
    assert said.startswith("Removing an earlier demo")
    assert "writes lost           0" in said
    assert "may be switched off" in said
    assert "✗" not in said
    demo.assert_nothing_left()


@pytest.mark.timeout(2 * DEMO_SECONDS)
@pytest.mark.long
def test_a_single_server_comes_back_beside_a_copy(demo: Demo) -> None:
    if why := ceph.obstacle():
        pytest.skip(why)
    demo.assert_passes("--replicated")
    assert demo.output().count("beside a whole copy") == 3


@pytest.mark.timeout(2 * DEMO_SECONDS)
@pytest.mark.slow
def test_runs_on_the_oldest_mesos(demo: Demo) -> None:
    demo.assert_passes("--mesos-version", "1.6.2")
    assert "Mesos 1.6.2 runs as a library" in demo.output()


@pytest.mark.slow
def test_an_interrupt_tears_everything_down(demo: Demo) -> None:
    run = demo.start()
    demo.wait_for_text("2. Holdfast deploys")
    run.send_signal(signal.SIGINT)
    assert run.wait(60) == 130, demo.output()
    assert "Everything was removed." in demo.output()
    demo.assert_nothing_left()


@pytest.mark.slow
def test_a_second_demo_leaves_the_first_alone(demo: Demo) -> None:
    first = demo.start()
    demo.wait_for_text("1. A real Mesos cluster")
    second = demo.start()
    assert second.wait(30) == 3, demo.output()
    assert "Another demo is running" in demo.output()
    assert first.poll() is None
