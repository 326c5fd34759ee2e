"""A signal ends the scheduler, whatever its main thread is doing."""

import subprocess
import sys

import pytest

PROGRAM = """
import signal, sys
from holdfast import logs
from holdfast.engine.exit import Ending, log

class Interrupted:
    def write(self, text):
        sys.stdout.write(text)
        if "busy" in text:
            signal.raise_signal(signal.{name})
    def flush(self):
        pass
    def isatty(self):
        return False

sys.stderr = Interrupted()
logs.log_to_stderr()
ending = Ending()
ending.install_signal_handlers()
log.info("busy")
ending.stop.wait()
"""


@pytest.mark.slow
@pytest.mark.parametrize("name", ["SIGTERM", "SIGINT"])
def test_a_signal_in_the_middle_of_a_line_of_the_log_ends_it(name):
    command = [sys.executable, "-c", PROGRAM.format(name=name)]
    told = subprocess.check_output(command, text=True, timeout=20)
    assert f"stopping; tasks keep running signal={name}" in told
