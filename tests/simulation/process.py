"""Runs ordinary blocking code in virtual time, so that it can hang or be killed at any call."""

from collections.abc import Callable

from greenlet import GreenletExit, greenlet

from tests.simulation.clock import Clock


class Process:
    """It runs only while the clock's event waits for it, so a seed always gives the same run."""

    def __init__(self, clock: Clock, body: Callable[[], None], lives: Callable[[], bool]) -> None:
        """`lives` says whether its machine and its container are still there."""
        self.frozen = False
        """It waits in the kernel, and takes no signal."""
        self._clock = clock
        self._lives = lives
        self._greenlet = greenlet(body)
        self._turn = 0
        self._killed = False
        self._signal: Exception | None = None
        self._thawed: Callable[[], None] | None = None
        clock.after(0.0, lambda: self._wake(0))

    @property
    def alive(self) -> bool:
        return not self._killed and not self._greenlet.dead and self._lives()

    def wait(self, seconds: float | None) -> None:
        """Let so much time pass, or all with None. Only the process itself calls this."""
        self._take_signal()
        self._suspend(seconds)
        self._take_signal()

    def freeze(self, lasts: Callable[[], bool]) -> None:
        """Wait in the kernel for as long as that `lasts`."""
        self.frozen = True
        while lasts():
            self._suspend(10.0)
        self.frozen = False
        if self._thawed is not None:
            self._clock.after(0.0, self._thawed)
            self._suspend(None)
        self._take_signal()

    def kill_when_it_thaws(self, kill: Callable[[], None]) -> None:
        self._thawed = kill

    def _suspend(self, seconds: float | None) -> None:
        if self._killed:  # a killed program cleans nothing up
            raise GreenletExit
        self._turn += 1
        turn = self._turn
        if seconds is not None:
            self._clock.after(seconds, lambda: self._wake(turn))
        self._greenlet.parent.switch()

    def _take_signal(self) -> None:
        if self._signal is not None:
            raise self._signal

    def interrupt(self, error: Exception) -> None:
        """Have its present call and all later ones raise the error; a frozen one once it thaws."""
        self._signal = error
        if self._turn and not self.frozen:
            self._wake(self._turn)

    def kill(self) -> None:
        self._killed = True
        if not self._greenlet.dead and greenlet.getcurrent() is not self._greenlet:
            self._greenlet.throw()

    def _wake(self, turn: int) -> None:
        if not self.alive:
            self.kill()
        elif turn == self._turn:
            self._greenlet.switch()
