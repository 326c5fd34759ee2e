"""Hands the instances of an adoption, one at a time, to the scheduler that must have them.

In an adoption, Holdfast takes over the instances of an *old scheduler* (dcos-commons or Marathon)
in place, and can give them back. The operator's commands only mark each instance as `wanted` by
Holdfast or not. This module does the *handover*, in which an instance passes three stages:

    OLD  <->  BETWEEN (its tasks stop, and its reservations get the other labels)  <->  ADOPTED

The core does no input or output. So the runner keeps requesting *surveys*, one at a time: the
present state of the old service and its agents. A request can carry an action, such as a kill or
a change of labels, which is done before the survey. Only surveys decide what happens next. The
result of an action never does, because an action that seemed to fail may have had its effect.

In a survey, a string in place of a result is the error of a request that failed.
"""

from collections.abc import Callable, Iterable, Sequence
from dataclasses import replace
from math import inf
from typing import NamedTuple

from holdfast.core.adoption.commands import forget_instances, instances_in_adoption
from holdfast.core.adoption.compare import why_old_scheduler_would_destroy
from holdfast.core.adoption.labels import (
    Holding,
    calls_to_adopt,
    calls_to_give_back,
    calls_to_release,
    has_resources_among,
    holding_of,
    volume_ids_of,
)
from holdfast.core.adoption.old_tasks import with_observed_tasks
from holdfast.core.adoption.twins import find_twins
from holdfast.core.disruption.gate import Gate
from holdfast.core.disruption.stop_rules import IMMEDIATE_BUDGET, StopAction, StopRequest
from holdfast.core.effects import AskOldScheduler, OldSchedulerAction
from holdfast.core.events import OldSchedulerSurveyed
from holdfast.core.instances.availability import is_down, is_recently_restarted
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.headroom import Headroom
from holdfast.core.outbox import Outbox
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.plans.actions import StopTasks
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.first_time_work import for_start_on_data
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import AdoptionStage, InstanceAdoption, Pod
from holdfast.core.records.survey import OldAgent, OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.core.volumes.duplicate import Host, is_same_host
from holdfast.mesos.messages import Offer

SURVEY_SECONDS = 3.0
"""How often all instances are surveyed, and how soon the same action may be repeated."""

FRESH_SECONDS = 10.0
"""A handover begins only if the last survey of all instances is at most this old."""

STALE_SECONDS = 20.0
"""An older survey proves nothing: no action, and no stop of any instance, may rest on it."""

HURRY_SECONDS = 15.0
"""For this long after its handover began, an instance is surveyed without a pause."""

# The reasons that are stored when an instance stops.
ADOPTED = Cause(CauseCode.OTHER, "Holdfast adopts it")
GIVEN_BACK = Cause(CauseCode.OTHER, "it goes back to its old scheduler")

NO_SURVEY_YET = "the old scheduler has not answered yet"
NO_ACTION = OldSchedulerAction()


class _SurveyRequest(NamedTuple):
    """A request for a survey that the runner has sent."""

    id: str
    sent_at: float
    covers_all: bool
    """False if it asks only for the agents of the instances whose handover has just begun."""


class AdoptionRunner:
    """The state machine of one service's adoption. The core calls `step` in each of its steps.

    All progress is in the ledger, which holds the service's stored records. The attributes here
    only cache the last surveys, so a restarted scheduler continues where this one stopped.
    """

    def __init__(
        self,
        ledger: Ledger,
        outbox: Outbox,
        gate: Gate,
        stopper: TaskStopper,
        headroom: Headroom,
        new_id: Callable[[], str],
        request_all_offers: Callable[[float], None],
    ) -> None:
        self._ledger = ledger
        self._outbox = outbox
        self._gate = gate
        """Decides whether an instance may stop, for example within `max-unavailable`."""
        self._stopper = stopper
        self._headroom = headroom
        """Checks for the gate that an agent has the resources for an instance's next start."""
        self._new_id = new_id
        self._request_all_offers = request_all_offers

        self.old_service: OldService | str = NO_SURVEY_YET
        """The old service in the last survey, or the error of that request."""
        self.twins: Sequence[Twin] = ()
        """The second copies of adopted instances that the old scheduler has started."""
        self._holdings: dict[str, Holding | str] = {}
        """By instance name: the resources that its agent has, or why they are unknown."""

        self._open_request: _SurveyRequest | None = None
        self._response: tuple[_SurveyRequest, OldSchedulerSurveyed] | None = None
        """A survey that has arrived, and that the next step processes."""
        self._full_survey_requested_at = -inf
        """When the last survey of all instances was requested."""
        self._full_survey_at = -inf
        """The same for the last such survey that has arrived."""
        self._last_action = NO_ACTION
        self._last_action_at = -inf

        self._next_instance = ""
        """The instance that waits for the gate's permission to stop."""
        self._wait_reason = ""
        self._action_error = ""
        """Why the last action failed, for as long as that action is still needed."""
        self._action_fails_since = inf
        self._action_error_lasts = False

    @property
    def wait_description(self) -> str:
        """What the adoption waits for, or "".

        An action's error is shown only once it lasts. A first failure is normal, because an
        executor holds its resources for a moment after its tasks have ended.
        """
        error = self._action_error if self._action_error_lasts else ""
        return "; ".join(text for text in (self._wait_reason, error) if text)

    @property
    def missing_volume_messages(self) -> dict[str, str]:
        """For each instance whose agent lacks one of its volumes, a message with the remedy."""
        return {
            name: _describe_missing_volume(name, holding)
            for name, holding in self._holdings.items()
            if isinstance(holding, Holding) and holding.missing_volumes
        }

    @property
    def unanswered_names(self) -> frozenset[str]:
        """The instances whose agent gave no usable response in its last survey."""
        return frozenset(name for name, held in self._holdings.items() if isinstance(held, str))

    def may_have_volumes(self, name: str) -> bool:
        """Return False if the instance's agent gave no usable response, or lacks a volume."""
        holding = self._holdings.get(name)
        return holding is None or (isinstance(holding, Holding) and not holding.missing_volumes)

    def on_survey(self, event: OldSchedulerSurveyed) -> None:
        """Keep a survey for the next step, if it answers the open request."""
        if self._open_request is not None and self._open_request.id == event.id:
            self._response = (self._open_request, event)
            self._open_request = None

    def step(self, offers: Iterable[Offer], now: float) -> None:
        """Process the last survey, begin the next handover if it is due, and request a survey."""
        ledger = self._ledger
        action = NO_ACTION
        response, self._response = self._response, None
        if response is not None and ledger.adoption is not None and ledger.adoption.source:
            request, event = response
            action = self._process_survey(ledger.adoption, request, event, now)

        # Only surveys show whether the old scheduler's instances serve. Without a recent one, the
        # gate must not let any instance stop.
        record = ledger.adoption
        has_old_instances = record is not None and any(
            pod.is_run_by_old_scheduler for pod in ledger.pods.values()
        )
        is_stale = abs(now - self._full_survey_at) > STALE_SECONDS
        self._gate.freshness.awaits_adoption_survey = has_old_instances and is_stale

        if record is None or not record.source:
            self._reset()
            return
        self._update_agent_ids([(offer.agent_id, offer) for offer in offers])
        if not record.finishing and not self._in_handover():
            self._wait_reason = self._begin_next_handover(record, now) or ""
        if self._open_request is None:
            self._request_survey(record, action, now)

    def _reset(self) -> None:
        """Forget what was surveyed, because no adoption is under way."""
        self._set_next_instance("")
        self._holdings.clear()
        self.twins = ()
        self.old_service = NO_SURVEY_YET
        self._full_survey_at = -inf
        self._action_error = ""
        self._wait_reason = ""

    def _in_handover(self) -> list[tuple[Pod, InstanceAdoption]]:
        """Return the instances that neither scheduler may start at present."""
        instances = instances_in_adoption(self._ledger)
        return [
            (pod, adoption)
            for pod, adoption in instances
            if adoption.stage is AdoptionStage.BETWEEN
        ]

    def _update_agent_ids(self, agents: Sequence[tuple[str, Offer | OldAgent]]) -> None:
        """Record the new agent id of each unadopted instance whose machine has registered again.

        `agents` has agent ids, each with an offer or a survey of that agent.
        """
        for pod, _ in instances_in_adoption(self._ledger):
            reservation = pod.reservation
            agent_is_silent = isinstance(self._holdings.get(pod.name), str)
            if not (pod.is_unadopted and reservation and agent_is_silent):
                continue
            for agent_id, agent in agents:
                if (
                    is_same_host(reservation, Host(agent_id, agent.hostname, agent.ip))
                    and agent_id != reservation.agent_id
                    and has_resources_among(pod, agent.resources)
                ):
                    with_new_id = replace(reservation, agent_id=agent_id)
                    self._ledger.put_pod(replace(pod, reservation=with_new_id))

    def _request_survey(self, record: Adoption, action: OldSchedulerAction, now: float) -> None:
        """Request a survey with the action, unless it is too early for another one."""
        urgent = [
            pod
            for pod, adoption in self._in_handover()
            if abs(now - adoption.since) < HURRY_SECONDS
        ]
        # The same action is not repeated at once. An urgent relabelling is, because it fails until
        # the old executor has exited, and the instance is down meanwhile.
        is_repetition = (
            action == self._last_action and abs(now - self._last_action_at) < SURVEY_SECONDS
        )
        if is_repetition and not (urgent and action.calls):
            action = NO_ACTION

        is_full_survey_due = abs(now - self._full_survey_requested_at) >= SURVEY_SECONDS
        covers_all = is_full_survey_due or (action != NO_ACTION and not urgent)
        if not covers_all and not urgent:
            return
        if action != NO_ACTION:
            self._last_action, self._last_action_at = action, now
            # Force a write to ZooKeeper. It fails, before the action, if another scheduler leads.
            self._ledger.force_write()
        request = self._open_request = _SurveyRequest(self._new_id(), now, covers_all)
        if covers_all:
            self._full_survey_requested_at = now
        agent_ids = self._all_agent_ids() if covers_all else _agent_ids_of(urgent)
        unique_ids = tuple(dict.fromkeys(agent_ids))
        service = self._ledger.service.name
        self._outbox.send(AskOldScheduler(request.id, service, record.source, unique_ids, action))

    def _all_agent_ids(self) -> list[str]:
        """Return the agents of Holdfast's instances, of the old scheduler's, and of the twins."""
        agent_ids = _agent_ids_of(pod for pod, _ in instances_in_adoption(self._ledger))
        if isinstance(self.old_service, OldService):
            agent_ids += [instance.agent_id for instance in self.old_service.instances.values()]
        return agent_ids + [twin.old.agent_id for twin in self.twins]

    # -- processing a survey ----------------------------------------------------------------------

    def _process_survey(
        self, record: Adoption, request: _SurveyRequest, event: OldSchedulerSurveyed, now: float
    ) -> OldSchedulerAction:
        """Update the records from a survey, and return the next action."""
        survey = event.survey
        self.old_service = survey.old
        self._update_agent_ids(
            [(id_, agent) for id_, agent in survey.agents.items() if not isinstance(agent, str)]
        )
        if request.covers_all:
            self._full_survey_at = request.sent_at
            self._update_twins(survey, now)

        may_finish = record.finishing and request.covers_all and not self.twins
        action = NO_ACTION
        for pod, adoption in instances_in_adoption(self._ledger):
            holding = self._update_holding(pod, survey)
            if holding is None:
                continue
            pod, adoption = self._update_instance(pod, adoption, holding, now)
            if isinstance(holding, str):
                self._wait_reason = f"{pod.name}: {holding}"
                self._request_all_offers(now)  # an offer may show the agent under a new id
            elif action != NO_ACTION:
                continue  # each request carries the action of one instance
            elif adoption.stage is AdoptionStage.BETWEEN:
                action = self._continue_handover(record, pod, adoption, holding, survey, now)
            elif may_finish and adoption.stage is AdoptionStage.ADOPTED:
                action = self._finish_instance(pod, holding)

        action = self._add_fence_or_scale(record, action)
        self._update_action_error(event.failure, action, now)
        self._end_if_done(record, now)
        is_stale = abs(now - request.sent_at) > STALE_SECONDS
        return NO_ACTION if is_stale else action

    def _update_twins(self, survey: Survey, now: float) -> None:
        """Find the twins in a survey of all instances, and log the new ones."""
        ledger, previous = self._ledger, self.twins
        self.twins = find_twins(ledger.service, ledger.pods, survey, now, previous)
        logged = {twin.old.name for twin in previous}
        for twin in self.twins:
            if twin.old.name not in logged:
                self._outbox.log(twin.description, warning=True)

    def _update_holding(self, pod: Pod, survey: Survey) -> Holding | str | None:
        """Cache and return what the instance's agent has. Return None if it was not surveyed."""
        assert pod.reservation is not None
        agent = survey.agents.get(pod.reservation.agent_id)
        if agent is None:
            return None
        holding: Holding | str | None
        if isinstance(agent, str):  # in the error, name the agent by its host
            holding = agent.replace(pod.reservation.agent_id, pod.reservation.hostname)
        else:
            holding = holding_of(pod, agent)
        holding = holding or "its agent has not confirmed the labels of the master yet"
        self._holdings[pod.name] = holding
        return holding

    def _update_instance(
        self, pod: Pod, adoption: InstanceAdoption, holding: Holding | str, now: float
    ) -> tuple[Pod, InstanceAdoption]:
        """Record the state of the instance's old tasks, and return its updated records.

        A delayed call can change labels after a handover has ended. If the labels contradict the
        instance's stage, the instance returns to the stage BETWEEN.
        """
        updated = (
            with_observed_tasks(self._ledger, pod, holding, self.old_service, now)
            if pod.is_run_by_old_scheduler
            else adoption
        )
        if isinstance(holding, Holding) and _labels_contradict(adoption.stage, holding):
            updated = replace(adoption, stage=AdoptionStage.BETWEEN, tasks=(), since=now)
        if updated != adoption:
            pod = replace(pod, adoption=updated)
            self._ledger.put_pod(pod)
        return pod, updated

    def _update_action_error(self, error: str, next_action: OldSchedulerAction, now: float) -> None:
        """Keep the error of the last action until another action takes that one's place."""
        if error or next_action != self._last_action:
            self._action_error = error
        self._action_fails_since = min(self._action_fails_since, now) if self._action_error else inf
        self._action_error_lasts = now - self._action_fails_since >= SURVEY_SECONDS

    # -- the handover of one instance; each method returns the next action ------------------------

    def _continue_handover(
        self,
        record: Adoption,
        pod: Pod,
        adoption: InstanceAdoption,
        holding: Holding,
        survey: Survey,
        now: float,
    ) -> OldSchedulerAction:
        """Take the next step for an instance in the stage BETWEEN.

        If it is not safe to give the instance back, Holdfast adopts it again, so that it can run.
        """
        if holding.missing_volumes:
            self._wait_reason = f"{pod.name}: {_describe_missing_volume(pod.name, holding)}"
            return NO_ACTION
        if not adoption.wanted and self._may_continue_giving_back(pod, adoption, holding):
            principal = self._ledger.service.principal if survey.logs_in else None
            return self._give_back(record, pod, adoption, holding, principal, now)
        return self._adopt(pod, adoption, holding, now)

    def _adopt(
        self, pod: Pod, adoption: InstanceAdoption, holding: Holding, now: float
    ) -> OldSchedulerAction:
        """Kill the old tasks, then relabel the reservations, then let Holdfast start the tasks."""
        ledger, name = self._ledger, pod.name
        if holding.old_tasks:
            self._wait_reason = f"{name}: its old tasks are being stopped"
            if abs(now - adoption.since) < ledger.shutdown_delay(pod.type):
                return NO_ACTION  # clients get this time to leave the instance
            return OldSchedulerAction(kill=tuple(task.id for task in holding.old_tasks))

        self._wait_reason = f"{name}: its reservations are being relabelled"
        if calls := tuple(calls_to_adopt(holding, ReservationOwner(ledger.service, ""), name)):
            return OldSchedulerAction(calls=calls)

        if not pod.tasks:
            # Mark the instance as deployed on volumes that have data. Recovery then starts it at
            # once, whatever the order of the deploy plan is.
            reservation = replace(holding.reservation, seen=holding.our_amounts)
            pod = for_start_on_data(
                ledger, replace(pod, reservation=reservation, tasks_counted_as_done={})
            )
            pod = replace(pod, deployed_config_id=ledger.target_id)
        ledger.put_pod(
            replace(pod, adoption=replace(adoption, stage=AdoptionStage.ADOPTED, since=now))
        )
        self._outbox.log(f"{name} is adopted: its agent has confirmed the new labels")
        return NO_ACTION

    def _give_back(
        self,
        record: Adoption,
        pod: Pod,
        adoption: InstanceAdoption,
        holding: Holding,
        principal: str | None,
        now: float,
    ) -> OldSchedulerAction:
        """Stop Holdfast's tasks, then restore the old labels, then mark the instance as OLD."""
        ledger, name = self._ledger, pod.name
        self._stopper.stop(pod, StopTasks(tuple(task.name for task in pod.tasks), GIVEN_BACK))
        # An unreachable task is not waited for: Mesos refuses to relabel resources that are in use.
        if pod.has_live_tasks:
            self._wait_reason = f"{name}: its tasks are being stopped"
            return NO_ACTION

        self._wait_reason = f"{name}: its reservations are being relabelled"
        if calls := tuple(calls_to_give_back(holding, principal)):
            return OldSchedulerAction(calls=calls)

        # The old scheduler now owes the instance a start, unless its app was suspended.
        given_back = replace(adoption, stage=AdoptionStage.OLD, since=now, owed=record.was_running)
        reservation = holding.reservation_as_given_back
        pod = for_start_on_data(ledger, Pod(pod.type, pod.index, reservation, adoption=given_back))
        ledger.put_pod(
            replace(pod, adoption=with_observed_tasks(ledger, pod, holding, self.old_service, now))
        )
        self._outbox.log(f"{name} belongs to {record.scheduler} again")
        return NO_ACTION

    def _finish_instance(self, pod: Pod, holding: Holding) -> OldSchedulerAction:
        """After `adopt finish`: release the leftover old reservations, then drop the old state."""
        calls = tuple(calls_to_release(holding.reservation.agent_id, holding.with_old_labels))
        if not calls:
            self._ledger.put_pod(replace(pod, adoption=None))
        return OldSchedulerAction(calls=calls)

    def _may_continue_giving_back(
        self, pod: Pod, adoption: InstanceAdoption, holding: Holding
    ) -> bool:
        """Return whether it is safe to continue giving the instance back.

        A volume gets its old labels only with proof that the old scheduler will keep it, and only
        when no old task runs on it. Once all volumes have the old labels, the handover continues
        unless a survey proves that the old scheduler would destroy them.
        """
        if volume_ids_of(holding.with_our_labels):
            return not holding.old_tasks and not self._why_old_scheduler_unready(pod, adoption)
        if isinstance(self.old_service, str):
            return True
        return not why_old_scheduler_would_destroy(
            self.old_service, adoption.name, pod.local_volumes
        )

    def _why_old_scheduler_unready(self, pod: Pod, adoption: InstanceAdoption) -> str | None:
        """Return why the old scheduler might not start the instance with its data, or None."""
        if isinstance(self.old_service, str):
            return self.old_service
        if why := why_old_scheduler_would_destroy(
            self.old_service, adoption.name, pod.local_volumes
        ):
            return why
        if self.old_service.fenced or not self.old_service.runs:
            return "the old scheduler does not run. Start it"
        return None

    def _add_fence_or_scale(
        self, record: Adoption, action: OldSchedulerAction
    ) -> OldSchedulerAction:
        """Return the action with any change that the old scheduler as a whole needs.

        dcos-commons is *fenced* (kept from starting) while Holdfast takes instances or has them
        all. A Marathon app is scaled up to start the instances that it got back. Marathon picks any
        stopped instance when an app grows, so the app is scaled to all instances that it knows.
        """
        old_service = self.old_service
        if isinstance(old_service, str) or not old_service.instances:
            return action
        adoptions = [adoption for _, adoption in instances_in_adoption(self._ledger)]
        is_taking = any(
            adoption.wanted and adoption.stage is not AdoptionStage.ADOPTED
            for adoption in adoptions
        )
        if record.scheduler is OldScheduler.DCOS_COMMONS:
            needs_fence = is_taking or all(adoption.wanted for adoption in adoptions)
            if needs_fence != old_service.fenced:
                return replace(action, fence=needs_fence)
            return action

        owes_a_start = any(
            adoption.owed and adoption.stage is AdoptionStage.OLD for adoption in adoptions
        )
        if owes_a_start and not is_taking and old_service.count < len(old_service.instances):
            return replace(action, scale=len(old_service.instances))
        return action

    def _end_if_done(self, record: Adoption, now: float) -> None:
        """End the adoption once it is finished, or once the old scheduler has everything back."""
        ledger = self._ledger
        if record.finishing and not instances_in_adoption(ledger) and not self.twins:
            ledger.put_adoption(None)
            self._outbox.log("the adoption is finished")
            return
        is_unfenced = isinstance(self.old_service, OldService) and not self.old_service.fenced
        if is_unfenced and all(_stays_with_old_scheduler(pod) for pod in ledger.pods.values()):
            forget_instances(ledger, now)
            self._outbox.log(f"the adoption is undone: {record.scheduler} has all instances")

    # -- choosing the next instance ---------------------------------------------------------------

    def _begin_next_handover(self, record: Adoption, now: float) -> str | None:
        """Begin the handover of the next instance. Return why it must wait, or None."""
        # An instance is due if it is wanted and still old, or not wanted and no longer old.
        due = [
            (pod, adoption)
            for pod, adoption in instances_in_adoption(self._ledger)
            if adoption.wanted == pod.is_run_by_old_scheduler
        ]
        if not due:
            self._set_next_instance("")
            return None

        # An instance that is down goes first, because its stop costs nothing. A leader goes last.
        leaders = self._gate.leaders.current_roles.stop_weights
        pod, adoption = min(
            due, key=lambda pair: (not self._is_known_down(pair[0]), pair[0].name in leaders)
        )
        self._set_next_instance(pod.name)
        if why := self._why_handover_waits(pod, adoption, now):
            return f"{pod.name} waits: {why}"

        self._gate.disruption_checks.on_stop(
            pod.name
        )  # the disruption check's permission is used up
        self._set_next_instance("")
        between = replace(adoption, stage=AdoptionStage.BETWEEN, tasks=(), owed=False, since=now)
        self._ledger.put_pod(replace(pod, adoption=between))
        if adoption.wanted:
            self._outbox.log(f"adopting {pod.name} from {record.scheduler}")
        else:
            self._outbox.log(f"giving {pod.name} back to {record.scheduler}")
        return None

    def _set_next_instance(self, name: str) -> None:
        """Set the instance that waits to stop, and end the resource check for the previous one."""
        if self._next_instance != name:
            self._headroom.stop_waiting(self._next_instance)
            self._next_instance = name

    def _is_known_down(self, pod: Pod) -> bool:
        """Return whether the instance does not serve, by a survey in which its agent responded."""
        return is_down(self._ledger, pod) and isinstance(self._holdings.get(pod.name), Holding)

    def _why_handover_waits(self, pod: Pod, adoption: InstanceAdoption, now: float) -> str | None:
        """Return why the instance must not stop yet, or None.

        The gate comes last, because asking it can start the service's disruption check.
        """
        if abs(now - self._full_survey_at) > FRESH_SECONDS:
            return NO_SURVEY_YET
        holding = self._holdings.get(pod.name, NO_SURVEY_YET)
        if isinstance(holding, str):
            return holding
        if isinstance(self.old_service, str):
            return self.old_service or NO_SURVEY_YET
        if holding.missing_volumes:
            return _describe_missing_volume(pod.name, holding)

        if adoption.wanted:
            why = _why_old_scheduler_interferes(self.old_service, adoption, holding)
        else:
            why = self._why_old_scheduler_unready(pod, adoption)
        return (
            why
            or self._why_previous_instance_unready(pod, adoption)
            or self._why_gate_refuses(pod, adoption, now)
        )

    def _why_previous_instance_unready(self, pod: Pod, adoption: InstanceAdoption) -> str | None:
        """Return a reason while an instance that was handed over earlier does not serve yet."""
        if self._is_known_down(pod):
            return None
        for other, other_adoption in instances_in_adoption(self._ledger):
            goes_the_same_way = other_adoption.wanted == adoption.wanted
            is_relevant = other_adoption.owed or (goes_the_same_way and not other.is_unadopted)
            if is_relevant and (is_down(self._ledger, other) or is_recently_restarted(other)):
                why = f"{other.name} must first be ready, and stay so for min-ready-secs"
                if any(task.failure_count for task in other.tasks):
                    why += f". It has failed: see `holdfast explain {other.name}`"
                return why
        return None

    def _why_gate_refuses(self, pod: Pod, adoption: InstanceAdoption, now: float) -> str | None:
        """Ask the gate whether the instance may stop. Return its reason if it refuses."""
        ledger = self._ledger
        tasks = [task.name for task in (*pod.old_tasks, *pod.tasks) if not task.dead]
        if adoption.wanted:
            spec = ledger.service.pod(pod.type)
            restart = Requirement(pod.name, spec, pod.index, ledger.target_id, (*spec.vital_tasks,))
            request = StopRequest(StopAction.ADOPT, pod, tasks, ADOPTED, next_launch=restart)
        else:
            # A suspended app starts none of the instances that it gets back. So the rules that wait
            # for stopped instances to return would wait for ever.
            was_running = ledger.adoption is not None and ledger.adoption.was_running
            skipped_rules = () if was_running else IMMEDIATE_BUDGET
            request = StopRequest(StopAction.GIVE_BACK, pod, tasks, GIVEN_BACK, skipped_rules)
        denial = self._gate.check_stop(request, now)
        return denial.reason.describe({}, pod.name, now) if denial else None


def _why_old_scheduler_interferes(
    old_service: OldService, adoption: InstanceAdoption, holding: Holding
) -> str | None:
    """Return why dcos-commons could restart the instance or is still working on it, or None."""
    if old_service.scheduler is not OldScheduler.DCOS_COMMONS or not old_service.instances:
        return None
    if old_service.runs:
        return "the old scheduler runs. Stop it"
    if not old_service.fenced:
        return "the old scheduler could still start"
    if len(holding.old_tasks) > adoption.servers:
        return "a one-off task of it runs"
    return None


def _labels_contradict(stage: AdoptionStage, holding: Holding) -> bool:
    """Return whether an old instance has any of our labels, or an adopted one an old volume."""
    if stage is AdoptionStage.OLD:
        return bool(holding.with_our_labels)
    return stage is AdoptionStage.ADOPTED and bool(volume_ids_of(holding.with_old_labels))


def _stays_with_old_scheduler(pod: Pod) -> bool:
    """Return whether the old scheduler has the instance, keeps it, and owes it no start."""
    return (
        pod.adoption is not None
        and pod.is_run_by_old_scheduler
        and not (pod.adoption.wanted or pod.adoption.owed)
    )


def _agent_ids_of(pods: Iterable[Pod]) -> list[str]:
    return [pod.reservation.agent_id for pod in pods if pod.reservation]


def _describe_missing_volume(name: str, holding: Holding) -> str:
    return (
        f"its agent does not have volume {holding.missing_volumes[0]}. To start it with an EMPTY"
        f" volume, type `holdfast pod replace {name} --force --confirm {name}:empty`"
    )
