"""Decides whether an instance may stop. `Action` is the table of which rules apply to what."""

from collections.abc import Callable, Collection, Container, Mapping, Sequence
from dataclasses import dataclass
from enum import Enum, auto
from functools import lru_cache

from holdfast.core.disruption.cordon import deactivated
from holdfast.core.disruption.disruption_budget import DownInstances, exceeds, too_many
from holdfast.core.disruption.disruption_check import DisruptionAction as Kind
from holdfast.core.disruption.disruption_check import DisruptionChecks
from holdfast.core.disruption.doubts import Doubts
from holdfast.core.disruption.leaders.rules import LeaderRules
from holdfast.core.disruption.leaders.successors import Successors
from holdfast.core.disruption.leaders.switchovers import Switchovers
from holdfast.core.disruption.overdue import OverdueReports
from holdfast.core.disruption.unready import UnreadyInstances
from holdfast.core.instances.activity import activities, obstacle
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.availability import fails_to_start
from holdfast.core.instances.encryption import key_wait, locked_out
from holdfast.core.instances.outside_volumes import why_stop_erases
from holdfast.core.instances.ownership import may_be_given_back
from holdfast.core.instances.requirement import Reason, Requirement
from holdfast.core.instances.unchecked_images import types_that_ran, why_image_may_fail
from holdfast.core.placement.guardrails import forbidden_anywhere
from holdfast.core.records.causes import Cause
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.writers import Writer, possible_writers, unreachable_writers, what_to_do
from holdfast.core.replicated.guardrails import forbidden_volumes
from holdfast.core.replicated.hanging import why_unstoppable
from holdfast.core.replicated.supply import why_unusable
from holdfast.core.shortage import Shortage
from holdfast.core.tasks.echo import NO_ECHO
from holdfast.core.tasks.news import News
from holdfast.service.model import PodSpec


class Rule(Enum):
    """What must hold before an instance stops."""

    FILES = auto()  # the stop erases no files that only the running tasks have
    REACHABLE = auto()  # no unreachable task may write to its external volumes
    RECOVERY = auto()  # its recovery is not paused, so it would start again
    SECRETS = auto()  # the secrets and certificates of its next launch can be had
    IMAGE = auto()  # the image of its next launch was checked, or has run before
    SUPPORTED = auto()  # no update of its type waits for an agent that lacks a feature
    UNLOCKED = auto()  # it is not down for want of a key
    GUARDRAILS = auto()  # the operator's policy allows it a new place, and new volumes
    WAY_BACK = auto()  # no old scheduler may get it back
    STORAGE = auto()  # its replicated volumes take writes, and can be attached again
    STOPPABLE = auto()  # they take writes; whether they can be attached does not matter
    ACTIVE = auto()  # its agent is not deactivated, so it would start there again
    BUDGET = auto()  # max-unavailable, as of this moment; the reason names all that are down
    QUEUE = auto()  # max-unavailable, as plans last noted it; the reason has the limit to wait for
    READY = auto()  # max-unavailable, counting those that are no longer ready or do not report
    RECONCILED = auto()  # Mesos has reported all instances: some may have failed unseen
    WRITERS = auto()  # no other instance may write to the external volumes of its next launch
    UPDATE = auto()  # the update makes no other instance fail
    ROOM = auto()  # its agent has what the next launch needs in addition
    REPOSITORY = auto()  # its agent has just reached the repository of the backup
    LAST = auto()  # if it leads, no follower is still to stop for the same reason
    ACTIVITY = auto()  # nothing is under way that it must not meet, such as a switchover
    ROLE = auto()  # it is known who leads, or that has been unknown for long
    CHECK = auto()  # its disruption check says yes; comes late, because it sends a request
    ECHO = auto()  # the master has just proven that it keeps no news back
    HAND_OVER = auto()  # if it leads, it has tried to hand over; comes last, because it begins that


CAN_START = (Rule.RECOVERY, Rule.SECRETS)
ANEW = (Rule.WAY_BACK, *CAN_START, Rule.GUARDRAILS)
NEXT_WORKS = (Rule.IMAGE, Rule.SUPPORTED)
AT_ONCE = (Rule.BUDGET, Rule.READY)
IN_TURN = (Rule.QUEUE, Rule.READY, Rule.RECONCILED)
CAN_RESTART = (Rule.FILES, *CAN_START, Rule.IMAGE, Rule.STORAGE, Rule.ACTIVE)
PLANNED = (Rule.FILES, Rule.SECRETS, Rule.IMAGE, Rule.STORAGE, Rule.ACTIVE, *IN_TURN)
ORDERED = (Rule.ACTIVITY, Rule.CHECK)
GENTLY = (Rule.ACTIVITY, Rule.ROLE, Rule.CHECK, Rule.ECHO, Rule.HAND_OVER)
DRILLED = (*AT_ONCE, Rule.RECONCILED, *ORDERED, Rule.ECHO)
OF_LEADERS = (Rule.LAST, Rule.ACTIVITY, Rule.ROLE, Rule.HAND_OVER)
FORCE_SKIPS = frozenset(
    {Rule.WAY_BACK, Rule.FILES, Rule.IMAGE, Rule.STORAGE, Rule.STOPPABLE, Rule.ACTIVE}
    | {Rule.SUPPORTED, *AT_ONCE, *ORDERED}
)


class Row:
    """The `kind` that a disruption check is told, and the `rules` in the order they are applied.

    With `urgent` somebody awaits the answer, so the check does not queue behind others.
    """

    def __init__(self, kind: Kind, *rules: Rule, urgent: bool = False) -> None:
        self.kind, self.rules, self.urgent = kind, rules, urgent


class Action(Enum):
    """Why an instance is to stop, and the rules for that."""

    # Plans. PLAN is a plan of svc.yml, PENDING_RESTART is for `after-replace`.
    UPDATE = Row(Kind.RESTART, Rule.LAST, *PLANNED, Rule.WRITERS, Rule.UPDATE, Rule.ROOM, *GENTLY)
    PLAN = Row(Kind.RESTART, *PLANNED, Rule.ROOM, *GENTLY)
    BACKUP = Row(Kind.RESTART, *PLANNED, Rule.ROOM, Rule.REPOSITORY, *GENTLY)
    PENDING_RESTART = Row(Kind.RESTART, Rule.LAST, *PLANNED, Rule.ROOM, *GENTLY)
    RESIZE = Row(Kind.RESTART, Rule.LAST, *PLANNED, Rule.ROOM, *GENTLY)
    RECOVERY = Row(Kind.RESTART, Rule.SECRETS)
    UPDATE_OF_REPLACEMENT = Row(Kind.RESTART, Rule.SECRETS, Rule.ROOM)
    UNPLANNED_TASK = Row(Kind.RESTART, Rule.CHECK)
    DECOMMISSION_STEP = Row(Kind.DECOMMISSION, Rule.FILES, Rule.SECRETS, Rule.CHECK)
    DECOMMISSION = Row(Kind.DECOMMISSION, Rule.FILES, *ORDERED)
    # Maintenance of a host: by `maintenance start`, and by Mesos' schedule.
    CORDON = Row(Kind.MAINTENANCE, Rule.LAST, Rule.FILES, Rule.STOPPABLE, *IN_TURN, *GENTLY)
    INVERSE_OFFER = Row(
        Kind.MAINTENANCE, Rule.FILES, Rule.STOPPABLE, *AT_ONCE, *GENTLY, urgent=True
    )
    # The stop for the last pass of a move.
    MOVE = Row(Kind.RESTART, *CAN_RESTART, *AT_ONCE, Rule.RECONCILED, *GENTLY)
    # The stops before another scheduler starts the instance.
    ADOPT = Row(Kind.RESTART, *CAN_RESTART, *AT_ONCE, Rule.RECONCILED, Rule.ROOM, *GENTLY)
    GIVE_BACK = Row(Kind.RESTART, Rule.FILES, Rule.ACTIVE, *AT_ONCE, Rule.RECONCILED, *GENTLY)
    # Timers. For POLICY, recovery/decision.py has counted max-unavailable when it set the deadline.
    RENEW_CERTIFICATE = Row(
        Kind.RESTART, Rule.LAST, *CAN_RESTART, *AT_ONCE, Rule.RECONCILED, *GENTLY
    )
    POLICY = Row(Kind.REPLACE, *ANEW, Rule.UNLOCKED, Rule.CHECK)
    DELAYED_REPLACE = Row(Kind.REPLACE, Rule.REACHABLE, *ANEW, Rule.CHECK)
    # Commands. RESTORE_ALL stops a whole type on purpose; RECOVER is for what has failed.
    RESTART = Row(Kind.RESTART, *CAN_RESTART, *AT_ONCE, *ORDERED, urgent=True)
    PAUSE = Row(Kind.PAUSE, Rule.FILES, *CAN_START, Rule.STORAGE, *ORDERED, urgent=True)
    REPLACE = Row(Kind.REPLACE, *ANEW, *NEXT_WORKS, Rule.STOPPABLE, *AT_ONCE, *ORDERED, urgent=True)
    RESTORE = Row(Kind.REPLACE, *ANEW, *NEXT_WORKS, Rule.STOPPABLE, *AT_ONCE, *ORDERED, urgent=True)
    RESTORE_ALL = Row(Kind.REPLACE, *ANEW, *NEXT_WORKS)
    RECOVER = Row(Kind.REPLACE, *ANEW)
    # The fault of a drill; the second one ends in a replacement.
    DRILL = Row(Kind.RESTART, *CAN_RESTART, *DRILLED, urgent=True)
    DRILL_REPLACE = Row(Kind.REPLACE, *ANEW, *NEXT_WORKS, *DRILLED, urgent=True)
    # By a timer or a command. The instance is down, and loses nothing.
    FAILOVER = Row(Kind.RESTART, *ANEW, Rule.STORAGE)


_ACTIVITIES = {
    Action.UPDATE: Activity.UPDATE,
    Action.PLAN: Activity.PLAN_STOP,
    Action.BACKUP: Activity.BACKUP_STOP,
    Action.PENDING_RESTART: Activity.OWED_RESTART,
    Action.RESIZE: Activity.RESIZE,
    Action.DECOMMISSION: Activity.DECOMMISSION,
    Action.CORDON: Activity.MAINTENANCE,
    Action.INVERSE_OFFER: Activity.MAINTENANCE,
    Action.MOVE: Activity.MOVE,
    Action.ADOPT: Activity.ADOPTION,
    Action.GIVE_BACK: Activity.ADOPTION,
    Action.RENEW_CERTIFICATE: Activity.RENEWAL,
    Action.RESTART: Activity.RESTART,
    Action.PAUSE: Activity.PAUSE,
    Action.REPLACE: Activity.REPLACE,
    Action.RESTORE: Activity.RESTORE,
    Action.DRILL: Activity.DRILL,
    Action.DRILL_REPLACE: Activity.DRILL,
}
"""As which operation each action asks under `Rule.ACTIVITY`."""


@dataclass(slots=True)
class StopRequest:
    """These `tasks` of the instance are to stop, for that `reason`."""

    action: Action
    pod: Pod
    tasks: Sequence[str]
    reason: Cause
    skip: Container[Rule] = ()
    then: Requirement | None = None  # what a plan launches next; by default the whole instance
    together: Collection[str] = ()  # all instances that stop with it, itself included
    besides: Collection[str] | None = None  # also down then; by default those on serviced agents
    ahead: Collection[str] = ()  # those of its type that are to stop for the same reason
    activity: Activity | None = None  # the operation that asks, if it is not that of the action


@dataclass(frozen=True, slots=True)
class Denial:
    """The first rule that forbids a stop, and why."""

    rule: Rule
    reason: Reason


class Gate:
    """Applies the rules. Plans keep its attributes up to date."""

    def __init__(
        self,
        ledger: Ledger,
        checks: DisruptionChecks,
        room: Callable[[Pod, PodSpec, float], Reason | None],
        paused: Callable[[str], str | None],
        repository: Callable[[Pod, str, float], str | None],
        switchovers: Switchovers,
        news: News,
        overdue: OverdueReports,
        unsupported: Callable[[str], str | None],
    ) -> None:
        """`room` says why an instance cannot grow, `paused` what holds up its recovery, and
        `repository` why the task of a backup may not get its data there. `unsupported` says why an
        agent cannot run the present definition of a pod type."""
        self._unsupported = unsupported
        self._repository = repository
        self._ledger, self._room, self._paused = ledger, room, paused
        self.checks, self.news = checks, news
        self.down = DownInstances(ledger)
        self.overdue = overdue
        self._unready = UnreadyInstances(ledger)
        self._doubts = Doubts(ledger, frozenset(), {})
        self._obstacles: dict[tuple[str, int], tuple[tuple[object, ...], str]] = {}
        successors = Successors(ledger, self.down, self.doubtful)
        self.leaders = LeaderRules(ledger, switchovers, successors)
        self.failing: dict[str, str] = {}
        """The instances that fail with what the update under way has changed, and how."""
        self.reconciled = False
        """Whether the `news` was complete when the plans last took changes in."""
        self.shortage = Shortage()
        self.deactivated: Mapping[str, float] = {}

    def denial(self, request: StopRequest, now: float) -> Denial | None:
        """Return why the instance must not stop. After None, stop it and call `checks.done`."""
        for rule in request.action.value.rules:
            if rule not in request.skip and (why := self._apply(rule, request, now)):
                return Denial(rule, Reason(why) if isinstance(why, str) else why)
        return None

    def unready(self, now: float) -> frozenset[str]:
        """Return the instances that run, but no longer pass their readiness check."""
        return self._unready.instances(now)

    def doubtful(self, now: float) -> tuple[frozenset[str], frozenset[str]]:
        """Return the instances that are `unready`, and those whose report is overdue."""
        doubts = self.doubts(now)
        return doubts.unready, doubts.overdue

    def doubts(self, now: float) -> Doubts:
        """Return the same; it is the same object while they do not change."""
        found = self.unready(now), self.overdue.instances(now)
        if not self._doubts.are_made_of(*found):
            self._doubts = Doubts(self._ledger, *found)
        return self._doubts

    def types_that_ran(self) -> frozenset[str]:
        """Return the pod types that `Rule.IMAGE` spares, because they have run with their image."""
        return types_that_ran(self._ledger, self._ledger.service)

    def is_full(self, pod_type: str, now: float) -> bool:
        """Return whether `Rule.READY` lets no instance of the type stop that surely serves."""
        limit, doubts = self._ledger.service.pod(pod_type).max_unavailable, self.doubts(now)
        down = self.down.by_type.get(pod_type, ())
        return pod_type in doubts.by_type and doubts.fill(limit, pod_type, down)

    def in_line(self, pod_type: str) -> Reason:
        """Return the reason of an instance that waits for its turn under max-unavailable."""
        return _held_back(pod_type, self._ledger.service.pod(pod_type).max_unavailable)

    def other_failure(self, name: str) -> str | None:
        """Return how another instance fails with what the update has changed."""
        return min((how for other, how in self.failing.items() if other != name), default=None)

    def _apply(self, rule: Rule, request: StopRequest, now: float) -> Reason | str | None:
        ledger, pod, then, row = self._ledger, request.pod, request.then, request.action.value
        config_id = then.config_id if then else ledger.target_id
        match rule:
            case Rule.FILES:
                return why_stop_erases(ledger, pod, request.tasks)
            case Rule.IMAGE:
                why = why_image_may_fail(ledger, pod, config_id)
                return why if why and not self.down.fails(pod.name) else None
            case Rule.SUPPORTED:
                return None if self.down.fails(pod.name) else self._unsupported(pod.type)
            case Rule.ACTIVITY:
                return self._under_way(request, fails_to_start(ledger, pod, now))
            case Rule.LAST | Rule.ROLE | Rule.HAND_OVER:
                applies = self.leaders.known.roles and not self.down.fails(pod.name)
                return self._of_leaders(rule, request, now) if applies else None
            case Rule.SECRETS if then:
                short = self.shortage.of(then.spec, then.tasks)
                return short or key_wait(ledger, pod, then.spec)
            case Rule.WAY_BACK:
                return "its adoption is not finished" if may_be_given_back(pod) else None
            case Rule.UNLOCKED:
                return locked_out(ledger.keys, pod)
            case Rule.RECOVERY | Rule.SECRETS | Rule.ACTIVE if not self._starts_again(pod):
                return None
            case Rule.QUEUE | Rule.RECONCILED | Rule.UPDATE if self.down.fails(pod.name):
                return None  # stopping what is down already costs nothing
            case Rule.BUDGET | Rule.QUEUE if self._spares_drill(pod) and self._under_way(request):
                return self._under_way(request)
            case Rule.REACHABLE:
                writers = unreachable_writers(ledger, pod.name)
                return what_to_do(ledger, pod.name, writers) if writers else None
            case Rule.RECOVERY:
                return self._paused(pod.name)
            case Rule.SECRETS:
                new = row.kind is Kind.REPLACE
                spec = ledger.service.pod(pod.type) if new or not pod.tasks else ledger.spec_of(pod)
                tasks = (task.name for task in (spec if new else pod).tasks)
                short = self.shortage.of(spec, tasks)
                return short or key_wait(ledger, None if new else pod, spec)
            case Rule.GUARDRAILS:
                return self._forbidden(request) if ledger.rank(pod.name) is not None else None
            case Rule.STORAGE if request.action is Action.FAILOVER:
                return why_unusable(ledger.replicas, pod)
            case Rule.STORAGE if self._starts_again(pod):
                known = ledger.replicas
                return why_unusable(known, pod) or why_unstoppable(
                    known, ledger.observed.evidence, pod
                )
            case Rule.STOPPABLE if pod.has_live_tasks:
                return why_unstoppable(ledger.replicas, ledger.observed.evidence, pod)
            case Rule.STORAGE | Rule.STOPPABLE:
                return None
            case Rule.ACTIVE:
                return deactivated(pod, self.deactivated)
            case Rule.BUDGET:
                return self._too_many(request)
            case Rule.READY:
                doubts = self.doubts(now)
                return self._too_many(request, doubts) if pod.type in doubts.by_type else None
            case Rule.QUEUE:
                limit = (then.spec if then else ledger.service.pod(pod.type)).max_unavailable
                full = exceeds(limit, self.down.by_type.get(pod.type, ()), (pod.name,))
                return _held_back(pod.type, limit) if full else None
            case Rule.RECONCILED:
                text = "Mesos has not reported the state of the other instances yet"
                return None if self.reconciled else text
            case Rule.ECHO:
                return None if self.news.is_confirmed(now) else NO_ECHO
            case Rule.WRITERS:
                return blocked_by(ledger, pod.name, possible_writers(ledger, pod.name, config_id))
            case Rule.UPDATE:
                return (how := self.other_failure(pod.name)) and f"the update is paused: {how}"
            case Rule.ROOM if then and request.action is Action.RESIZE:
                return self._room(pod, then.spec, now)
            case Rule.ROOM:  # without a pending resize: that it has no room holds up nothing else
                return self._room(pod, ledger.configs[config_id].pod(pod.type), now)
            case Rule.REPOSITORY:
                return self._repository(pod, then.tasks[0], now) if then else None
            case Rule.CHECK:
                return self.checks.refusal(
                    pod, row.kind, request.tasks, request.reason, now, in_turn=not row.urgent
                )

    def _spares_drill(self, pod: Pod) -> bool:
        """Return whether an instance that serves has to stay, because a drill has taken another."""
        spared = self._ledger.announced and activities(self._ledger, pod.name, [Activity.DRILL])
        return bool(spared) and not self.down.fails(pod.name)

    def _under_way(self, request: StopRequest, stalled: bool = False) -> str:
        pod, ignored = request.pod, []
        if not self._spares_drill(pod):
            ignored.append(Activity.DRILL)
        if not request.tasks or not self.leaders.known.roles or self.down.fails(pod.name):
            ignored.append(Activity.SWITCHOVER)
        asker = request.activity or _ACTIVITIES[request.action]
        return obstacle(self._ledger, asker, pod.name, but=ignored, stalled=stalled)

    def _forbidden(self, request: StopRequest) -> str:
        ledger, spec = self._ledger, self._ledger.service.pod(request.pod.type)
        if request.action is Action.FAILOVER:
            return str(forbidden_anywhere(ledger.guardrails, spec) or "")
        return str(forbidden_volumes(ledger, spec) or "")

    def _of_leaders(self, rule: Rule, request: StopRequest, now: float) -> Reason | str | None:
        leaders, pod, tasks = self.leaders, request.pod, request.tasks
        if rule is Rule.LAST:  # one that is not ready keeps the others from stopping
            return None if pod.name in self.unready(now) else leaders.last(pod, request.ahead)
        if rule is Rule.ROLE:
            return leaders.role(pod, tasks, now)
        why = leaders.hand_over(pod, tasks, request.reason, request.together, now)
        if activities(self._ledger, pod.name, [Activity.SWITCHOVER]):
            self.checks.done(pod.name)  # its yes was for the stop of a leader
        return why

    def _too_many(self, request: StopRequest, doubts: Doubts | None = None) -> str:
        ledger, pod, down = self._ledger, request.pod, self.down
        besides = down.going() if request.besides is None else request.besides
        names = request.together or (pod.name,)
        doubtful: tuple[frozenset[str], ...] = (doubts.unready, doubts.overdue) if doubts else ()
        if request.together or ledger.rank(pod.name) is None:
            return str(too_many(ledger.service, down.current, names, besides, *doubtful) or "")
        doubtful = doubts.against(pod.name) if doubts else ()
        counted = down.names, besides, *doubtful
        if sum(map(len, counted)) + down.unnoted < ledger.service.pod(pod.type).max_unavailable:
            return ""
        if not down.unnoted and down.fails(pod.name):
            return ""
        if down.unnoted or any(pod.name in each for each in counted):
            return str(too_many(ledger.service, down.current, names, besides, *doubtful) or "")
        # An update asks for thousands that serve, and the answer is the same for each.
        key, basis = (pod.type, len(doubtful)), (down.names, doubts, tuple(besides))
        if key not in self._obstacles or self._obstacles[key][0] != basis:
            found = too_many(ledger.service, down.current, names, besides, *doubtful)
            self._obstacles[key] = basis, found.obstacle if found else ""
        obstacle = self._obstacles[key][1]
        return obstacle and f"{obstacle}, and {pod.name} would go down"

    def _starts_again(self, pod: Pod) -> bool:
        """Return whether svc.yml asks for the instance, and some task of it may still run."""
        return self._ledger.rank(pod.name) is not None and not all(t.dead for t in pod.servers)


@lru_cache(maxsize=256)
def _held_back(pod_type: str, limit: int) -> Reason:
    """In an update, thousands of instances share this reason."""
    return Reason("", most=limit, pod_type=pod_type)


def blocked_by(ledger: Ledger, name: str, writers: Sequence[Writer]) -> Reason | None:
    """Return which former or other instance may still write to its external volumes."""
    if all(writer.is_current(name) for writer in writers):
        return None  # an offer of its own agent may prove that they have ended
    since = min((writer.since for writer in writers if writer.unreachable), default=None)
    return Reason(what_to_do(ledger, name, writers), since=since)
