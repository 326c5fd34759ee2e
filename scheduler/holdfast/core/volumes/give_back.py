"""Carries out `holdfast volumes restore`, which returns an instance to data that it has left.

When an instance leaves its volumes, for example in `pod replace`, they are *retired* and kept.
This command gives them back, and retires the instance's present volumes in turn, so nothing is
lost. This module has the checks that hold for both kinds of volume. A `Keeper` does the rest: one
for local volumes on agents, and one for replicated volumes in Ceph.

Instances that left their data together, as in the restore of a backup, form a *group*. They also
return together. If one returned alone, the others would replicate their newer data over its older
data.
"""

from collections.abc import Callable, Collection, Container, Sequence
from dataclasses import dataclass
from typing import Protocol

from holdfast.core.disruption.stop_rules import FORCE_SKIPS, StopAction, StopRule
from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances.encryption import why_key_missing
from holdfast.core.instances.replace import replace_pod
from holdfast.core.instances.volumes import AnyVolume
from holdfast.core.operator_commands import RestoreVolume
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.restore_groups import returns_as_group, why_group_cannot_return
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE
from holdfast.service.instance_names import type_and_index, type_of
from holdfast.service.policy.breach import Breach

VOLUME_IS_KEPT = "Nothing was changed, and the volume is kept"

PassGate = Callable[[StopAction, str, float, Container[StopRule]], None]
"""Asks the *gate*, which decides whether an instance may stop, and raises CommandRefused if not.
The arguments are the action, the instance's name, the time, and the gate's rules to skip."""

MayStop = Callable[[Collection[StopRule]], None]
"""Asks the gate in the same way for all instances that return. It takes the rules to skip."""


@dataclass(frozen=True, slots=True)
class FormerData:
    """The retired volumes, or the snapshot, to which one instance would return."""

    pod: str
    """The name of the instance."""
    id: str
    """The id by which their keeper finds them."""
    volumes: Sequence[AnyVolume]
    how: str
    """A description of the return that continues "db-0 cannot ..." in a refusal."""
    breach: Breach | None
    """Why the site's policy forbids the return, or None."""
    is_half_copy: bool
    """Whether they were the target of a move that did not finish."""
    is_half_restored: bool
    """Whether a restore from a backup was filling them, and did not finish."""

    def refusal(self, why: object) -> Conflict:
        """Return the error that refuses this return for the given reason."""
        return Conflict(f"{self.pod} cannot {self.how}: {why}. {VOLUME_IS_KEPT}")


class Keeper(Protocol):
    """The part of the command that depends on the kind of volume."""

    def find(self, target: str, now: float) -> FormerData | None:
        """Return the retired data that `target` names, or None if this keeper has none."""

    def left_together(self, former: FormerData) -> list[FormerData]:
        """Return the data of each instance of the same group that svc.yml still asks for.

        The list is empty if the instance left its data alone.
        """

    def is_ready(
        self,
        command: RestoreVolume,
        returning: Sequence[FormerData],
        is_group: bool,
        may_stop: MayStop,
        now: float,
    ) -> bool:
        """Return True once the data is known to exist and the instances may stop.

        Return False while that is being found out. With `is_group`, all instances of the pod type
        will stop. Raises CommandRefused.
        """

    def give_back(self, former: FormerData, reason: Cause | None, now: float) -> str:
        """Retire the instance's present volumes, give it the former ones, and return the reply.

        `reason` is stored with the newly retired volumes. It is given only for a group.
        """


@dataclass(frozen=True, slots=True)
class RestoreVolumeHandler:
    """The handler of `volumes restore`."""

    ledger: Ledger
    """The service's records."""
    keepers: Sequence[Keeper]
    new_id: Callable[[], str]
    pass_gate: PassGate
    has_left: Callable[[str, float], str]
    """Is called with the name of each instance that has left its present agent. It returns a
    further sentence for the reply, on what the instance waits for, or ""."""
    end_restore_for: Callable[[str, float], str]
    """Gives up a failed restore that was to fill the named instance, which has now returned. It
    returns a further sentence for the reply, or "" if there was no such restore."""

    def carry_out(self, command: RestoreVolume, now: float) -> str | None:
        """Carry out the command, and return the reply. Raises CommandRefused.

        Return None while it is unknown whether the data still exists. The core then tries the
        command again in its next step.
        """
        keeper, named = self._find(command.target, now)
        is_in_definition = self.ledger.position_if_wanted(named.pod) is not None
        # `--force` returns only the named instance, even if it is in a group.
        returns_alone = command.force or not is_in_definition
        group = [] if returns_alone else self._group_of(keeper, named)
        returning = group or [named]
        for former in returning:
            _require_usable(self.ledger, former)
            _require_in_definition(self.ledger, former.pod)

        # A group stops all at once, so the gate applies no `max-unavailable` to RESTORE_ALL.
        action = StopAction.RESTORE_ALL if group else StopAction.RESTORE
        # With `--force`, or if the instance is down anyway, the gate skips some of its rules.
        always_skipped = FORCE_SKIPS if command.force or not may_run(self.ledger, named.pod) else ()

        def may_stop(skipped: Collection[StopRule]) -> None:
            for former in returning:
                self.pass_gate(action, former.pod, now, {*always_skipped, *skipped})

        if not keeper.is_ready(command, returning, bool(group), may_stop, now):
            return None
        if group:
            reply = self._give_back_group(keeper, group, now)
        else:
            reply = keeper.give_back(named, None, now)
        reply += "".join(self.has_left(former.pod, now) for former in returning)
        return reply + self.end_restore_for(named.pod, now)

    def _find(self, target: str, now: float) -> tuple[Keeper, FormerData]:
        """Return the retired data that `target` names, with its keeper. Raises CommandRefused."""
        for keeper in self.keepers:
            former = keeper.find(target, now)
            if former is not None:
                return keeper, former
        for name, pod in self.ledger.pods.items():
            if target in pod.volume_ids:
                raise Conflict(f"{name} already uses volume {target}; there is nothing to restore")
        raise NotFound(
            f"there is no retired volume {target}; `holdfast volumes list` shows all. Nothing was"
            f" changed. A quarantined volume is unknown to the records: {OUTDATED_RECORDS_ADVICE}",
        )

    def _group_of(self, keeper: Keeper, named: FormerData) -> list[FormerData]:
        """Return the group that returns with the named data, or [] if that returns alone.

        Raises Conflict if too little of the group is left.
        """
        spec = self.ledger.service.pod(type_of(named.pod))
        group = keeper.left_together(named)
        members = {former.pod for former in group}
        if not group or not returns_as_group(spec, members):
            return []
        if why := why_group_cannot_return(spec, members, named.pod):
            raise Conflict(
                f"{why}. {VOLUME_IS_KEPT}. Restore a backup instead. If none is left, `--force`"
                f" returns {named.pod} alone"
            )
        return group

    def _give_back_group(self, keeper: Keeper, group: Sequence[FormerData], now: float) -> str:
        """Return a group to its data, and return the reply.

        The other instances of the pod type have newer data, so they start with empty volumes.
        """
        pod_type = type_of(group[0].pod)
        names = {former.pod for former in group}
        text = f"returned to their former data: all instances of {pod_type}"
        reason = Cause(CauseCode.ALL_RETURNED, text)
        replies = [keeper.give_back(former, reason, now) for former in group]
        for pod in list(self.ledger.pods.values()):
            if pod.type == pod_type and pod.name not in names and pod.holds_anything:
                replies.append(replace_pod(self.ledger, pod.name, self.new_id, now, reason))
        return f"all instances of {pod_type} stop first. " + ". ".join(replies)


def may_run(ledger: Ledger, name: str) -> bool:
    """Return whether the instance has a task that is not known to have ended."""
    return name in ledger.pods and not all(task.dead for task in ledger.pods[name].tasks)


def _require_in_definition(ledger: Ledger, name: str) -> None:
    """Raise Conflict if svc.yml does not ask for the instance, which would be stopped at once."""
    if ledger.position_if_wanted(name) is not None:
        return
    pod_type, index = type_and_index(name)
    spec = next((spec for spec in ledger.service.pods if spec.type == pod_type), None)
    why = (
        f"there is no pod {pod_type}" if spec is None else f"`count` of {pod_type} is {spec.count}"
    )
    raise Conflict(
        f"svc.yml does not ask for {name}: {why}. {VOLUME_IS_KEPT}. Raise `count` to at least"
        f" {index + 1}, then repeat the command",
    )


def _require_usable(ledger: Ledger, former: FormerData) -> None:
    """Raise Conflict if the data is incomplete, forbidden by the policy, or lacks its key."""
    name, ids = former.pod, [volume.id for volume in former.volumes]
    if former.is_half_copy:
        raise Conflict(
            f"volume {ids[0]} was the target of a move of {name} that did not finish, so nothing"
            " can start on it. Nothing was changed"
        )
    if marked := [id_ for id_ in ids if id_ in ledger.destroy_intents]:
        raise Conflict(
            f"volume {', '.join(marked)} of {name} is marked for destruction, and {name} cannot"
            " run with a part of its data. Nothing was changed",
        )
    if ids and former.is_half_restored:
        raise Conflict(
            f"volume {ids[0]} of {name} is half restored, so nothing can start on it. Nothing was"
            " changed. Choose another one of `holdfast volumes list`, or restore a backup of"
            " `holdfast backup list`"
        )
    if former.breach:
        raise former.refusal(former.breach)
    if for_key := why_key_missing(ledger.keys, former.volumes):
        raise former.refusal(f"it would wait {for_key}")
