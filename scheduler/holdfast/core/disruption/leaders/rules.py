"""The rules for stopping the leader of a service, and the operator's command for a switchover.

The *leader* is the pod instance that accepts the service's writes. The scheduler regularly asks
each instance whether it leads; the summary of the answers for one endpoint is its *role*. In a
*switchover*, a shell command of svc.yml makes the leader hand the lead to another instance.

`gate.py`, which permits deliberate stops, applies three rules so that clients are interrupted as
little as possible:

1. The leader stops after the followers that stop for the same reason.
2. While the leader is unknown, a stop waits.
3. The leader tries a switchover before it stops.

No rule waits for ever. If the leader stays unknown, or a switchover fails, the instance stops like
any other. `max-unavailable` and the service's disruption check (a URL or shell command that must
approve each stop) still protect the data.

The possible successors of a leader are rated. A FIT instance is healthy and has confirmed that it
follows the leader. STOPS_LATER means the same for an instance that will soon stop itself.
NOT_YET_FOLLOWING is a healthy instance that has not confirmed that yet.
"""

from collections.abc import Collection, Container, Iterator, Mapping, Sequence
from itertools import islice
from typing import NamedTuple

from holdfast.core.disruption.leaders.successors import (
    Fitness,
    SuccessorRating,
    Successors,
    describe_objections,
    names_rated,
)
from holdfast.core.disruption.leaders.switchovers import Switchovers
from holdfast.core.errors import CommandOutcome, Conflict, NotFound
from holdfast.core.instances.requirement import WaitReason
from holdfast.core.launch.executor_release import describe_missing_features, release_of
from holdfast.core.operator_commands import SwitchOver
from holdfast.core.records.causes import Cause
from holdfast.core.records.leading import leadership_phrase
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.roles.role import EndpointRole
from holdfast.service.extra_model import EndpointSpec
from holdfast.service.instance_names import type_of
from holdfast_executor.contract.features import EXEC

ROLE_SECONDS = 30.0
"""How long planned stops wait while the leader is unknown."""

FOLLOWER_SECONDS = 15.0
"""How long a leader waits for a ready instance to confirm that it follows."""

RETRY_SECONDS = 600.0
"""A leading task is asked to hand over at most once in this time.

Otherwise the task would never stop if the shell command fails, or if the service gives the lead
back to that task.
"""

_MAX_NAMED = 3
"""A message names at most this many of the instances that stop before the leader."""

UNCHANGED = "Nothing was changed"
"""A sentence of each message that refuses the command."""


class _FollowerWait(NamedTuple):
    """The wait of a leader for ready instances that have not confirmed yet that they follow."""

    task_ids: set[str]
    """The ids of the running tasks of the leader and of those instances."""
    since: float
    """When the wait began, or when the last of these tasks was added."""


class LeaderRules:
    """The rules on the leaders of one service."""

    def __init__(self, ledger: Ledger, switchovers: Switchovers, successors: Successors) -> None:
        self._ledger = ledger
        """The records of the service in memory."""
        self.current_roles = switchovers.current_roles
        """The roles of the endpoints in this step of the core."""
        self.switchovers = switchovers
        """Runs the switchovers."""
        self.successors = successors
        """Rates the instances that could take the lead."""
        self._follower_waits: dict[str, _FollowerWait] = {}
        """The latest wait, by endpoint name."""

    def step(self, is_reconciled: bool, now: float) -> None:
        """Continue the running switchovers.

        Until Mesos has reported all tasks (`is_reconciled`), a candidate may have failed without
        the scheduler knowing. So no shell command is repeated before that.
        """
        if self._ledger.switchovers:
            self.switchovers.step(self._able_candidates if is_reconciled else None, now)

    def _able_candidates(self, role: EndpointRole, now: float) -> Sequence[str]:
        return names_rated(self.successors.rate(role, now), Fitness.FIT, Fitness.STOPS_LATER)

    # -- The rules. Each returns why the instance must not stop yet, or None. ----------------------

    def why_leader_stops_last(self, pod: Pod, due_to_stop: Collection[str]) -> str | None:
        """Make a leader wait for the followers among `due_to_stop`, which stop for the same reason.

        The order is given by *weights*: 2 for the leader, 1 for another instance that claims to
        lead, and 0 for a follower. An instance waits for all instances with a lower weight.
        """
        weights = self.current_roles.stop_weights
        own_weight = weights.get(pod.name, 0)
        if not own_weight:
            return None
        # `due_to_stop` may have thousands of names, so only the few with a weight are inspected.
        not_earlier = {
            name for name, weight in weights.items() if weight >= own_weight and name in due_to_stop
        }
        earlier_count = len(due_to_stop) - len(not_earlier)
        if not earlier_count:
            return None
        earlier = (name for name in due_to_stop if name not in not_earlier)
        names = ", ".join(islice(earlier, _MAX_NAMED))
        if earlier_count > _MAX_NAMED:
            names += f" and {earlier_count - _MAX_NAMED} more"
        return (
            f"it {leadership_phrase(self.current_roles.endpoint_by_leader[pod.name])}, so it stops"
            f" last, after {names}"
        )

    def wait_for_known_leader(
        self, pod: Pod, task_names: Container[str], now: float
    ) -> WaitReason | None:
        """Make the stop wait for a while if the leader is unknown: it may be this instance."""
        for endpoint, role in self._affected_endpoints(pod, task_names):
            # `role.doubt` says why the leader is unknown, and `role.since` since when it has been.
            deadline = role.since + ROLE_SECONDS
            if role.doubt and now < deadline:
                text = (
                    f"it waits to know who {leadership_phrase(endpoint.name)}: {role.doubt};"
                    " then it goes on"
                    " anyway"
                )
                return WaitReason(text, deadline)
        return None

    def hand_over_before_stop(
        self,
        pod: Pod,
        task_names: Container[str],
        cause: Cause,
        stopping: Collection[str],
        now: float,
    ) -> str | None:
        """Begin a switchover if the instance leads, and another instance can take the lead.

        `cause` is the reason of the stop. `stopping` are the instances that stop at the same time.

        The candidates are the FIT instances. If there are none, the leader first waits briefly for
        an instance to confirm that it follows. Then it takes the instances that will soon stop
        themselves. Without any candidate, it stops without a switchover.
        """
        for endpoint, role in self._affected_endpoints(pod, task_names):
            if role.leader != pod.name or not self._may_try_switchover(pod, endpoint, now):
                continue
            ratings = self.successors.rate(role, now, stopping)
            fit = names_rated(ratings, Fitness.FIT)
            unconfirmed = names_rated(ratings, Fitness.NOT_YET_FOLLOWING)
            may_become_fit = not fit and unconfirmed
            if may_become_fit and self._keep_waiting(endpoint, (pod.name, *unconfirmed), now):
                return (
                    f"it {leadership_phrase(endpoint.name)}, and waits until {unconfirmed[0]}"
                    " says that it"
                    " follows"
                )
            candidates = fit or names_rated(ratings, Fitness.STOPS_LATER)
            if candidates:
                self._follower_waits.pop(endpoint.name, None)
                switchover = self.switchovers.begin(endpoint, pod.name, candidates, cause.text, now)
                return f"a switchover is under way: {switchover.description}"
        return None

    def _affected_endpoints(
        self, pod: Pod, task_names: Container[str]
    ) -> Iterator[tuple[EndpointSpec, EndpointRole]]:
        """Yield each endpoint on which one of these tasks listens, together with its role."""
        for endpoint, role in self.current_roles.endpoints_of_type(pod.type):
            task = self.current_roles.task_of(pod.name, endpoint)
            if task is not None and task.name in task_names:
                yield endpoint, role

    def _may_try_switchover(self, pod: Pod, endpoint: EndpointSpec, now: float) -> bool:
        """Return whether the leader can run a switchover, and has not recently tried one."""
        if endpoint.switchover is None:
            return False
        if release_of(pod.executor).lacks([EXEC]):  # its executor is too old to run the command
            return False
        task_ids = {task.id for task in pod.tasks}
        for earlier in self._ledger.switchovers:
            if earlier.endpoint != endpoint.name or earlier.task not in task_ids:
                continue
            # Two kinds of switchover do not count as a try: one that an operator has asked for,
            # which has no stop reason, and one that was `missed`, because it timed out while
            # another scheduler took over.
            stop_reason = earlier.before
            was_try_before_stop = stop_reason and not earlier.missed
            if was_try_before_stop and abs(now - earlier.began) < RETRY_SECONDS + earlier.timeout:
                return False
        return True

    def _keep_waiting(self, endpoint: EndpointSpec, names: Sequence[str], now: float) -> bool:
        """Start or continue the wait for followers, and return whether that wait has time left.

        `names` are the leader and the instances that have not confirmed yet that they follow.
        """
        tasks = (self.current_roles.task_of(name, endpoint) for name in names)
        task_ids = {task.id for task in tasks if task is not None and task.running}
        wait = self._follower_waits.get(endpoint.name)
        if wait is None or now - wait.since >= RETRY_SECONDS:  # an old wait was for another stop
            wait = _FollowerWait(task_ids, now)
        elif not task_ids <= wait.task_ids:  # each new task gets the full time, but only once
            wait = _FollowerWait(wait.task_ids | task_ids, now)
        self._follower_waits[endpoint.name] = wait
        return now - wait.since < FOLLOWER_SECONDS

    # -- The operator's command -------------------------------------------------------------------

    def on_switchover_command(
        self, command: SwitchOver, is_reconciled: bool, update_continues: bool, now: float
    ) -> tuple[CommandOutcome, str]:
        """Begin the switchover that an operator wants, and return the outcome and the message.

        `is_reconciled` means that the states of all tasks are current. `update_continues` means
        that an unfinished update goes on by itself.

        The outcome is UNCHANGED if the same switchover is under way, or the named successor leads
        already. Raise NotFound for an unknown endpoint or successor. Raise Conflict if another
        switchover is under way, the leader is unknown or unusable, or no candidate is fit.
        """
        endpoint, role = self._find_endpoint(command.target)
        successor = command.to  # "" leaves the choice to the scheduler
        if successor and (
            self._ledger.position_if_wanted(successor) is None or type_of(successor) != role.pod
        ):
            raise NotFound(
                f"{successor} is no instance of {role.pod}, which has {endpoint.name}. {UNCHANGED}"
            )
        running = self.switchovers.running_for_type(role.pod)
        if running is not None:
            text = f"a switchover is under way: {running.description}"
            has_same_successor = not successor or running.candidates == (successor,)
            if running.endpoint == endpoint.name and has_same_successor:
                return CommandOutcome.UNCHANGED, text
            raise Conflict(f"{text}. {UNCHANGED}. Repeat the command when it has ended")
        if role.leader is None:
            raise Conflict(
                f"it is not known who {leadership_phrase(endpoint.name)}: {role.doubt}."
                f" {UNCHANGED}. A"
                " switchover needs a leader that answers: type `holdfast status`"
            )
        if successor == role.leader:
            text = f"{successor} {leadership_phrase(endpoint.name)} already; nothing was changed"
            return CommandOutcome.UNCHANGED, text
        self._require_usable_leader(role.leader, endpoint, is_reconciled)
        ratings = self.successors.rate(role, now)
        candidates = _choose_candidates(ratings, successor, update_continues)
        switchover = self.switchovers.begin(endpoint, role.leader, candidates, "", now)
        return CommandOutcome.DONE, switchover.description

    def running_switchover_id(self, endpoint_name: str) -> str:
        """Return the id of the endpoint's running switchover; "" if it has none."""
        running = self.switchovers.running_for_type(
            self.current_roles.by_endpoint[endpoint_name].pod
        )
        return running.id if running and running.endpoint == endpoint_name else ""

    def _find_endpoint(self, name: str) -> tuple[EndpointSpec, EndpointRole]:
        """Return the endpoint and its role. Raise if the endpoint allows no switchover."""
        endpoints = self._ledger.service.endpoints
        endpoint = next((spec for spec in endpoints if spec.name == name and spec.switchover), None)
        if endpoint is None:
            raise NotFound(f"there is no endpoint {name!r} with a `switchover`. {UNCHANGED}")
        if name not in self.current_roles.by_endpoint:
            raise Conflict(f"{endpoint.pod} has no second instance that could lead. {UNCHANGED}")
        return endpoint, self.current_roles.by_endpoint[name]

    def _require_usable_leader(
        self, leader: str, endpoint: EndpointSpec, is_reconciled: bool
    ) -> None:
        """Raise Conflict if the shell command of the switchover cannot run in the leader now."""
        if not is_reconciled:
            raise Conflict(
                f"Mesos has not reported the state of all instances yet. {UNCHANGED}. Repeat the"
                " command in a moment"
            )
        # The role is as of the last step, so the leader's task may have ended since.
        task = self.current_roles.task_of(leader, endpoint)
        if task is None or not task.live or self._ledger.pods[leader].stopping is not None:
            raise Conflict(
                f"the leader {leader} has ended or is being stopped, or its agent is unreachable."
                f" {UNCHANGED}. Type `holdfast status`"
            )
        pod = self._ledger.pods[leader]
        # EXEC is the executor's ability to run a shell command in a task. Old executors lack it.
        if missing_features := release_of(pod.executor).lacks([EXEC]):
            raise Conflict(
                f"{UNCHANGED}, because {describe_missing_features(pod, missing_features)}"
            )


def _choose_candidates(
    ratings: Mapping[str, SuccessorRating], successor: str, update_continues: bool
) -> list[str]:
    """Return the instances to which an operator's switchover may go. Raise Conflict if none.

    If the operator has named a `successor`, only that instance is considered. An instance that an
    update will restart is acceptable only while that update does not continue.
    """
    considered = {successor: ratings[successor]} if successor else ratings
    fit = names_rated(considered, Fitness.FIT)
    if fit:
        return fit
    outdated = [name for name, rating in considered.items() if rating.only_awaits_update]
    if outdated and not update_continues:
        return outdated
    remedy = "Repeat the command later"
    if outdated:
        remedy += ", or first pause the update: `holdfast update pause`"
    subject = "" if successor else "no instance can take the lead: "
    raise Conflict(f"{subject}{describe_objections(considered)}. {UNCHANGED}. {remedy}")
