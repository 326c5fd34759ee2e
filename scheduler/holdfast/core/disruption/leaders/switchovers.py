"""Carries out switchovers: has the command of svc.yml run in the leader, and judges the result.

The command's exit code proves nothing. A switchover is done when a candidate says that it leads,
and the former leader says that it does not. It is stored before the command is sent, so the next
scheduler goes on with it.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from holdfast.core.disruption.leaders.known import KnownRoles
from holdfast.core.effects import RunSwitchover
from holdfast.core.events import SwitchoverEnded
from holdfast.core.outbox import Outbox
from holdfast.core.records.leading import Switchover, SwitchoverState, leads, with_switchover
from holdfast.core.records.ledger import Ledger
from holdfast.core.roles.role import FRESH_SECONDS, Role
from holdfast.printable import printable
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of

SETTLE_SECONDS = FRESH_SECONDS + 1.0
"""So long after a command has ended, all answers that count were given after its end."""

LOOK_SECONDS = 30.0
"""A new scheduler waits so long for answers before it says that a switchover has failed."""

MOST_SHOWN = 300
"""Characters of what a command said."""

Fit = Callable[[Role, float], Sequence[str]]
"""Returns the instances that can take the lead now."""


@dataclass(slots=True)
class Watch:
    """What this scheduler knows of a switchover that it has seen `since` then: whether it has
    `sent` the command, when that has `ended`, and how it has failed."""

    since: float
    sent: bool = False
    ended: float | None = None
    failure: str = ""

    @property
    def runs(self) -> bool:
        return self.sent and self.ended is None


class Switchovers:
    """Begins and ends the switchovers in the ledger."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        known: KnownRoles,
        new_id: Callable[[], str],
        watches: dict[str, Watch],
    ) -> None:
        self._ledger, self._out, self.known, self._new_id = ledger, out, known, new_id
        self._watches = watches

    def running(self, pod_type: str) -> Switchover | None:
        """Return the switchover that is under way among the instances of that type."""
        under_way = (each for each in self._ledger.switchovers if each.is_running)
        return next((each for each in under_way if type_of(each.former) == pod_type), None)

    def begin(
        self, spec: EndpointSpec, leader: str, candidates: Sequence[str], before: str, now: float
    ) -> Switchover:
        """Have the leader hand over. `before` is why it is to stop; "" for an operator's order."""
        task = self.known.task_of(leader, spec)
        assert spec.switchover is not None
        assert task is not None
        timeout = spec.switchover.timeout
        new = Switchover(
            self._new_id(), spec.name, leader, task.id, tuple(candidates), before, now, timeout
        )
        self._put(new)
        self._out.log(new.words + (f" before it stops: {before}" if before else ""))
        self._watches[new.id] = Watch(now)
        self._send(new, spec, candidates, now)
        return new

    def ended(self, event: SwitchoverEnded, now: float) -> None:
        """Take in how a command has ended."""
        if (watch := self._watches.get(event.id)) is not None:
            said = f": {printable(event.said, MOST_SHOWN)}" if event.said else ""
            watch.ended, watch.failure = now, event.failure and event.failure + said

    def step(self, fit: Fit | None, now: float) -> None:
        """End the switchovers whose result is known. Without `fit` no command can be sent."""
        specs = {each.name: each for each in self._ledger.service.endpoints}
        for each in [each for each in self._ledger.switchovers if each.is_running]:
            watch = self._watches.setdefault(each.id, Watch(now))
            role = self.known.roles.get(each.endpoint)
            if role is None or role.pod != type_of(each.former):
                text = "an update has changed the endpoint or its pod, so its result is not known"
                self._end(
                    each, None, f"the switchover of {each.endpoint} was given up: {text}", now
                )
            elif not self._judge(each, watch, role, now) and not watch.sent and fit is not None:
                self._repeat(each, specs[each.endpoint], role, fit, now)
        if not any(spec.switchover for spec in specs.values()) and not self._watches:
            self._ledger.put_switchovers(())  # so that earlier releases can read the records again

    def _judge(self, each: Switchover, watch: Watch, role: Role, now: float) -> bool:
        """End the switchover if its result is known, and return whether it has ended."""
        # The clock of the scheduler that began it may have been ahead.
        is_late = abs(now - each.began) >= each.timeout
        if watch.runs and not is_late:
            return False
        if role.leader in each.candidates and self._has_given_up(each, role):
            text = f"{role.leader} {leads(each.endpoint)} now, instead of {each.former}"
            self._end(each, role.leader, text, now, SwitchoverState.DONE)
            return True
        settled = watch.ended is not None and now - watch.ended >= SETTLE_SECONDS
        went_astray = role.leader not in (None, each.former, *each.candidates)
        in_vain = bool(watch.failure) and settled and role.leader == each.former
        has_looked = watch.sent or role.leader is not None or now - watch.since >= LOOK_SECONDS
        if not (went_astray or in_vain or (is_late and has_looked)):
            return False
        text = f"the switchover of {each.endpoint} has failed: {_cause(each, watch)}"
        missed = replace(each, missed=not watch.sent)
        self._end(missed, role.leader, f"{text}. {_state(each, role)}", now)
        return True

    def _has_given_up(self, each: Switchover, role: Role) -> bool:
        """Silence is no sign that the former leader has given up the lead, but its end is."""
        pod = self._ledger.pods.get(each.former)
        tasks = pod.tasks if pod is not None else ()
        return each.former in role.deny or any(t.id == each.task and t.dead for t in tasks)

    def _repeat(
        self, each: Switchover, spec: EndpointSpec, role: Role, fit: Fit, now: float
    ) -> None:
        """Send the command of a former scheduler again: it has ended with that scheduler."""
        task = self.known.task_of(each.former, spec)
        still_leads = role.leader == each.former and task is not None and task.id == each.task
        if not still_leads or now - self._watches[each.id].since < SETTLE_SECONDS:
            return
        candidates = [name for name in fit(role, now) if name in each.candidates]
        if candidates and spec.switchover is not None:
            self._out.log(f"{each.words}: the command runs again, after a change of the scheduler")
            self._send(each, spec, candidates, now)

    def _send(
        self, each: Switchover, spec: EndpointSpec, candidates: Sequence[str], now: float
    ) -> None:
        ledger = self._ledger
        pod = ledger.pods[each.former]
        assert spec.switchover is not None
        assert pod.reservation is not None
        assert pod.executor_id is not None
        hosts = {name: ledger.address_of(ledger.pods[name]) or "" for name in candidates}
        seconds = each.timeout - abs(now - each.began)
        variables = {
            "SWITCHOVER_TO": candidates[0],
            "SWITCHOVER_TO_IP": hosts[candidates[0]],
            "SWITCHOVER_CANDIDATES": ",".join(f"{name}={host}" for name, host in hosts.items()),
            "SWITCHOVER_SECONDS": str(int(seconds)),
        }
        self._watches[each.id].sent = True
        where = (pod.reservation.agent_id, pod.executor_id, each.task)
        self._out.send(
            RunSwitchover(each.id, ledger.service.name, *where, spec.switchover, variables, seconds)
        )

    def _end(
        self,
        each: Switchover,
        leader: str | None,
        text: str,
        now: float,
        state: SwitchoverState = SwitchoverState.FAILED,
    ) -> None:
        del self._watches[each.id]
        self._put(replace(each, state=state, ended=now, leader=leader, text=text))
        self._out.log(text, warning=state is SwitchoverState.FAILED)

    def _put(self, switchover: Switchover) -> None:
        self._ledger.put_switchovers(with_switchover(self._ledger.switchovers, switchover))


def _cause(each: Switchover, watch: Watch) -> str:
    if not watch.sent:
        return "the scheduler has changed, and the new one could not complete it"
    if watch.runs:
        return f"its command in {each.former} has not ended within {each.timeout:g} s"
    if watch.failure:
        return f"its command in {each.former} {watch.failure.rstrip('.')}"
    return f"its command in {each.former} has succeeded, but the lead has not changed as asked"


def _state(each: Switchover, role: Role) -> str:
    if role.leader is None:
        return f"It is not known who leads: {role.doubt}. Type `holdfast status`"
    if role.leader == each.former:
        return f"{each.former} still leads"
    if role.leader in each.candidates:
        return (
            f"{role.leader} leads, but {each.former} does not answer, and may still take writes."
            " Type `holdfast status`"
        )
    return f"{role.leader} leads instead of {' or '.join(each.candidates)}"
