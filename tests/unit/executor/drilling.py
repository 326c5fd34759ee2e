"""Gives the orders of a drill to a real executor, and reads its reports.

The executor's monotonic clock is that of the test: they share a machine.
"""

import time
from pathlib import Path

from holdfast_executor.contract import drill
from holdfast_executor.contract.drill import Ask, Fault, Job
from tests.unit.executor.fake_agent import eventually

FAR = 600.0
"""Seconds that no test lasts."""


def soon(seconds):
    return time.monotonic() + seconds


def state_of(pid):
    """Return the letter that `ps` shows; "" if the process is gone."""
    try:
        state = Path(f"/proc/{pid}/stat").read_text().rpartition(") ")[2][0]
    except FileNotFoundError, ProcessLookupError:
        return ""
    return state.strip("Z")


def pids_in(executor, *names):
    """Wait until each of these files has the id of a process."""

    def find():
        texts = [executor.read(name) for name in names]
        return all(text.endswith("\n") for text in texts) and list(map(int, texts))

    return eventually(find, f"{names} exist")


class Drill:
    def __init__(self, agent, id_="d1"):
        self.agent = agent
        self.id = id_

    def send(self, order):
        self.agent.send({"type": "MESSAGE", "message": {"data": drill.encode_order(order)}})
        return order

    def fault(self, kind, id_="f", tasks=("t1",), **fields):
        order = Fault(self.id, id_, kind, tasks, soon(FAR), soon(FAR))
        return self.send(order._replace(**fields))

    def job(self, action, cmd, number=1, **fields):
        order = Job(self.id, number, action, "t1", soon(FAR), cmd, timeout=FAR)
        return self.send(order._replace(**fields))

    def reports(self):
        found = map(drill.decode_report, list(self.agent.messages))
        return [each for each in found if each is not None and each.drill == self.id]

    def ask(self):
        """Return a report that was made after the executor has read all orders so far."""
        other = Drill(self.agent, f"ask-{time.monotonic()}")
        other.send(Ask(other.id))
        (answer,) = eventually(other.reports, "an answer")
        eventually(lambda: time.monotonic() > answer.clock + 0.002, "the clock goes on")
        self.send(Ask(self.id))
        later = eventually(
            lambda: [r for r in self.reports() if r.clock > answer.clock], "a report"
        )
        return later[-1]

    def _state(self, part, key, holds):
        def find():
            states = (getattr(report, part).get(key) for report in self.reports())
            return next((each for each in states if each is not None and holds(each)), None)

        try:
            return eventually(find, f"a state of {key} in {part}")
        except AssertionError as error:
            raise AssertionError(f"{error}; last report: {self.reports()[-1:]}") from None

    def began(self, id_="f"):
        state = self._state("faults", id_, lambda each: each.began or each.ended)
        assert state.began, state
        return state

    def ended(self, id_="f"):
        return self._state("faults", id_, lambda each: each.ended)

    def job_state(self, holds, number=1):
        return self._state("jobs", number, holds)

    def job_ended(self, number=1):
        return self.job_state(lambda each: each.ended, number)
