"""Asks the service's own check before a pod instance is stopped: `disruption-check` in svc.yml.

The check is a URL or a shell command. It knows things that Mesos does not, for example whether all
replicas are in sync. Before tasks are stopped on purpose, `gate.py` asks the check about exactly
that stop, and only an approval lets the stop happen.

The core does no I/O. `request_approval` puts a request into the *outbox* (the effects of the core's
current step), and returns a reason to wait. The answer arrives later, as an event. The caller then
repeats `request_approval`, which returns the remembered answer. A refused request is repeated with
a growing delay.

A stop can change the answer for the other instances. So usually only one request per pod type is
open at a time, and a stop cancels all approvals for its type.

A check gets the addresses of all instances as variables. Its URL may also point at a *peer*,
another instance of the same pod type that serves, so that it does not ask the stopping instance.

Nothing here is stored: a new scheduler asks again. Times are seconds since the epoch.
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
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.outbox import Outbox
from holdfast.core.records.addresses import address_variables, variables_of_instance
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
"""How long after its request an approval counts. The state of the service may change meanwhile."""

FIRST_RETRY_SECONDS = 5.0
"""The delay after the first refusal. It doubles with each further refusal."""

MAX_RETRY_SECONDS = 60.0
"""The longest delay after a refusal."""

_MAX_DOUBLINGS = 10
"""Keeps the computed delay from overflowing after very many refusals."""

ANSWER_TIMEOUT_SECONDS = 60.0
"""A request without an answer after this time counts as refused."""

URL_PAUSE_WAIT_SECONDS = 4.0
"""How long the request about a pause waits for another instance to stop, if the check is a URL.

This wait and the check together must fit into the ten seconds in which the API replies.
"""

COMMAND_PAUSE_WAIT_SECONDS = 1.0
"""The same wait if the check is a shell command."""

STILL_WANTED_SECONDS = MAX_RETRY_SECONDS + 30.0
"""A caller that still wants a refused stop has asked again within this time."""

FORGET_SECONDS = 600.0
"""The state of a stop may be forgotten if no caller has wanted that stop for this long."""

CLEANUP_THRESHOLD = 100
"""Old states are searched and forgotten only while there are more states than this."""


class DisruptionAction(StrEnum):
    """The purpose of a stop, as the check receives it."""

    RESTART = "restart"
    """The instance starts again with its data."""
    PAUSE = "pause"
    """The tasks do no work until an operator resumes them."""
    REPLACE = "replace"
    """The instance starts again with new volumes."""
    DECOMMISSION = "decommission"
    """The instance is removed for good."""
    MAINTENANCE = "maintenance"
    """The instance stays down during the maintenance of its host."""


@dataclass(frozen=True, slots=True)
class Disruption:
    """An intended stop. An answer of the check is valid only for exactly these values."""

    pod: str
    """The name of the instance."""
    action: DisruptionAction
    """The purpose of the stop."""
    tasks: tuple[str, ...]
    """The names of the tasks that stop."""
    reason: Cause
    """Why the tasks stop."""

    @property
    def pod_type(self) -> str:
        return type_of(self.pod)


@dataclass(frozen=True, slots=True)
class RefusedStop:
    """A stop that is still wanted and that the check refuses, for display to operators."""

    action: DisruptionAction
    """The purpose of the stop."""
    reason: Cause
    """Why the stop is wanted."""
    why: str
    """Why the check has refused the stop."""
    since: float
    """When the series of refusals began."""


@dataclass(slots=True)
class _RequestState:
    """The state of the requests about one `Disruption`."""

    asked_at: float
    """When the last request was sent, or when a pause began to wait for its first request."""
    is_open: bool = False
    """Whether the answer to the last request is awaited."""
    is_approved: bool = False
    """Whether the last answer was an approval."""
    retry_at: float = 0.0
    """When the request is repeated after a refusal."""
    refusal_count: int = 0
    """The number of refusals in a row."""
    first_refused_at: float = 0.0
    """When the first of these refusals came."""
    why_refused: str = ""
    """The reason of the last refusal; "" after an approval."""
    last_wanted_at: float = 0.0
    """When a caller last wanted the stop."""


@dataclass(slots=True)
class _TypeQueue:
    """The instances of one pod type that wait until the open request of that type is answered."""

    waiting: dict[str, None] = field(default_factory=dict)
    """Their names, as an ordered set."""
    was_just_answered: bool = False
    """Whether an answer for this type has arrived since the last `take_due`."""


class DisruptionChecks:
    """The requests to the disruption checks of one service, and their recent answers."""

    def __init__(
        self, ledger: Ledger, outbox: Outbox, domains: Domains, new_id: Callable[[], str]
    ) -> None:
        self._ledger = ledger
        """The records of the service in memory."""
        self._outbox = outbox
        self._domains = domains
        """The DNS domains for the instances' addresses, which a check gets as variables."""
        self._new_id = new_id
        """Returns a new id for a request."""
        self._states: dict[Disruption, _RequestState] = {}
        """The state of each stop that was wanted recently."""
        self._open_requests: dict[str, Disruption] = {}
        """The stops whose answer is awaited, by the id of the request."""
        self._queues: dict[str, _TypeQueue] = {}
        """The waiting instances, by pod type."""
        self._alarms: list[tuple[float, str]] = []
        """A heap of (time, instance name), for the timeouts and the retries."""
        self._changed: list[str] = []
        """The instances whose request was answered or cancelled since the last `take_due`."""

    def request_approval(
        self,
        pod: Pod,
        action: DisruptionAction,
        tasks: Iterable[str],
        reason: Cause,
        now: float,
        in_turn: bool = True,
    ) -> WaitReason | None:
        """Return why these tasks must not stop now, and send a request to the check if one is due.

        Return None if the check has approved, or if there is no check or no task. The caller must
        then stop the tasks immediately, and call `on_stop`.

        A reason with an `until` time is a refusal. A reason without one means that the answer is
        awaited. The first case that applies decides:

        1. A request is open, or its approval or refusal still counts: return that state.
        2. The stop is a pause, and another instance of the type is still stopping: wait.
        3. `in_turn` is set, and another request of the pod type is open: wait in a queue.
        4. Otherwise send a request.
        """
        disruption = Disruption(pod.name, action, tuple(tasks), reason)
        check = self._check_for(pod, disruption)
        if check is None or not disruption.tasks:
            return None

        state = self._states.get(disruption)
        if state is not None:
            self._refresh(disruption, state, now)
            if state.is_open:
                return WaitReason("its disruption check is running")
            if state.is_approved and now - state.asked_at <= VALID_SECONDS:
                return None
            if not state.is_approved and now < state.retry_at:
                return WaitReason(
                    f"its disruption check does not allow stopping it: {state.why_refused}; the"
                    " check is repeated",
                    state.retry_at,
                )

        # There is no usable answer, so a new request is needed.
        if action is DisruptionAction.PAUSE:
            wait_reason = self._delay_pause_for_other_stop(check, disruption, now)
            if wait_reason is not None:
                return wait_reason
        other = self._open_request_of_type(disruption.pod_type, now)
        if in_turn and other is not None:
            self._queues.setdefault(disruption.pod_type, _TypeQueue()).waiting[pod.name] = None
            return WaitReason(f"it waits for the disruption check of {other.pod}")
        return self._send_request(check, disruption, now)

    def refused_stops(self, now: float) -> dict[str, RefusedStop]:
        """Return the stops that are still wanted and were last refused, by instance name."""
        refused_stops = {}
        for disruption, state in self._states.items():
            if state.refusal_count and now - state.last_wanted_at <= STILL_WANTED_SECONDS:
                refused_stops[disruption.pod] = RefusedStop(
                    disruption.action, disruption.reason, state.why_refused, state.first_refused_at
                )
        return refused_stops

    def on_stop(self, name: str) -> None:
        """Cancel the approvals and open requests of a pod type, because the instance `name` stops.

        The refusals for other instances stay, so that their retries keep their delay.
        """
        pod_type = type_of(name)
        for disruption, state in list(self._states.items()):
            if disruption.pod_type != pod_type:
                continue
            if state.is_open or state.is_approved or disruption.pod == name:
                self._drop(disruption)
                self._changed.append(disruption.pod)

    def forget_answers(self, name: str, action: DisruptionAction, code: CauseCode) -> str:
        """Forget the answers on this kind of stop, so that the next such stop asks immediately.

        Return the reason of the last refusal; "" if there was none.
        """
        why_refused = ""
        for disruption, state in list(self._states.items()):
            if (disruption.pod, disruption.action, disruption.reason.code) == (name, action, code):
                why_refused = state.why_refused or why_refused
                self._drop(disruption)
        return why_refused

    def on_answer(self, event: DisruptionAnswered, now: float) -> None:
        """Record an answer of a check. The answer to a cancelled request is ignored."""
        disruption = self._open_requests.pop(event.id, None)
        if disruption is None:
            return
        state = self._states.get(disruption)
        if state is None or not state.is_open:
            return
        self._queues.setdefault(disruption.pod_type, _TypeQueue()).was_just_answered = True
        self._changed.append(disruption.pod)
        if not event.allowed:
            self._record_refusal(disruption, state, event.reason, now)
            return
        state.is_open = False
        state.is_approved = True
        state.refusal_count = 0
        state.why_refused = ""

    def take_due(self, now: float) -> list[str]:
        """Return the instances whose stop should be tried again. Each is returned only once.

        For these an answer has come, a request was cancelled, a timer is due, or their turn to ask
        has come.
        """
        names = self._changed
        self._changed = []
        while self._alarms and self._alarms[0][0] <= now:
            _, name = heapq.heappop(self._alarms)
            names.append(name)
        names += self._advance_queues(now)
        self._forget_old_states(now)
        return names

    # -- The state of requests --------------------------------------------------------------------

    def _refresh(self, disruption: Disruption, state: _RequestState, now: float) -> None:
        """Record that the stop is wanted now, and end an open request that has timed out."""
        if now - state.last_wanted_at > STILL_WANTED_SECONDS:
            state.first_refused_at = now  # earlier refusals were about an abandoned stop
        state.last_wanted_at = now
        if state.is_open and now - state.asked_at > ANSWER_TIMEOUT_SECONDS:
            self._record_refusal(disruption, state, "no answer yet", now)

    def _record_refusal(
        self, disruption: Disruption, state: _RequestState, why: str, now: float
    ) -> None:
        """Close the request, schedule its retry, and log the reason if that reason is new."""
        if why != state.why_refused:
            self._outbox.log(
                f"{disruption.pod}: its disruption check does not allow stopping"
                f" {', '.join(disruption.tasks)} ({disruption.reason}): {why}"
            )
        doublings = min(state.refusal_count, _MAX_DOUBLINGS)
        delay = min(MAX_RETRY_SECONDS, FIRST_RETRY_SECONDS * 2.0**doublings)
        self._close_request(disruption)
        state.is_open = False
        state.is_approved = False
        state.why_refused = why
        if not state.refusal_count:
            state.first_refused_at = now
        state.refusal_count += 1
        state.retry_at = now + delay
        heapq.heappush(self._alarms, (state.retry_at, disruption.pod))

    def _advance_queues(self, now: float) -> list[str]:
        """Take the first waiting instance of each pod type that has no open request."""
        names = []
        for pod_type, queue in list(self._queues.items()):
            if queue.was_just_answered:
                # A stop that this answer approves must happen before the next request is sent.
                queue.was_just_answered = False
            elif queue.waiting and self._open_request_of_type(pod_type, now) is None:
                first = next(iter(queue.waiting))
                del queue.waiting[first]
                names.append(first)
            if not queue.waiting:
                del self._queues[pod_type]
        return names

    def _forget_old_states(self, now: float) -> None:
        if len(self._states) <= CLEANUP_THRESHOLD:
            return
        old_disruptions = [
            disruption
            for disruption, state in self._states.items()
            if now - state.last_wanted_at > FORGET_SECONDS
        ]
        for disruption in old_disruptions:
            self._drop(disruption)

    def _open_request_of_type(self, pod_type: str, now: float) -> Disruption | None:
        """Return a stop of this pod type whose request is open and has not timed out."""
        for disruption in self._open_requests.values():
            if disruption.pod_type != pod_type:
                continue
            if now - self._states[disruption].asked_at <= ANSWER_TIMEOUT_SECONDS:
                return disruption
        return None

    def _drop(self, disruption: Disruption) -> None:
        self._close_request(disruption)
        del self._states[disruption]

    def _close_request(self, disruption: Disruption) -> None:
        """Stop waiting for the answer. An answer that still comes is ignored."""
        self._open_requests = {
            request_id: other
            for request_id, other in self._open_requests.items()
            if other != disruption
        }

    # -- Making a request -------------------------------------------------------------------------

    def _check_for(self, pod: Pod, disruption: Disruption) -> DisruptionCheck | None:
        """Return the check of the current svc.yml; for a removed type, the check of its launch."""
        for spec in self._ledger.service.pods:
            if spec.type == pod.type:
                return self._check_that_peer_can_answer(spec, disruption)
        return self._ledger.spec_of(pod).disruption_check if pod.tasks else None

    def _check_that_peer_can_answer(
        self, spec: PodSpec, disruption: Disruption
    ) -> DisruptionCheck | None:
        """Return the check of `spec`, unless its URL names a port that the peer does not have yet.

        For example, an update adds the port `admin`, and a check whose URL names that port of the
        peer. No peer has the port before its own restart, so the new check could never approve the
        first restart. In that case, return the check with which the peer was launched, or None if
        it had none.
        """
        check = spec.disruption_check
        if check is None or f"{PEER}_PORT_" not in check.url:
            return check
        peer = self._ledger.pods.get(self._choose_peer(disruption))
        needed_ports = _peer_port_variables(spec).intersection(
            Template(check.url).get_identifiers()
        )
        if peer is not None and not is_ours(peer) and peer.reservation is not None:
            # dcos-commons or Marathon still runs the peer, so there is no earlier check.
            ports = {f"{PEER}_PORT_{env_name(port.name)}" for port in peer.reservation.ports}
            return check if needed_ports <= ports else None
        if peer is None or not peer.tasks:
            return check
        launched_spec = self._ledger.spec_of(peer)
        if needed_ports <= _peer_port_variables(launched_spec):
            return check
        return launched_spec.disruption_check

    def _delay_pause_for_other_stop(
        self, check: DisruptionCheck, disruption: Disruption, now: float
    ) -> WaitReason | None:
        """Return a reason to wait while another instance of the type is stopping; otherwise None.

        The check would still see that instance running, and would count on it. Only a pause needs
        this rule, because `max-unavailable` limits the other stops. If the wait takes too long,
        the pause counts as refused.
        """
        name = self._other_stopping_instance(disruption)
        if name is None:
            return None
        state = self._states.setdefault(disruption, _RequestState(now, last_wanted_at=now))
        max_wait = COMMAND_PAUSE_WAIT_SECONDS if check.command else URL_PAUSE_WAIT_SECONDS
        if now - state.asked_at < max_wait:
            return WaitReason(f"its disruption check waits until {name} has stopped")
        self._record_refusal(disruption, state, f"{name} is still stopping", now)
        return WaitReason(f"its disruption check cannot run: {state.why_refused}", state.retry_at)

    def _other_stopping_instance(self, disruption: Disruption) -> str | None:
        """Return another instance of the type whose tasks are being killed; None if none is."""
        ledger = self._ledger
        stopping = [pod for pod in ledger.pods.values() if pod.stopping and not self._serves(pod)]
        # A replaced instance has left its reservation, which is then *retired*. Its former tasks
        # may still be stopping, and are in the record of that reservation.
        for retired in ledger.retired.values():
            if retired.former_record.has_live_tasks:
                stopping.append(retired.former_record)
        for pod in stopping:
            if pod.type == disruption.pod_type and pod.name != disruption.pod:
                return pod.name
        return None

    def _send_request(
        self, check: DisruptionCheck, disruption: Disruption, now: float
    ) -> WaitReason:
        """Send the request, or record a refusal if its URL is incomplete. Return why to wait."""
        state = self._states.setdefault(disruption, _RequestState(now))
        state.asked_at = now
        state.last_wanted_at = now
        state.is_approved = False

        variables = self._address_variables(disruption)
        unknown = sorted(set(Template(check.url).get_identifiers()) - variables.keys())
        if unknown:
            why = f"{', '.join(unknown)} in its URL is not known yet"
            self._record_refusal(disruption, state, why, now)
            return WaitReason(
                f"its disruption check cannot run: {state.why_refused}", state.retry_at
            )

        state.is_open = True
        request_id = self._new_id()
        self._open_requests[request_id] = disruption
        just_after_timeout = now + ANSWER_TIMEOUT_SECONDS + 1.0
        heapq.heappush(self._alarms, (just_after_timeout, disruption.pod))
        service_name = self._ledger.service.name
        self._outbox.send(_build_request(request_id, service_name, check, disruption, variables))
        return WaitReason("its disruption check is running")

    def _address_variables(self, disruption: Disruption) -> dict[str, str]:
        """Return the variables with the addresses of all instances, and of the chosen peer."""
        variables = address_variables(
            self._definition_for(disruption), self._ledger.pods, self._domains
        )
        variables[POD_INSTANCE] = disruption.pod
        variables |= variables_of_instance(variables, self._choose_peer(disruption), PEER)
        return variables

    def _choose_peer(self, disruption: Disruption) -> str:
        """Return another instance of the type that serves; the instance itself if none does."""
        pod_type = disruption.pod_type
        for pod in self._ledger.pods.values():
            if pod.type != pod_type or not pod.servers:  # no servers: it has no launched task
                continue
            if self._serves(pod) and pod.name != disruption.pod:
                return pod.name
        return disruption.pod

    def _serves(self, pod: Pod) -> bool:
        if self._is_defined(pod.type):
            return not is_down(self._ledger, pod)
        return any(task.available for task in pod.tasks)

    def _is_defined(self, pod_type: str) -> bool:
        """Return whether the current svc.yml has the pod type."""
        return any(spec.type == pod_type for spec in self._ledger.service.pods)

    def _definition_for(self, disruption: Disruption) -> ServiceSpec:
        """Return the current definition; for a removed pod type, the definition of its launch."""
        ledger = self._ledger
        if self._is_defined(disruption.pod_type):
            return ledger.service
        return ledger.configs[ledger.pods[disruption.pod].launched_with]


def _peer_port_variables(spec: PodSpec) -> set[str]:
    """Return the variables with which a URL can name the ports of a peer that runs `spec`."""
    variables = set()
    for task in spec.tasks:
        for port in spec.resources(task).ports:
            variables.add(f"{PEER}_PORT_{env_name(port.name)}")
    return variables


def _build_request(
    request_id: str,
    service_name: str,
    check: DisruptionCheck,
    disruption: Disruption,
    address_variables: dict[str, str],
) -> AskDisruption:
    """Return the request, which describes the stop both as a JSON body and as variables."""
    body = {
        "service": service_name,
        "pod": disruption.pod,
        "tasks": list(disruption.tasks),
        "action": str(disruption.action),
        "reason": disruption.reason.text,
    }
    variables = address_variables | {
        "DISRUPTION_ACTION": str(disruption.action),
        "DISRUPTION_REASON": disruption.reason.text,
        "DISRUPTION_TASKS": ",".join(disruption.tasks),
    }
    # In a URL, an IPv6 address needs brackets.
    url_variables = {
        name: url_host(value) if name.endswith("_IP") else value
        for name, value in variables.items()
    }
    resolved_check = replace(check, url=Template(check.url).substitute(url_variables))
    return AskDisruption(request_id, service_name, resolved_check, body, variables)
