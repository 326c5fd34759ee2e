"""A benchmark ends at its deadline with all that it started, and the others still run."""

import subprocess
import sys

import psutil
import pytest

from benchmarks.__main__ import run_each
from benchmarks.rig import Failed
from benchmarks.runner import PRESENT

PARENT = """
import os, sys
from benchmarks import deadline
deadline.CLEANUP_SECONDS = 2
sys.exit(deadline.run(["sh", "-c", sys.argv[1]], float(sys.argv[2]), sys.argv[3], os.environ))
"""
DAEMON = "(setsid sleep 1000 >/dev/null 2>&1 & echo $! >daemon)"


@pytest.mark.parametrize(
    ("script", "seconds", "code", "told"),
    [
        (f"{DAEMON}; exit 3", 200, 3, ""),
        (f"trap 'echo cleaned up' TERM; {DAEMON}; sleep 1000 & wait; wait", 2, 1, "cleaned up"),
    ],
    ids=["ends by itself", "hangs even after SIGTERM"],
)
def test_no_process_is_left(tmp_path, script, seconds, code, told):
    command = [sys.executable, "-c", PARENT, script, str(seconds), tmp_path]
    done = subprocess.run(command, cwd=PRESENT.source, capture_output=True, text=True)
    assert done.returncode == code, done.stderr
    assert told in done.stderr
    assert ("did not end within 2 s" in done.stderr) == bool(told)
    assert not psutil.pid_exists(int((tmp_path / "daemon").read_text()))


def test_a_failure_loses_no_other_result(capsys):
    def run(name):
        if name == "broken":
            raise Failed("no ZooKeeper")
        return f"the table of {name}", ["memory"] if name == "slow" else []

    problems = run_each(["slow", "broken", "fine"], run)
    assert problems == ["slow missed a limit: memory", "broken failed: no ZooKeeper"]
    printed = capsys.readouterr().out
    assert "the table of slow" in printed
    assert "the table of fine" in printed
