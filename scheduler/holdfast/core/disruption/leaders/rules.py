"""The gate's rules on leaders, and an operator's order for a switchover.

No rule waits for a role for ever. If it stays unknown, or a switchover fails, the instance stops as
one without a role does: `max-unavailable` and the disruption check protect the data.
"""

from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from itertools import islice

from holdfast.core.disruption.leaders.successors import (
    Fitness,
    Successors,
    Verdict,
    having,
    objections,
)
from holdfast.core.disruption.leaders.switchovers import Switchovers
from holdfast.core.errors import Conflict, NotFound, Outcome
from holdfast.core.instances.requirement import Reason
from holdfast.core.launch.executor_release import lacks_in_words, release_of
from holdfast.core.orders import SwitchOver
from holdfast.core.records.causes import Cause
from holdfast.core.records.leading import leads
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.roles.role import Role
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of
from holdfast_executor.contract.features import EXEC

ROLE_SECONDS = 30.0
"""For so long planned stops wait while it is not known who leads."""

FOLLOWER_SECONDS = 15.0
"""For so long a leader waits until an instance that is ready says that it follows."""

AGAIN_SECONDS = 600.0
"""A task is asked to hand over once in this time. Otherwise it would never stop if the command
fails, or if the service gives the lead back to it."""

UNCHANGED = "Nothing was changed"


class LeaderRules:
    """Each rule returns why an instance must not stop yet, or None."""

    def __init__(self, ledger: Ledger, switchovers: Switchovers, successors: Successors) -> None:
        self._ledger = ledger
        self.known, self.switchovers, self.successors = switchovers.known, switchovers, successors
        self._waits: dict[str, tuple[set[str], float]] = {}
        """By endpoint, the tasks of a leader and of the followers it waits for, and since when."""

    def step(self, reconciled: bool, now: float) -> None:
        """Go on with the switchovers. Unless `reconciled`, a candidate may have failed unseen."""
        if self._ledger.switchovers:
            self.switchovers.step(self._fit if reconciled else None, now)

    def _fit(self, role: Role, now: float) -> Sequence[str]:
        return having(self.successors.judged(role, now), Fitness.FIT, Fitness.STOPS_LATER)

    # -- the rules ------------------------------------------------------------------------------

    def last(self, pod: Pod, ahead: Collection[str]) -> str | None:
        """A leader waits for the instances that are to stop for the same reason."""
        weights = self.known.weights
        own = weights.get(pod.name, 0)
        later = {name for name, weight in weights.items() if weight >= own and name in ahead}
        if not own or not (count := len(ahead) - len(later)):
            return None
        first = islice((name for name in ahead if name not in later), 3)
        names = ", ".join(first) + (f" and {count - 3} more" if count > 3 else "")
        return f"it {leads(self.known.leads[pod.name])}, so it stops last, after {names}"

    def role(self, pod: Pod, tasks: Container[str], now: float) -> Reason | None:
        """An instance that may lead waits until that is known."""
        for spec, role in self._concerned(pod, tasks):
            if role.doubt and now < role.since + ROLE_SECONDS:
                text = (
                    f"it waits to know who {leads(spec.name)}: {role.doubt}; then it goes on anyway"
                )
                return Reason(text, role.since + ROLE_SECONDS)
        return None

    def hand_over(
        self, pod: Pod, tasks: Container[str], why: Cause, going: Collection[str], now: float
    ) -> str | None:
        """A leader hands over first, if another instance can take the lead. This begins that."""
        for spec, role in self._concerned(pod, tasks):
            if role.leader != pod.name or not self._may_try(pod, spec, now):
                continue
            verdicts = self.successors.judged(role, now, going)
            fit, unheard = having(verdicts, Fitness.FIT), having(verdicts, Fitness.UNHEARD)
            if not fit and unheard and self._is_patient(spec, (pod.name, *unheard), now):
                return f"it {leads(spec.name)}, and waits until {unheard[0]} says that it follows"
            if names := fit or having(verdicts, Fitness.STOPS_LATER):
                self._waits.pop(spec.name, None)
                begun = self.switchovers.begin(spec, pod.name, names, why.text, now)
                return f"a switchover is under way: {begun.words}"
        return None

    def _concerned(self, pod: Pod, tasks: Container[str]) -> Iterator[tuple[EndpointSpec, Role]]:
        """Yield the endpoints whose port is that of one of these tasks."""
        for spec, role in self.known.of_type(pod.type):
            task = self.known.task_of(pod.name, spec)
            if task is not None and task.name in tasks:
                yield spec, role

    def _may_try(self, pod: Pod, spec: EndpointSpec, now: float) -> bool:
        if spec.switchover is None or release_of(pod.executor).lacks([EXEC]):
            return False
        tasks = {task.id for task in pod.tasks}
        return not any(
            each.before and not each.missed and abs(now - each.began) < AGAIN_SECONDS + each.timeout
            for each in self._ledger.switchovers
            if each.endpoint == spec.name and each.task in tasks
        )

    def _is_patient(self, spec: EndpointSpec, names: Sequence[str], now: float) -> bool:
        tasks = (self.known.task_of(name, spec) for name in names)
        ready = {task.id for task in tasks if task is not None and task.running}
        awaited, since = self._waits.get(spec.name, (ready, now))
        if now - since >= AGAIN_SECONDS:  # that was another stop
            awaited, since = ready, now
        elif not ready <= awaited:  # each task gets the whole time, but only once
            awaited, since = awaited | ready, now
        self._waits[spec.name] = awaited, since
        return now - since < FOLLOWER_SECONDS

    # -- the order of an operator -----------------------------------------------------------------

    def order(
        self, command: SwitchOver, reconciled: bool, updates: bool, now: float
    ) -> tuple[Outcome, str]:
        """Begin a switchover, and return the answer. `updates` says that an update goes on by
        itself. Raises CommandRefused."""
        spec, role = self._endpoint(command.target)
        to = command.to
        if to and (self._ledger.rank(to) is None or type_of(to) != role.pod):
            raise NotFound(f"{to} is no instance of {role.pod}, which has {spec.name}. {UNCHANGED}")
        if (running := self.switchovers.running(role.pod)) is not None:
            text = f"a switchover is under way: {running.words}"
            if running.endpoint == spec.name and (not to or running.candidates == (to,)):
                return Outcome.UNCHANGED, text
            raise Conflict(f"{text}. {UNCHANGED}. Repeat the command when it has ended")
        if role.leader is None:
            raise Conflict(
                f"it is not known who {leads(spec.name)}: {role.doubt}. {UNCHANGED}. A switchover"
                " needs a leader that answers: type `holdfast status`"
            )
        if to == role.leader:
            return Outcome.UNCHANGED, f"{to} {leads(spec.name)} already; nothing was changed"
        self._require_leader(role.leader, spec, reconciled)
        candidates = _chosen(self.successors.judged(role, now), to, updates)
        return Outcome.DONE, self.switchovers.begin(spec, role.leader, candidates, "", now).words

    def under_way(self, endpoint: str) -> str:
        """Return the id of the endpoint's running switchover; "" if it has none."""
        running = self.switchovers.running(self.known.roles[endpoint].pod)
        return running.id if running and running.endpoint == endpoint else ""

    def _endpoint(self, name: str) -> tuple[EndpointSpec, Role]:
        specs = self._ledger.service.endpoints
        spec = next((each for each in specs if each.name == name and each.switchover), None)
        if spec is None:
            raise NotFound(f"there is no endpoint {name!r} with a `switchover`. {UNCHANGED}")
        if name not in self.known.roles:
            raise Conflict(f"{spec.pod} has no second instance that could lead. {UNCHANGED}")
        return spec, self.known.roles[name]

    def _require_leader(self, name: str, spec: EndpointSpec, reconciled: bool) -> None:
        """Raise Conflict if the command cannot run in the leader."""
        if not reconciled:
            raise Conflict(
                f"Mesos has not reported the state of all instances yet. {UNCHANGED}. Repeat the"
                " command in a moment"
            )
        # The role is as of the last step, so its task may have ended since.
        task = self.known.task_of(name, spec)
        if task is None or not task.live or (pod := self._ledger.pods[name]).stopping is not None:
            raise Conflict(
                f"the leader {name} has ended or is being stopped, or its agent is unreachable."
                f" {UNCHANGED}. Type `holdfast status`"
            )
        if lacking := release_of(pod.executor).lacks([EXEC]):
            raise Conflict(f"{UNCHANGED}, because {lacks_in_words(pod, lacking)}")


def _chosen(verdicts: Mapping[str, Verdict], to: str, updates: bool) -> list[str]:
    """Return the instances that an operator's switchover may go to. Raises Conflict."""
    asked = {to: verdicts[to]} if to else verdicts
    fit = having(asked, Fitness.FIT)
    outdated = [name for name, each in asked.items() if each.update]
    if fit or (outdated and not updates):
        return fit or outdated
    remedy = "Repeat the command later"
    if outdated:
        remedy += ", or first pause the update: `holdfast update pause`"
    subject = "" if to else "no instance can take the lead: "
    raise Conflict(f"{subject}{objections(asked)}. {UNCHANGED}. {remedy}")
