"""Runs switchovers, in which the leader of a service hands the lead to another pod instance.

The *leader* is the instance that accepts the service's writes. An endpoint in svc.yml may define a
`switchover`: a shell command that runs inside the leader's task, and gets the *candidates* for the
lead as variables. The scheduler regularly asks each instance whether it leads. The summary of those
answers is the *role* of the endpoint. `role.leader` is None unless exactly one instance leads.

The exit code of the shell command proves nothing. A switchover is done when a candidate says that
it leads, and the former leader has given up the lead. A switchover is stored in the *ledger* (the
records of the service) before its shell command is sent, so the next scheduler can continue it.
In that record, `former` is the instance that gives up the lead, and `task` is its leading task.

`rules.py` decides when to begin a switchover. Times are seconds since the epoch.
"""

from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace

from holdfast.core.disruption.leaders.current_roles import CurrentRoles
from holdfast.core.effects import RunSwitchover
from holdfast.core.events import SwitchoverEnded
from holdfast.core.outbox import Outbox
from holdfast.core.records.leading import (
    Switchover,
    SwitchoverState,
    leadership_phrase,
    with_switchover,
)
from holdfast.core.records.ledger import Ledger
from holdfast.core.roles.role import FRESH_SECONDS, EndpointRole
from holdfast.printable import printable
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of

SETTLE_SECONDS = FRESH_SECONDS + 1.0
"""This long after an event, all answers that a role still counts were given after that event."""

FIRST_ANSWERS_SECONDS = 30.0
"""How long a new scheduler waits to learn the leader, before it declares a switchover failed."""

MAX_OUTPUT_LENGTH = 300
"""The number of characters of the shell command's output that a message shows."""

FindCandidates = Callable[[EndpointRole, float], Sequence[str]]
"""Takes a role and the time, and returns the instances that can take the lead now."""


@dataclass(slots=True)
class SwitchoverProgress:
    """The part of a running switchover's state that only this scheduler process knows."""

    since: float
    """When this scheduler began the switchover, or first found it in the records."""
    sent: bool = False
    """Whether this scheduler has sent the shell command."""
    ended: float | None = None
    """When the shell command ended; None if it has not ended."""
    failure: str = ""
    """How the shell command failed; "" if it has not failed."""

    @property
    def is_command_running(self) -> bool:
        return self.sent and self.ended is None


class Switchovers:
    """The switchovers of one service, from their start to their result."""

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        current_roles: CurrentRoles,
        new_id: Callable[[], str],
        progress: dict[str, SwitchoverProgress],
    ) -> None:
        self._ledger = ledger
        self._outbox = outbox
        """Collects the requests to run a shell command, and the log lines."""
        self.current_roles = current_roles
        """The roles of the endpoints in this step of the core."""
        self._new_id = new_id
        """Returns a new id for a switchover."""
        self._progress = progress
        """The progress of each running switchover by its id. It outlasts an update of svc.yml."""

    def running_for_type(self, pod_type: str) -> Switchover | None:
        """Return the switchover that is under way among the instances of a pod type, if any."""
        for switchover in self._ledger.switchovers:
            if switchover.is_running and type_of(switchover.former) == pod_type:
                return switchover
        return None

    def begin(
        self,
        endpoint: EndpointSpec,
        leader: str,
        candidates: Sequence[str],
        stop_reason: str,
        now: float,
    ) -> Switchover:
        """Store a new switchover, send its shell command, and return its record.

        `stop_reason` is why the leader is about to stop; "" if an operator wants the switchover.
        """
        task = self.current_roles.task_of(leader, endpoint)
        assert endpoint.switchover is not None
        assert task is not None
        switchover = Switchover(
            id=self._new_id(),
            endpoint=endpoint.name,
            former=leader,
            task=task.id,
            candidates=tuple(candidates),
            before=stop_reason,
            began=now,
            timeout=endpoint.switchover.timeout,
        )
        self._store(switchover)
        occasion = f" before it stops: {stop_reason}" if stop_reason else ""
        self._outbox.log(switchover.description + occasion)
        self._progress[switchover.id] = SwitchoverProgress(now)
        self._send_command(switchover, endpoint, candidates, now)
        return switchover

    def on_command_ended(self, event: SwitchoverEnded, now: float) -> None:
        """Record when and how the shell command of a running switchover has ended."""
        progress = self._progress.get(event.id)
        if progress is None:
            return
        output = (
            f": {printable(event.last_output_line, MAX_OUTPUT_LENGTH)}"
            if event.last_output_line
            else ""
        )
        progress.ended = now
        progress.failure = event.failure + output if event.failure else ""

    def step(self, find_candidates: FindCandidates | None, now: float) -> None:
        """End the switchovers whose result is known, and continue those of a former scheduler.

        Without `find_candidates`, no shell command is sent.
        """
        endpoints = {endpoint.name: endpoint for endpoint in self._ledger.service.endpoints}
        running = [switchover for switchover in self._ledger.switchovers if switchover.is_running]
        for switchover in running:
            progress = self._progress.setdefault(switchover.id, SwitchoverProgress(now))
            role = self.current_roles.by_endpoint.get(switchover.endpoint)
            if role is None or role.pod != type_of(switchover.former):
                why = "an update has changed the endpoint or its pod, so its result is not known"
                text = f"the switchover of {switchover.endpoint} was given up: {why}"
                self._end(switchover, None, text, now)
                continue
            has_ended = self._end_if_decided(switchover, progress, role, now)
            if not has_ended and not progress.sent and find_candidates is not None:
                endpoint = endpoints[switchover.endpoint]
                self._repeat_command(switchover, endpoint, role, find_candidates, now)

        uses_switchovers = any(endpoint.switchover for endpoint in endpoints.values())
        if not uses_switchovers and not self._progress:
            # Releases of Holdfast without switchovers refuse to open records that have any. svc.yml
            # no longer uses the feature, so remove the history, which allows a downgrade again.
            self._ledger.put_switchovers(())

    def _end_if_decided(
        self, switchover: Switchover, progress: SwitchoverProgress, role: EndpointRole, now: float
    ) -> bool:
        """End the switchover if its result is known, and return whether it has ended.

        1. While the shell command runs and has time left, there is no result.
        2. It is done if a candidate leads, and the former leader has given up the lead.
        3. Otherwise it has failed, or goes on, as `_has_failed` decides.
        """
        # abs(): the clock of the scheduler that began the switchover may have been ahead.
        has_timed_out = abs(now - switchover.began) >= switchover.timeout
        if progress.is_command_running and not has_timed_out:
            return False
        if role.leader in switchover.candidates and self._has_former_given_up(switchover, role):
            text = (
                f"{role.leader} {leadership_phrase(switchover.endpoint)} now, instead of"
                f" {switchover.former}"
            )
            self._end(switchover, role.leader, text, now, SwitchoverState.DONE)
            return True
        if not _has_failed(switchover, progress, role, has_timed_out, now):
            return False
        why = _why_failed(switchover, progress)
        text = f"the switchover of {switchover.endpoint} has failed: {why}"
        # If this scheduler has taken over and never sent the command, the switchover is `missed`.
        # That does not count as the leader's one try before a stop, so it may be asked again soon.
        switchover = replace(switchover, missed=not progress.sent)
        self._end(switchover, role.leader, f"{text}. {_describe_leader(switchover, role)}", now)
        return True

    def _has_former_given_up(self, switchover: Switchover, role: EndpointRole) -> bool:
        """Return whether the former leader says that it does not lead, or its task has ended.

        Silence is not enough: a silent instance may still accept writes.
        """
        if switchover.former in role.non_leaders:
            return True
        pod = self._ledger.pods.get(switchover.former)
        if pod is None:
            return False
        return any(task.id == switchover.task and task.dead for task in pod.tasks)

    def _repeat_command(
        self,
        switchover: Switchover,
        endpoint: EndpointSpec,
        role: EndpointRole,
        find_candidates: FindCandidates,
        now: float,
    ) -> None:
        """Send the shell command of a switchover that this scheduler has found in the records.

        The first run of the command has ended together with the former scheduler. It is repeated
        only if the same task still leads, and one of the original candidates can still take over.
        """
        task = self.current_roles.task_of(switchover.former, endpoint)
        is_same_task = task is not None and task.id == switchover.task
        if role.leader != switchover.former or not is_same_task:
            return
        if now - self._progress[switchover.id].since < SETTLE_SECONDS:
            return  # the answers may not show the effect of the first command yet
        candidates = [name for name in find_candidates(role, now) if name in switchover.candidates]
        if candidates and endpoint.switchover is not None:
            self._outbox.log(
                f"{switchover.description}: the command runs again, after a change of the scheduler"
            )
            self._send_command(switchover, endpoint, candidates, now)

    def _send_command(
        self, switchover: Switchover, endpoint: EndpointSpec, candidates: Sequence[str], now: float
    ) -> None:
        ledger = self._ledger
        leader_pod = ledger.pods[switchover.former]
        assert endpoint.switchover is not None
        assert leader_pod.reservation is not None
        assert leader_pod.executor_id is not None
        addresses = {name: ledger.address_of(ledger.pods[name]) or "" for name in candidates}
        remaining_seconds = switchover.timeout - abs(now - switchover.began)
        variables = {
            "SWITCHOVER_TO": candidates[0],
            "SWITCHOVER_TO_IP": addresses[candidates[0]],
            "SWITCHOVER_CANDIDATES": ",".join(f"{name}={ip}" for name, ip in addresses.items()),
            "SWITCHOVER_SECONDS": str(int(remaining_seconds)),
        }
        self._progress[switchover.id].sent = True
        request = RunSwitchover(
            switchover.id,
            ledger.service.name,
            leader_pod.reservation.agent_id,
            leader_pod.executor_id,
            switchover.task,
            endpoint.switchover,
            variables,
            remaining_seconds,
        )
        self._outbox.send(request)

    def _end(
        self,
        switchover: Switchover,
        leader: str | None,
        text: str,
        now: float,
        state: SwitchoverState = SwitchoverState.FAILED,
    ) -> None:
        """Store and log the result. `leader` is the instance that leads now; None if unknown."""
        del self._progress[switchover.id]
        self._store(replace(switchover, state=state, ended=now, leader=leader, text=text))
        self._outbox.log(text, warning=state is SwitchoverState.FAILED)

    def _store(self, switchover: Switchover) -> None:
        self._ledger.put_switchovers(with_switchover(self._ledger.switchovers, switchover))


def _has_failed(
    switchover: Switchover,
    progress: SwitchoverProgress,
    role: EndpointRole,
    has_timed_out: bool,
    now: float,
) -> bool:
    """Return whether a switchover that has not succeeded should no longer be waited for."""
    if role.leader not in (None, switchover.former, *switchover.candidates):
        return True  # an instance that is no candidate has taken the lead
    has_settled = progress.ended is not None and now - progress.ended >= SETTLE_SECONDS
    if progress.failure and has_settled and role.leader == switchover.former:
        return True  # the shell command has failed, and has changed nothing
    if not has_timed_out:
        return False
    if progress.sent or role.leader is not None:
        return True
    # This scheduler has just taken over, and does not know the leader yet. It first waits for the
    # instances' answers, because the switchover may have succeeded.
    return now - progress.since >= FIRST_ANSWERS_SECONDS


def _why_failed(switchover: Switchover, progress: SwitchoverProgress) -> str:
    former = switchover.former
    if not progress.sent:
        return "the scheduler has changed, and the new one could not complete it"
    if progress.is_command_running:
        return f"its command in {former} has not ended within {switchover.timeout:g} s"
    if progress.failure:
        return f"its command in {former} {progress.failure.rstrip('.')}"
    return f"its command in {former} has succeeded, but the lead has not changed as asked"


def _describe_leader(switchover: Switchover, role: EndpointRole) -> str:
    """Return a sentence on which instance leads after a failed switchover."""
    if role.leader is None:
        return f"It is not known who leads: {role.doubt}. Type `holdfast status`"
    if role.leader == switchover.former:
        return f"{switchover.former} still leads"
    if role.leader in switchover.candidates:
        return (
            f"{role.leader} leads, but {switchover.former} does not answer, and may still take"
            " writes. Type `holdfast status`"
        )
    return f"{role.leader} leads instead of {' or '.join(switchover.candidates)}"
