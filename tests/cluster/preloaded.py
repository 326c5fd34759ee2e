"""Starts a scheduler as a fork of a process that has imported its modules.

Importing them takes most of the processor time of a scheduler in a short test.
"""

import gc
import multiprocessing
import multiprocessing.connection
import os
import subprocess
import sys
import threading

from tests.cluster import at_once

MAIN = "holdfast.daemon.main"

_forks = multiprocessing.get_context("forkserver")
_forks.set_forkserver_preload([MAIN, "holdfast.api.app", __name__])
_exit_codes = threading.Lock()  # each can be read only once, and a start reads those of all others


class Preloaded:
    """`python -m tests.cluster.at_once holdfast.daemon.main ARGUMENTS`, with Popen's methods."""

    def __init__(self, arguments, environment, log_file):
        log_file.touch()
        self._process = _forks.Process(
            target=_run, args=(arguments, environment, log_file), daemon=True
        )
        with _exit_codes:
            self._process.start()
        self.pid = self._process.pid

    def poll(self):
        with _exit_codes:
            return self._process.exitcode

    def wait(self, timeout):
        if not multiprocessing.connection.wait([self._process.sentinel], timeout):
            raise subprocess.TimeoutExpired(MAIN, timeout)
        return self.poll()

    def send_signal(self, number):
        if self.poll() is None:
            os.kill(self.pid, number)


def _run(arguments, environment, log_file):
    gc.freeze()
    os.environ.clear()
    os.environ.update(environment)
    with log_file.open("ab") as log:
        os.dup2(log.fileno(), 1)
        os.dup2(log.fileno(), 2)
    del sys.modules[MAIN]  # it runs again, as the main module
    sys.argv = ["", MAIN, *arguments]
    at_once.main()
