"""Asks an external check before an instance is stopped: `disruption-check` of svc.yml.

Before anything of an instance is stopped on purpose its check is asked about exactly that, and
only a yes lets it happen. Nothing of this is stored: a new scheduler asks again.
"""

import heapq
from collections.abc import Callable, Iterable
from dataclasses import dataclass, field, replace
from enum import StrEnum
from string import Template

from holdfast.core.effects import AskDisruption
from holdfast.core.events import DisruptionAnswered
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.ownership import is_ours
from holdfast.core.instances.requirement import Reason
from holdfast.core.outbox import Outbox
from holdfast.core.records.addresses import values, values_of_one
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.netloc import url_host
from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.disruption_section import PEER, POD_INSTANCE
from holdfast.service.instance_names import type_of
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.task_env import Domains, env_name

VALID_SECONDS = 30.0
"""For so long after it was asked for a yes counts: what it was said of may change."""

AGAIN_SECONDS = 5.0
MOST_SECONDS = 60.0
"""After a no it is asked again: after the first of these, then twice that, up to the last."""

PATIENCE_SECONDS = 60.0
"""An answer that has not come after so long is not waited for any more."""

STOP_SECONDS, COMMAND_STOP_SECONDS = 4.0, 1.0
"""For so long the question about a pause waits for another instance to stop, if the check is a URL
or a command. Together with the check, that must fit into the ten seconds of the API."""

FORGET_SECONDS = 600.0
"""What nobody has wanted to do for so long is forgotten."""

WANTED_SECONDS = MOST_SECONDS + 30.0
"""Whoever still wants a stop that was refused has asked again by then."""

MANY = 100
"""Questions: what is known is looked through for old ones once there are more."""


class DisruptionAction(StrEnum):
    """What is to become of the instance whose tasks are stopped."""

    RESTART = "restart"
    PAUSE = "pause"
    REPLACE = "replace"
    DECOMMISSION = "decommission"
    MAINTENANCE = "maintenance"


@dataclass(frozen=True, slots=True)
class Disruption:
    """What is to be done, to which tasks of which instance, and why; an answer is for it all."""

    pod: str
    action: DisruptionAction
    tasks: tuple[str, ...]
    reason: Cause

    @property
    def pod_type(self) -> str:
        return type_of(self.pod)


@dataclass(frozen=True, slots=True)
class Refused:
    """A stop that is wanted for that `reason`, and that its check has refused `since` then."""

    action: DisruptionAction
    reason: Cause
    why: str
    since: float


@dataclass(slots=True)
class _Asked:
    """How it stands with one question: `open` while its answer has not come.

    `at` is when it was asked, `again` when it is to be asked again after so many `refusals`, of
    which the `first` came then.
    """

    at: float
    open: bool = False
    allowed: bool = False
    again: float = 0.0
    refusals: int = 0
    first: float = 0.0
    why: str = ""
    wanted: float = 0.0


@dataclass(slots=True)
class _Turn:
    """Of one pod type: who waits to be asked about, and whether an answer came in this step."""

    waiting: dict[str, None] = field(default_factory=dict)
    answered: bool = False


def _peer_ports(spec: PodSpec) -> set[str]:
    """Return the variables of a URL that name a port of such a peer."""
    ports = (port for task in spec.tasks for port in spec.resources(task).ports)
    return {f"{PEER}_PORT_{env_name(port.name)}" for port in ports}


class DisruptionChecks:
    """Asks, and remembers the answers for a short time."""

    def __init__(
        self, ledger: Ledger, out: Outbox, domains: Domains, new_id: Callable[[], str]
    ) -> None:
        self._ledger = ledger
        self._out = out
        self._domains = domains
        self._new_id = new_id
        self._known: dict[Disruption, _Asked] = {}
        self._open: dict[str, Disruption] = {}
        self._turns: dict[str, _Turn] = {}
        self._alarms: list[tuple[float, str]] = []
        self._look_at: list[str] = []

    def refusal(
        self,
        pod: Pod,
        action: DisruptionAction,
        tasks: Iterable[str],
        reason: Cause,
        now: float,
        in_turn: bool = True,
    ) -> Reason | None:
        """Return why these tasks must not be stopped now; None when they may, or nobody is to be
        asked.

        Whoever is told so does it at once, and calls `done`. A reason with a time is a no, one
        without means that the answer is awaited. Of each pod type one question is open at a time,
        except for those that do not wait for their turn.
        """
        wanted = Disruption(pod.name, action, tuple(tasks), reason)
        check = self._check(pod, wanted)
        if check is None or not wanted.tasks:
            return None
        known = self._known.get(wanted)
        if known is not None:
            if now - known.wanted > WANTED_SECONDS:
                known.first = now
            known.wanted = now
            if known.open and now - known.at > PATIENCE_SECONDS:
                self._refused(wanted, known, "no answer yet", now)
            if known.open:
                return Reason("its disruption check is running")
            if known.allowed and now - known.at <= VALID_SECONDS:
                return None
            if not known.allowed and now < known.again:
                return Reason(
                    f"its disruption check does not allow stopping it: {known.why}; the check"
                    " is repeated",
                    known.again,
                )
        if action is DisruptionAction.PAUSE and (waits := self._wait_for_stops(check, wanted, now)):
            return waits
        other = self._asking(wanted.pod_type, now)
        if in_turn and other is not None:
            self._turns.setdefault(wanted.pod_type, _Turn()).waiting[pod.name] = None
            return Reason(f"it waits for the disruption check of {other.pod}")
        return self._ask(check, wanted, now)

    def refused(self, now: float) -> dict[str, Refused]:
        """Return by instance the stops that are still wanted, and were last refused."""
        return {
            wanted.pod: Refused(wanted.action, wanted.reason, known.why, known.first)
            for wanted, known in self._known.items()
            if known.refusals and now - known.wanted <= WANTED_SECONDS
        }

    def done(self, name: str) -> None:
        """The instance is being stopped: what was said of its type before that is void."""
        pod_type = type_of(name)
        for known in [each for each in self._known if each.pod_type == pod_type]:
            state = self._known[known]
            if state.open or state.allowed or known.pod == name:
                self._drop(known)
                self._look_at.append(known.pod)

    def forget(self, name: str, action: DisruptionAction, code: CauseCode) -> str:
        """Let the next one of that kind be asked about at once; why the last one was refused."""
        why = ""
        wanted = (name, action, code)
        for known in [k for k in self._known if (k.pod, k.action, k.reason.code) == wanted]:
            why = self._known[known].why or why
            self._drop(known)
        return why

    def answered(self, event: DisruptionAnswered, now: float) -> None:
        """Take an answer; one to a question that is void changes nothing."""
        wanted = self._open.pop(event.id, None)
        known = self._known.get(wanted) if wanted is not None else None
        if wanted is None or known is None or not known.open:
            return
        self._turns.setdefault(wanted.pod_type, _Turn()).answered = True
        self._look_at.append(wanted.pod)
        if event.allowed:
            known.open, known.allowed, known.refusals, known.why = False, True, 0, ""
        else:
            self._refused(wanted, known, event.reason, now)

    def due(self, now: float) -> list[str]:
        """Return the instances to look at: they have an answer, ask again, or it is their turn."""
        names, self._look_at = self._look_at, []
        while self._alarms and self._alarms[0][0] <= now:
            names.append(heapq.heappop(self._alarms)[1])
        for pod_type, turn in list(self._turns.items()):
            if turn.answered:  # what it lets happen comes first
                turn.answered = False
            elif turn.waiting and self._asking(pod_type, now) is None:
                first = next(iter(turn.waiting))
                del turn.waiting[first]
                names.append(first)
            if not turn.waiting:
                del self._turns[pod_type]
        if len(self._known) > MANY:
            for old in [k for k, v in self._known.items() if now - v.wanted > FORGET_SECONDS]:
                self._drop(old)
        return names

    def _check(self, pod: Pod, wanted: Disruption) -> DisruptionCheck | None:
        """That of the type as it is asked for; if nobody asks for it now, as it was launched."""
        for spec in self._ledger.service.pods:
            if spec.type == pod.type:
                return self._answerable(spec, wanted)
        return self._ledger.spec_of(pod).disruption_check if pod.tasks else None

    def _answerable(self, spec: PodSpec, wanted: Disruption) -> DisruptionCheck | None:
        """Return the check of `spec`, or the peer's earlier one if it lacks the port to be asked.

        Only an update gives it that port, so the update could never begin.
        """
        check = spec.disruption_check
        if check is None or f"{PEER}_PORT_" not in check.url:
            return check
        peer = self._ledger.pods.get(self._peer(wanted))
        asked = _peer_ports(spec).intersection(Template(check.url).get_identifiers())
        if peer is not None and not is_ours(peer) and peer.reservation is not None:
            has = {f"{PEER}_PORT_{env_name(port.name)}" for port in peer.reservation.ports}
            return check if asked <= has else None  # its old scheduler has no check
        if peer is None or not peer.tasks:
            return check
        launched = self._ledger.spec_of(peer)
        return check if asked <= _peer_ports(launched) else launched.disruption_check

    def _wait_for_stops(
        self, check: DisruptionCheck, wanted: Disruption, now: float
    ) -> Reason | None:
        """Return why the check cannot judge yet: it would count on an instance that is stopping.

        Only a pause needs this, because `max-unavailable` does not limit it.
        """
        ledger = self._ledger
        going = [pod for pod in ledger.pods.values() if pod.stopping and not self._serves(pod)]
        going += (left.former for left in ledger.retired.values() if left.former.has_live_tasks)
        others = (pod.name for pod in going if pod.type == wanted.pod_type)
        name = next((name for name in others if name != wanted.pod), None)
        if name is None:
            return None
        known = self._known.setdefault(wanted, _Asked(now, wanted=now))
        if now - known.at < (COMMAND_STOP_SECONDS if check.command else STOP_SECONDS):
            return Reason(f"its disruption check waits until {name} has stopped")
        self._refused(wanted, known, f"{name} is still stopping", now)
        return Reason(f"its disruption check cannot run: {known.why}", known.again)

    def _asking(self, pod_type: str, now: float) -> Disruption | None:
        """Return what of the type is being asked about."""
        for wanted in self._open.values():
            if wanted.pod_type == pod_type and now - self._known[wanted].at <= PATIENCE_SECONDS:
                return wanted
        return None

    def _drop(self, wanted: Disruption) -> None:
        self._close(wanted)
        del self._known[wanted]

    def _close(self, wanted: Disruption) -> None:
        """The answer, should it still come, is not waited for."""
        self._open = {id_: other for id_, other in self._open.items() if other != wanted}

    def _ask(self, check: DisruptionCheck, wanted: Disruption, now: float) -> Reason:
        known = self._known.setdefault(wanted, _Asked(now))
        known.at = known.wanted = now
        known.allowed = False
        facts = values(self._service_of(wanted), self._ledger.pods, self._domains)
        facts[POD_INSTANCE] = wanted.pod
        facts |= values_of_one(facts, self._peer(wanted), PEER)
        template = Template(check.url)
        lacking = sorted(set(template.get_identifiers()) - facts.keys())
        if lacking:
            self._refused(wanted, known, f"{', '.join(lacking)} in its URL is not known yet", now)
            return Reason(f"its disruption check cannot run: {known.why}", known.again)
        known.open = True
        id_ = self._new_id()
        self._open[id_] = wanted
        heapq.heappush(self._alarms, (now + PATIENCE_SECONDS + 1.0, wanted.pod))
        service = self._ledger.service.name
        question = {
            "service": service,
            "pod": wanted.pod,
            "tasks": list(wanted.tasks),
            "action": str(wanted.action),
            "reason": wanted.reason.text,
        }
        facts |= {
            "DISRUPTION_ACTION": str(wanted.action),
            "DISRUPTION_REASON": wanted.reason.text,
            "DISRUPTION_TASKS": ",".join(wanted.tasks),
        }
        # An IPv6 address is in brackets in a URL.
        in_url = {n: url_host(v) if n.endswith("_IP") else v for n, v in facts.items()}
        asked = replace(check, url=template.substitute(in_url))
        self._out.send(AskDisruption(id_, service, asked, question, facts))
        return Reason("its disruption check is running")

    def _peer(self, wanted: Disruption) -> str:
        """Return another instance of the type that serves; the instance itself if none does."""
        others = (pod for pod in self._ledger.pods.values() if pod.type == wanted.pod_type)
        serving = (pod.name for pod in others if pod.servers and self._serves(pod))
        return next((name for name in serving if name != wanted.pod), wanted.pod)

    def _serves(self, pod: Pod) -> bool:
        if self._is_wanted(pod.type):
            return not is_down(self._ledger, pod)
        return any(task.available for task in pod.tasks)

    def _is_wanted(self, pod_type: str) -> bool:
        return any(spec.type == pod_type for spec in self._ledger.service.pods)

    def _service_of(self, wanted: Disruption) -> ServiceSpec:
        """Return the definition that names the addresses: for a removed type, its former one."""
        ledger = self._ledger
        if self._is_wanted(wanted.pod_type):
            return ledger.service
        return ledger.configs[ledger.pods[wanted.pod].launched_with]

    def _refused(self, wanted: Disruption, known: _Asked, why: str, now: float) -> None:
        if why != known.why:
            self._out.log(
                f"{wanted.pod}: its disruption check does not allow stopping"
                f" {', '.join(wanted.tasks)} ({wanted.reason}): {why}"
            )
        wait = min(MOST_SECONDS, AGAIN_SECONDS * 2.0 ** min(known.refusals, 10))
        self._close(wanted)
        known.open, known.allowed, known.why = False, False, why
        known.first = known.first if known.refusals else now
        known.again, known.refusals = now + wait, known.refusals + 1
        heapq.heappush(self._alarms, (known.again, wanted.pod))
