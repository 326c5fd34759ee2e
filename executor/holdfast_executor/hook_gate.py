"""Runs the pod's hook once per executor, before its tasks: one task runs it, the others wait."""

from __future__ import annotations

from typing import Protocol

from holdfast_executor.contract.causes import NO_CAUSES, Causes


class Guest(Protocol):
    """A task that needs the hook first."""

    def run_hook(self) -> None: ...

    def hook_passed(self) -> None: ...

    def hook_failed(self, message: str, causes: Causes) -> None: ...


class HookGate:
    """Shared by the tasks of an executor. After a success the hook does not run again in it.

    If the task that runs it is killed, the next task runs it from the beginning.
    """

    def __init__(self) -> None:
        self._open = False
        self._runs_it: Guest | None = None
        self._waiting: list[Guest] = []

    def enter(self, guest: Guest) -> None:
        """Tell the guest, now or later, to run the hook or to continue."""
        if self._open:
            guest.hook_passed()
        elif self._runs_it is None:
            self._runs_it = guest
            guest.run_hook()
        else:
            self._waiting.append(guest)

    def is_waiting(self, guest: Guest) -> bool:
        """Return True if the guest is still waiting."""
        return guest in self._waiting

    def passed(self) -> None:
        """Record that the hook has succeeded."""
        self._open = True
        self._runs_it = None
        for guest in self._take_waiting():
            guest.hook_passed()

    def left(self, guest: Guest, failure: str | None, causes: Causes = NO_CAUSES) -> None:
        """Record that the guest and all its processes have ended; `failure` is set if the hook
        failed.

        A failure applies to all waiting guests.
        """
        if guest in self._waiting:
            self._waiting.remove(guest)
        if guest is not self._runs_it:
            return
        self._runs_it = None
        if failure is not None:
            for other in self._take_waiting():
                other.hook_failed(failure, causes)
        elif self._waiting:
            self.enter(self._waiting.pop(0))

    def _take_waiting(self) -> list[Guest]:
        waiting, self._waiting = self._waiting, []
        return waiting
