"""Starts a scheduler or a command as a fork of a process that has imported its modules.

Importing them takes most of the processor time of a command, or of a scheduler in a short test.
"""

import gc
import multiprocessing
import multiprocessing.connection
import os
import runpy
import signal
import subprocess
import sys
import tempfile
import threading
from pathlib import Path

from tests.cluster import at_once

MAIN = "holdfast.daemon.main"
CLI = "holdfast_cli.main"

_forks = multiprocessing.get_context("forkserver")
_forks.set_forkserver_preload([MAIN, CLI, "holdfast.api.app", __name__])
_exit_codes = threading.Lock()  # each can be read only once, and a start reads those of all others


def is_wanted():
    """Benchmarks, which run without pytest, measure the whole start."""
    return "PYTEST_VERSION" in os.environ


class Preloaded:
    """Runs MAIN or CLI, with Popen's methods. `files` are its input, its output and its errors."""

    def __init__(self, module, arguments, environment, files):
        for file in files[1:]:
            file.touch()
        self.args = [module, *map(str, arguments)]
        self._process = _forks.Process(
            target=_run, args=(self.args, environment, files), daemon=True
        )
        with _exit_codes:
            self._process.start()
        self.pid = self._process.pid

    def poll(self):
        with _exit_codes:
            return self._process.exitcode

    def wait(self, timeout):
        if not multiprocessing.connection.wait([self._process.sentinel], timeout):
            raise subprocess.TimeoutExpired(self.args, timeout)
        return self.poll()

    def send_signal(self, number):
        if self.poll() is None:
            os.kill(self.pid, number)


def run_cli(arguments, environment, given, seconds):
    """Run `holdfast` to its end, and return what `subprocess.run` would."""
    with tempfile.TemporaryDirectory() as folder:
        stdin, *outputs = files = [Path(folder, name) for name in ("stdin", "stdout", "stderr")]
        stdin.write_text(given or "")
        process = Preloaded(CLI, arguments, environment, files)
        try:
            code = process.wait(seconds)
        finally:
            process.send_signal(signal.SIGKILL)
        return subprocess.CompletedProcess(process.args, code, *map(Path.read_text, outputs))


def _run(command, environment, files):
    gc.freeze()
    os.environ.clear()
    os.environ.update(environment)
    for number, file in enumerate(files):
        with open(file, "ab" if number else "rb") as opened:
            os.dup2(opened.fileno(), number)
    sys.stdin = os.fdopen(0, closefd=False)  # multiprocessing has replaced it
    if os.isatty(1):  # the inherited stream may still take itself for a file, and seek
        sys.stdout = os.fdopen(1, "w", buffering=1, closefd=False)
        sys.stderr = os.fdopen(2, "w", buffering=1, closefd=False)
    del sys.modules[command[0]]  # it runs again, as the main module
    if command[0] == CLI:
        sys.argv = command
        runpy.run_module(CLI, run_name="__main__", alter_sys=True)
    else:
        sys.argv = ["", *command]
        at_once.main()
