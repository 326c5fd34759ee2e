"""Brings one instance after the other to the scheduler that is to have it.

The old scheduler and the agents are asked again and again, one question at a time. A question can
carry a deed, which is done first. Only the answers decide what happens next, never a deed's result.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from dataclasses import replace
from math import inf
from typing import NamedTuple

from holdfast.core.adoption.compare import why_forgotten
from holdfast.core.adoption.labels import (
    Holding,
    calls_to_adopt,
    calls_to_give_back,
    calls_to_release,
    holding_of,
    is_on,
)
from holdfast.core.adoption.old_tasks import as_seen
from holdfast.core.adoption.orders import adopting, forget_instances
from holdfast.core.adoption.twins import find_twins
from holdfast.core.disruption.gate import AT_ONCE, Action, Gate, StopRequest
from holdfast.core.effects import AskOldScheduler, Deed
from holdfast.core.events import Surveyed
from holdfast.core.instances.availability import is_down, is_recent
from holdfast.core.instances.requirement import Requirement
from holdfast.core.offers.headroom import Headroom
from holdfast.core.outbox import Outbox
from holdfast.core.placement.owner import Owner
from holdfast.core.plans.actions import Stop
from holdfast.core.plans.stopping import TaskStopper
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Adopting, Pod, Stage
from holdfast.core.records.preparation import on_data
from holdfast.core.records.survey import OldAgent, OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.core.volumes.duplicate import Host, is_same_host
from holdfast.mesos.messages import Offer

ASK_SECONDS = 3.0
"""How often all instances are looked at, and a deed is repeated."""

FRESH_SECONDS = 10.0
"""No instance stops if all were last looked at longer ago."""

STALE_SECONDS = 20.0
"""The answer to an older question proves nothing: no deed and no other stop may rest on it."""

HURRY_SECONDS = 15.0
"""For so long after its stop was decided, an instance is looked at without a pause."""

ADOPTED = Cause(CauseCode.OTHER, "Holdfast adopts it")
GIVEN_BACK = Cause(CauseCode.OTHER, "it goes back to its old scheduler")
NOT_ASKED = "the old scheduler has not answered yet"
NOTHING = Deed()


class _Question(NamedTuple):
    id: str
    at: float
    is_for_all: bool


class AdoptionRunner:
    """`old` is the last answer of the old scheduler. `waits` says why nothing goes on."""

    def __init__(
        self,
        ledger: Ledger,
        out: Outbox,
        gate: Gate,
        stopper: TaskStopper,
        headroom: Headroom,
        new_id: Callable[[], str],
        sweep: Callable[[float], None],
    ) -> None:
        self._ledger, self._out, self._gate, self._stopper = ledger, out, gate, stopper
        self._headroom, self._new_id, self._sweep = headroom, new_id, sweep
        self._open: _Question | None = None
        self._answer: tuple[_Question, Surveyed] | None = None
        self._asked_all = self._heard_all = -inf
        self._last_deed = NOTHING, -inf
        self._there: dict[str, Holding | str] = {}
        """By instance what its agent has, or why that is not known."""
        self._next = self._failure = self._waits = ""
        self._fails_since, self._failure_lasts = inf, False
        self.old: OldService | str = NOT_ASKED
        self.twins: Sequence[Twin] = ()

    @property
    def waits(self) -> str:
        """A failure is told once it lasts: an executor holds its resources for a moment longer."""
        failure = self._failure if self._failure_lasts else ""
        return "; ".join(filter(None, (self._waits, failure)))

    @property
    def lost(self) -> dict[str, str]:
        """By instance, which volume its agent lacks, and the remedy."""
        held = ((name, each) for name, each in self._there.items() if isinstance(each, Holding))
        return {name: _lost(name, each) for name, each in held if each.missing}

    def may_be_there(self, name: str) -> bool:
        """Return False if the agent of the instance does not answer, or lacks a volume."""
        there = self._there.get(name)
        return there is None or (isinstance(there, Holding) and not there.missing)

    def answered(self, event: Surveyed) -> None:
        if self._open is not None and self._open.id == event.id:
            self._answer, self._open = (self._open, event), None

    def step(self, offers: Iterable[Offer], now: float) -> None:
        """Take in the answer, stop the next instance if that is due, and ask again."""
        ledger, deed = self._ledger, NOTHING
        answer, self._answer = self._answer, None
        if answer is not None and ledger.adoption is not None and ledger.adoption.source:
            deed = self._take(ledger.adoption, *answer, now)
        has_old = ledger.adoption is not None and any(pod.is_old for pod in ledger.pods.values())
        self._gate.news.awaits_survey = has_old and abs(now - self._heard_all) > STALE_SECONDS
        if (record := ledger.adoption) is None or not record.source:
            self._choose("")
            self._there.clear()
            self.twins = ()
            self.old, self._heard_all, self._failure, self._waits = NOT_ASKED, -inf, "", ""
            return
        self._follow([(offer.agent_id, offer) for offer in offers])
        if not (record.finishing or self._crossing()):
            self._waits = self._begin(record, now)
        if self._open is None:
            self._ask(record, deed, now)

    def _crossing(self) -> list[tuple[Pod, Adopting]]:
        return [(pod, its) for pod, its in adopting(self._ledger) if its.stage is Stage.BETWEEN]

    def _follow(self, agents: Sequence[tuple[str, Offer | OldAgent]]) -> None:
        """Note where instances are whose agent does not answer: it may have another id now."""
        for pod, _ in adopting(self._ledger):
            if pod.is_foreign and pod.reservation and isinstance(self._there.get(pod.name), str):
                for id_, agent in agents:
                    held = pod.reservation
                    is_back = is_same_host(held, Host(id_, agent.hostname, agent.ip))
                    if is_back and id_ != held.agent_id and is_on(pod, agent.resources):
                        self._ledger.put_pod(replace(pod, reservation=replace(held, agent_id=id_)))

    def _ask(self, record: Adoption, deed: Deed, now: float) -> None:
        hurrying = [pod for pod, its in self._crossing() if abs(now - its.since) < HURRY_SECONDS]
        last, at = self._last_deed
        if deed == last and abs(now - at) < ASK_SECONDS and not (hurrying and deed.calls):
            deed = NOTHING
        for_all = abs(now - self._asked_all) >= ASK_SECONDS or (deed != NOTHING and not hurrying)
        if not (for_all or hurrying):
            return
        if deed != NOTHING:
            self._last_deed = deed, now
            self._ledger.touch()  # a scheduler that no longer leads finds out before it acts
        self._open = _Question(self._new_id(), now, for_all)
        self._asked_all = now if for_all else self._asked_all
        pods = [pod for pod, _ in adopting(self._ledger)] if for_all else hurrying
        ids = [pod.reservation.agent_id for pod in pods if pod.reservation]
        if for_all and isinstance(self.old, OldService):
            ids += (each.agent_id for each in self.old.instances.values())
        ids += (twin.old.agent_id for twin in self.twins if for_all)
        name, agents = self._ledger.service.name, tuple(dict.fromkeys(ids))
        self._out.send(AskOldScheduler(self._open.id, name, record.source, agents, deed))

    # -- what follows from an answer --------------------------------------------------------------

    def _take(self, record: Adoption, asked: _Question, event: Surveyed, now: float) -> Deed:
        """Bring the records up to date, and return what is to be done next."""
        survey, deed = event.survey, NOTHING
        self.old = survey.old
        self._heard_all = asked.at if asked.is_for_all else self._heard_all
        self._follow([(id_, a) for id_, a in survey.agents.items() if not isinstance(a, str)])
        if asked.is_for_all:
            self._note_twins(survey, now)
        may_finish = record.finishing and asked.is_for_all and not self.twins
        for pod, its in adopting(self._ledger):
            if (there := self._look(pod, survey)) is None:
                continue
            pod, its = self._observe(pod, its, there, now)
            if isinstance(there, str):
                self._waits = f"{pod.name}: {there}"
                self._sweep(now)
            elif its.stage is Stage.BETWEEN and deed == NOTHING:
                deed = self._cross(record, pod, its, there, survey.logs_in, now)
            elif may_finish and its.stage is Stage.ADOPTED and deed == NOTHING:
                deed = Deed(calls=tuple(calls_to_release(there.held.agent_id, there.old)))
                if not deed.calls:
                    self._ledger.put_pod(replace(pod, adoption=None))
        deed = self._for_old_scheduler(record, deed)
        self._failure = event.failure or (self._failure if deed == self._last_deed[0] else "")
        self._fails_since = min(self._fails_since, now) if self._failure else inf
        self._failure_lasts = now - self._fails_since >= ASK_SECONDS
        self._end(record, now)
        return deed if abs(now - asked.at) <= STALE_SECONDS else NOTHING

    def _note_twins(self, survey: Survey, now: float) -> None:
        ledger, before = self._ledger, self.twins
        self.twins = find_twins(ledger.service, ledger.pods, survey, now, before)
        known = {twin.old.name for twin in before}
        for twin in (each for each in self.twins if each.old.name not in known):
            self._out.log(twin.description, warning=True)

    def _look(self, pod: Pod, survey: Survey) -> Holding | str | None:
        """Return what the agent has of the instance; None if it was not asked."""
        assert pod.reservation is not None
        id_, host = pod.reservation.agent_id, pod.reservation.hostname
        if (agent := survey.agents.get(id_)) is None:
            return None
        there = agent.replace(id_, host) if isinstance(agent, str) else holding_of(pod, agent)
        self._there[pod.name] = there or "its agent has not confirmed the labels of the master yet"
        return self._there[pod.name]

    def _observe(
        self, pod: Pod, its: Adopting, there: Holding | str, now: float
    ) -> tuple[Pod, Adopting]:
        """Note how the old tasks are. A late call can also have changed labels again."""
        new = as_seen(self._ledger, pod, there, self.old, now) if pod.is_old else its
        if isinstance(there, Holding):
            is_taken = its.stage is Stage.OLD and there.ours
            if is_taken or (its.stage is Stage.ADOPTED and there.volumes_in(there.old)):
                new = replace(its, stage=Stage.BETWEEN, tasks=(), since=now)
        if new != its:
            self._ledger.put_pod(pod := replace(pod, adoption=new))
        return pod, new

    def _cross(
        self, record: Adoption, pod: Pod, its: Adopting, there: Holding, logs_in: bool, now: float
    ) -> Deed:
        """Stop what runs, change the labels, and let the other scheduler start the instance."""
        ledger, name = self._ledger, pod.name
        if there.missing:
            self._waits = f"{name}: {_lost(name, there)}"
            return NOTHING
        if not its.wanted and self._may_go_on_back(pod, its, there):
            self._stopper.stop(pod, Stop(tuple(task.name for task in pod.tasks), GIVEN_BACK))
            if pod.has_live_tasks:  # of the others, Mesos knows whether they use anything
                self._waits = f"{name}: its tasks are being stopped"
                return NOTHING
            self._waits = f"{name}: its reservations are being relabelled"
            principal = ledger.service.principal if logs_in else None
            if calls := tuple(calls_to_give_back(there, principal)):
                return Deed(calls=calls)
            back = replace(its, stage=Stage.OLD, since=now, owed=record.was_running)
            pod = on_data(ledger, Pod(pod.type, pod.index, there.as_given_back, adoption=back))
            ledger.put_pod(replace(pod, adoption=as_seen(ledger, pod, there, self.old, now)))
            self._out.log(f"{name} belongs to {record.scheduler} again")
            return NOTHING
        if there.tasks:
            self._waits = f"{name}: its old tasks are being stopped"
            is_due = abs(now - its.since) >= ledger.shutdown_delay(pod.type)  # clients leave first
            return Deed(kill=tuple(task.id for task in there.tasks)) if is_due else NOTHING
        self._waits = f"{name}: its reservations are being relabelled"
        if calls := tuple(calls_to_adopt(there, Owner(ledger.service, ""), name)):
            return Deed(calls=calls)
        if not pod.tasks:  # recovery starts it, whatever the order of the deploy plan is
            held = replace(there.held, seen=there.seen)
            pod = on_data(ledger, replace(pod, reservation=held, spared={}))
            pod = replace(pod, deployed=ledger.target_id)
        ledger.put_pod(replace(pod, adoption=replace(its, stage=Stage.ADOPTED, since=now)))
        self._out.log(f"{name} is adopted: its agent has confirmed the new labels")
        return NOTHING

    def _may_go_on_back(self, pod: Pod, its: Adopting, there: Holding) -> bool:
        """No volume gets its old labels without proof that the old scheduler keeps it. If it has
        them already, only proof of the opposite turns the instance around.

        An old task on a volume with new labels must end first."""
        if there.volumes_in(there.ours):
            return not (there.tasks or self._doubt(pod, its))
        old = self.old
        return isinstance(old, str) or not why_forgotten(old, its.name, pod.local_volumes)

    def _doubt(self, pod: Pod, its: Adopting) -> str:
        """Return why the old scheduler may not start the instance with its data."""
        if isinstance(self.old, str):
            return self.old
        stopped = self.old.fenced or not self.old.runs
        why = why_forgotten(self.old, its.name, pod.local_volumes)
        return why or ("the old scheduler does not run. Start it" if stopped else "")

    def _for_old_scheduler(self, record: Adoption, deed: Deed) -> Deed:
        """Add what the old scheduler needs.

        dcos-commons is kept from starting, unless it has instances that stay with it. Marathon
        starts any stopped instance when an app grows, so it is asked for all that it knows.
        """
        old, all_of_them = self.old, [its for _, its in adopting(self._ledger)]
        if isinstance(old, str) or not old.instances:
            return deed
        takes = any(its.wanted and its.stage is not Stage.ADOPTED for its in all_of_them)
        if record.scheduler is OldScheduler.DCOS_COMMONS:
            fence = takes or all(its.wanted for its in all_of_them)
            return deed if fence == old.fenced else replace(deed, fence=fence)
        is_owed = not takes and any(its.owed and its.stage is Stage.OLD for its in all_of_them)
        too_few = old.count < len(old.instances)
        return replace(deed, scale=len(old.instances)) if is_owed and too_few else deed

    def _end(self, record: Adoption, now: float) -> None:
        ledger = self._ledger
        if record.finishing and not adopting(ledger) and not self.twins:
            ledger.put_adoption(None)
            self._out.log("the adoption is finished")
        elif isinstance(self.old, OldService) and not self.old.fenced:
            each = ((pod, pod.adoption) for pod in ledger.pods.values())
            if all(its and pod.is_old and not (its.wanted or its.owed) for pod, its in each):
                forget_instances(ledger, now)
                self._out.log(f"the adoption is undone: {record.scheduler} has all instances")

    # -- the next instance ------------------------------------------------------------------------

    def _begin(self, record: Adoption, now: float) -> str:
        """Decide on the stop of the next instance. Return why it waits; "" if it does not."""
        found = adopting(self._ledger)
        due = [(pod, its) for pod, its in found if its.wanted == pod.is_old]
        if not due:
            return self._choose("")
        # What is down costs nothing, and a leader goes last.
        leads = self._gate.leaders.known.weights
        pod, its = min(due, key=lambda each: (not self._is_down(each[0]), each[0].name in leads))
        self._choose(pod.name)
        if why := next(filter(None, self._obstacles(pod, its, now)), ""):
            return f"{pod.name} waits: {why}"
        self._gate.checks.done(pod.name)
        self._choose("")
        between = replace(its, stage=Stage.BETWEEN, tasks=(), owed=False, since=now)
        self._ledger.put_pod(replace(pod, adoption=between))
        towards = "adopting {} from {}" if its.wanted else "giving {} back to {}"
        self._out.log(towards.format(pod.name, record.scheduler))
        return ""

    def _choose(self, name: str) -> str:
        if self._next != name:
            self._headroom.forget(self._next)
            self._next = name
        return ""

    def _is_down(self, pod: Pod) -> bool:
        """Return whether the instance is known not to serve."""
        return is_down(self._ledger, pod) and isinstance(self._there.get(pod.name), Holding)

    def _obstacles(self, pod: Pod, its: Adopting, now: float) -> Iterator[str]:
        """Yield why the instance must not stop, or "". The gate comes last, because it asks."""
        ledger, old, there = self._ledger, self.old, self._there.get(pod.name, NOT_ASKED)
        yield NOT_ASKED if abs(now - self._heard_all) > FRESH_SECONDS else ""
        yield there if isinstance(there, str) else ""
        yield old if isinstance(old, str) else ""
        assert isinstance(there, Holding)
        assert isinstance(old, OldService)
        yield _lost(pod.name, there) if there.missing else ""
        if not its.wanted:
            yield self._doubt(pod, its)
        elif old.scheduler is OldScheduler.DCOS_COMMONS and old.instances:
            yield "the old scheduler runs. Stop it" if old.runs else ""
            yield "" if old.fenced else "the old scheduler could still start"
            yield "a one-off task of it runs" if len(there.tasks) > its.servers else ""
        for other, state in adopting(ledger) if not self._is_down(pod) else ():
            has_gone = state.owed or (state.wanted == its.wanted and not other.is_foreign)
            if has_gone and (is_down(ledger, other) or is_recent(other)):
                has_failed = any(task.failures for task in other.tasks)
                why = f". It has failed: see `holdfast explain {other.name}`" if has_failed else ""
                yield f"{other.name} must first be ready, and stay so for min-ready-secs{why}"
        spec = ledger.service.pod(pod.type)
        tasks = [task.name for task in (*pod.old_tasks, *pod.tasks) if not task.dead]
        # A suspended app starts none of the instances that it gets back.
        skip = () if ledger.adoption and ledger.adoption.was_running else AT_ONCE
        request = StopRequest(Action.GIVE_BACK, pod, tasks, GIVEN_BACK, skip)
        if its.wanted:
            then = Requirement(pod.name, spec, pod.index, ledger.target_id, (*spec.vital_tasks,))
            request = StopRequest(Action.ADOPT, pod, tasks, ADOPTED, then=then)
        if denial := self._gate.denial(request, now):
            yield denial.reason.words({}, pod.name, now)


def _lost(name: str, there: Holding) -> str:
    return (
        f"its agent does not have volume {there.missing[0]}. To start it with an EMPTY volume, type"
        f" `holdfast pod replace {name} --force --confirm {name}:empty`"
    )
