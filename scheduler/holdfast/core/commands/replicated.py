"""The commands that take an instance with replicated volumes off its agent."""

from collections.abc import Callable, Container, Mapping

from holdfast.core import orders as od
from holdfast.core.backups.room import must_fit_storage
from holdfast.core.disruption.gate import FORCE_SKIPS, Action, Rule
from holdfast.core.errors import CannotRestore, Conflict
from holdfast.core.instances.availability import away_since
from holdfast.core.instances.replace import ORDERED, known_pod
from holdfast.core.offers.unreachable_agents import UnreachableAgents
from holdfast.core.records.ledger import Ledger
from holdfast.core.replicated import orders
from holdfast.core.replicated.failover import fail_over
from holdfast.core.replicated.near_copy import pass_over
from holdfast.core.replicated.runner import StorageRunner
from holdfast.service.backup_fit import MB
from holdfast.service.model import PodSpec

LOOK_SECONDS = 10.0
"""So long a restore waits for a new answer of the storage before it stops an instance."""

REMEMBERED_SECONDS = 3600.0

PassGate = Callable[[Action, str, float, Container[Rule]], None]
"""Refuses or defers the command unless the instance may stop, apart from the given rules."""


class ReplicatedCommands:
    """Each method returns the answer, or raises CommandRefused."""

    def __init__(
        self,
        ledger: Ledger,
        unreachable: UnreachableAgents,
        storage: StorageRunner,
        new_id: Callable[[], str],
        pass_gate: PassGate,
        has_left: Callable[[str, float], str],
    ) -> None:
        """`has_left` is told that an instance has left its agent, and returns what it waits for."""
        self._ledger, self._unreachable, self._new_id = ledger, unreachable, new_id
        self._pass_gate, self._has_left = pass_gate, has_left
        self._storage = storage
        self._began: dict[str, float] = {}
        """By the id of a restore, when it was first tried."""

    def fail_over(self, command: od.FailOverPod, now: float) -> str:
        """Have an instance start on another agent, without a word of its own."""
        ledger, name = self._ledger, command.target
        pod = known_pod(ledger, name)
        if not pod.replicated:
            raise Conflict(
                f"{name} has no replicated volume, so its data cannot follow it. Nothing was"
                " changed. `holdfast recover` tells what can be done"
            )
        if ledger.rank(name) is None:
            raise Conflict(f"{name} is being decommissioned. Nothing was changed")
        if pod.reservation is None:
            raise Conflict(f"{name} has no agent to leave. `holdfast explain {name}` tells why")
        serves = pod.has_live_tasks and away_since(pod, self._unreachable.away) is None
        if serves and not command.force:
            raise Conflict(
                f"{name} runs on {pod.reservation.hostname}, as far as Mesos knows. Nothing was"
                f" changed. `holdfast pod move {name}` stops it cleanly first. If that machine"
                " hangs, repeat the command with --force: writes that it has not synced are lost"
            )
        self._pass_gate(Action.FAILOVER, name, now, FORCE_SKIPS if command.force else ())
        pass_over(ledger, pod.reservation.agent_id, f"{name} has just failed over from it", now)
        return fail_over(ledger, name, ORDERED.text, self._new_id, now) + self._has_left(name, now)

    def restore(self, command: od.RestoreVolume, now: float) -> str | None:
        """Have an instance start on a volume that it has left, or on a copy of a snapshot.

        Return None while the storage is asked whether it still has that.
        """
        name = orders.instance_of(self._ledger, command.target, now)
        ids = {} if command.force else orders.together(self._ledger, command.target)
        pod = self._ledger.pods.get(name)
        runs = pod is not None and not all(task.dead for task in pod.tasks)
        if (runs or ids) and not self._has_looked(command, bool(ids), now):
            return None
        if ids:
            return self._restore_all(ids, now)
        if "@" in command.target and not command.force:
            self._require_room(*orders.copies_for(self._ledger, command.target, now))
        self._pass_gate(Action.RESTORE, name, now, FORCE_SKIPS if command.force or not runs else ())
        text = orders.restore(self._ledger, command.target, self._new_id, now)
        return text + self._has_left(name, now)

    def require_new_volumes(self, name: str) -> None:
        """Raise Conflict if a running instance would be replaced by one that gets no volume."""
        pod = self._ledger.pods.get(name)
        if pod is not None and pod.has_live_tasks and self._ledger.rank(name) is not None:
            self._require_room(self._ledger.service.pod(pod.type), 0)

    def _require_room(self, spec: PodSpec, megabytes: int) -> None:
        try:
            must_fit_storage(self._ledger.replicas, spec, megabytes * MB)
        except CannotRestore as refusal:
            raise Conflict(f"Nothing was changed: {refusal}") from None

    def _has_looked(self, command: od.RestoreVolume, with_others: bool, now: float) -> bool:
        """Return whether the storage has told what it has since the command came.

        With `--force` an instance would return alone, not `with_others`."""
        self._began = {id_: at for id_, at in self._began.items() if now - at < REMEMBERED_SECONDS}
        began = self._began.setdefault(command.id, now)
        storage = orders.storage_of(self._ledger, command.target, now)
        is_over = now - began >= LOOK_SECONDS
        if self._storage.has_answered(storage, began) or (is_over and command.force):
            return True
        if is_over:
            forced = "" if with_others else ", or go on without that with --force"
            raise Conflict(
                f"storage {storage} has not confirmed in time that it has {command.target}. Nothing"
                f" was changed. Repeat the command{forced}"
            )
        return False

    def _restore_all(self, ids: Mapping[str, str], now: float) -> str:
        """All stop, so neither budget nor checks apply, as when a backup was restored."""
        for name, id_ in ids.items():
            orders.instance_of(self._ledger, id_, now)
            self._pass_gate(Action.RESTORE_ALL, name, now, FORCE_SKIPS)
        text = orders.restore_all(self._ledger, ids, self._new_id, now)
        return text + "".join(self._has_left(name, now) for name in ids)
