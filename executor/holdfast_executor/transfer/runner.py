"""Runs an end of a transfer as a task. This is the only module here that the executor imports."""

from __future__ import annotations

import json
import os
import sys

import holdfast_executor
from holdfast_executor.process import SpawnError, kill, spawn
from holdfast_executor.process_runner import ProcessRunner

_START = (
    "import sys; sys.path.insert(0, sys.argv[1]); "
    "from holdfast_executor.transfer.main import main; main(sys.argv[2:])"
)
_LOOK_AGAIN = 0.02


class TransferRunner(ProcessRunner):
    """Starts the end from the executor's own code, not from the archive in the sandbox, which the
    service may have changed.
    """

    _input: tuple[int, ...] = ()
    _sealed = False

    def seal(self) -> None:
        """Tell the sender to do its last pass, as soon as no process of another task is left."""
        self._sealed = True
        if not self._input:
            return
        living = set(self._groups.values())
        strays = [pid for pid, owner in self._owners()[1].items() if owner not in living]
        if strays:
            kill(strays)
            self._reactor.call_later(_LOOK_AGAIN, self.seal)
        else:
            os.write(self._input[1], b"s")

    def close(self) -> None:
        super().close()
        for end in self._input:
            os.close(end)
        self._input = ()

    def _spawn(self, command: str, stdout: int, stderr: int) -> int:
        plan = self._plan
        try:
            self._input = os.pipe()
            code = os.open(os.path.dirname(holdfast_executor.__path__[-1]), os.O_RDONLY)
        except OSError as error:
            raise SpawnError(f"open the executor's code: {error}") from None
        try:
            os.set_inheritable(code, True)
            transfer = json.dumps(plan.launch.transfer)
            arguments = (sys.executable, "-IS", "-c", _START, f"/proc/self/fd/{code}", transfer)
            pid = spawn(
                arguments, plan.environment, plan.sandbox, stdout, stderr, (), self._input[0]
            )
        finally:
            os.close(code)
        if self._sealed:
            self._reactor.call_later(0.0, self.seal)
        return pid
