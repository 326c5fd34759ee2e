"""Measures whether `holdfast logs -f` keeps up with a task that writes 5 MB a second.

python -m benchmarks logs
"""

import subprocess
import sys
import tempfile
import time
from functools import partial
from pathlib import Path

from benchmarks import workload
from benchmarks.master_events import MasterEvents
from benchmarks.report import Report, Row
from benchmarks.rig import (
    PORT,
    PRODUCT_PYTHON,
    SCHEDULER_COMMAND,
    check_alive,
    cluster_of,
    process_of,
    wait,
)
from holdfast_playground.cluster import ClusterSpec

RATE, SECONDS = 5, 30
TINY = {"rate": 1, "seconds": 1}
LIMIT = 1.05
LINES_IN_MB = 10_000

WRITER = """\
import os, sys, time
print("ready", flush=True)
while not os.path.exists({go!r}):
    time.sleep(0.01)
began = time.time()
for first in range(0, {lines}, 1000):
    time.sleep(max(0, began + (first + 1000) / {each_second} - time.time()))
    sys.stdout.write("".join("line %094d\\n" % n for n in range(first, first + 1000)))
print("finished", began, time.time(), flush=True)
time.sleep(100000)
"""


def measure(folder: Path, rate: int, seconds: int) -> list[Row]:
    """Follow a task that writes `rate` MB a second, and compare what arrives."""
    lines = rate * seconds * LINES_IN_MB
    writer, go, seen, log = (folder / name for name in ("writer.py", "go", "seen", "scheduler.log"))
    writer.write_text(WRITER.format(go=str(go), lines=lines, each_second=rate * LINES_IN_MB))
    with cluster_of(folder, ClusterSpec(agents=1)) as cluster:
        host = cluster.zookeeper_address.partition(":")[0]
        command = f"exec {sys.executable} {writer}"
        svc_yml = workload.write(folder / "svc.yml", 1, cluster.zookeeper_address, command=command)
        start = [*SCHEDULER_COMMAND, str(svc_yml), "--host", host, "--port", str(PORT)]
        logs = [PRODUCT_PYTHON, "-m", "holdfast_cli.main", "--url", f"http://{host}:{PORT}", "logs"]
        events = MasterEvents(cluster.leader().removeprefix("http://"), "bench")
        with process_of(start, log) as scheduler:
            wait(lambda: events.running, "the task starts", partial(check_alive, scheduler, log))
            wait(
                lambda: b"ready" in subprocess.run(logs, capture_output=True, check=False).stdout,
                "the task runs",
                partial(check_alive, scheduler, log),
            )
            with process_of([*logs, "-f", "--stdout"], seen) as follower:
                alive = partial(check_alive, follower, seen)
                wait(lambda: b"ready" in _end(seen), "the first line arrives", alive)
                go.touch()
                wait(lambda: b"finished" in _end(seen), "the last line arrives", alive)
                arrived = time.time()
    began, ended = map(float, _end(seen).split()[-2:])
    with seen.open("rb") as file:
        numbers = [int(line[5:]) for line in file if line[:5] == b"line " and len(line) == 100]
    return [
        Row("the task wrote", rate * seconds / (ended - began), "MB/s"),
        Row(
            "time to print / time to write",
            (arrived - began) / (ended - began),
            limit=LIMIT,
            headline=True,
        ),
        Row("missing lines", lines - len(set(numbers)), limit=0),
        Row("repeated lines", len(numbers) - len(set(numbers)), limit=0),
    ]


def _end(path: Path) -> bytes:
    with path.open("rb") as file:
        file.seek(max(0, path.stat().st_size - 100))
        return file.read()


def report(rate: int = RATE, seconds: int = SECONDS) -> Report:
    """Measure `holdfast logs -f` of a task that writes `rate` MB a second."""
    with tempfile.TemporaryDirectory() as folder:
        rows = measure(Path(folder), rate, seconds)
    return Report(f"a task writes {rate} MB a second for {seconds} s", rows)
