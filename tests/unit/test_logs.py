"""The scheduler's log goes where nothing may be left to write to."""

import subprocess
import sys
from pathlib import Path

import pytest

CODE = """
import logging, sys
import click, structlog
from holdfast.logs import log_to_stderr
log_to_stderr()
for number in range(1000):
    structlog.get_logger().warning("it is full", number=number)
    logging.getLogger("kazoo").warning("here, too")
click.echo("and here", err=True)
print("it goes on")
"""


@pytest.mark.parametrize("command", ["2>/dev/full", "2>&1 >&3 | true"])
def test_a_full_disk_and_a_reader_that_has_gone_end_nothing(tmp_path: Path, command: str) -> None:
    done = tmp_path / "done"
    script = f'exec 3>"{done}"; {{ "{sys.executable}" -c "$CODE" >&3; echo $? >&3; }} {command}'
    subprocess.run(["sh", "-c", script], env={"CODE": CODE, "PYTHONPATH": ":".join(sys.path)})
    assert done.read_text() == "it goes on\n0\n"
