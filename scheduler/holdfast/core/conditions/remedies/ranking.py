"""Selects the remedies for a pod instance's lasting fault, and sorts them by the data they keep.

A lasting fault is a fault that restarts will not end, such as a lost agent. A remedy is one way out
of the fault, with the `holdfast` command that takes that way. `advice.py` shows the result to
operators. The code reads the view, a snapshot of the service.

Every fault has repairs that keep all data, such as "bring the agent back". If the fault may lie in
the instance's volumes, or keeps them out of reach, remedies with other volumes are added:

- If the other instances have the data, they refill an empty volume. Older data is not offered then,
  because a return to older data would take writes away from those instances.
- Otherwise the instance can return to a backup, a snapshot, or a retired volume (a volume that it
  has left before). The newer data comes first.
- The last resort is an empty volume.

Each remedy has `data_until`, the time of the newest write that it keeps. That is ALL_DATA
(infinity) if it loses nothing, and NO_DATA (minus infinity) if it keeps nothing. Its `way` is its
kind. A remedy without `arguments` has no command, and only describes what a person can do.
"""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache, cached_property

from holdfast.core.backups.give_up import (
    can_give_up_restore,
    describe_start_without_backup,
    give_up_arguments,
)
from holdfast.core.conditions.changed_secrets import ChangedSecrets
from holdfast.core.conditions.plans import next_decommission_step
from holdfast.core.conditions.remedies.earlier_data import EarlierData, accept_wrong_data
from holdfast.core.conditions.remedies.faults import LastingFault
from holdfast.core.conditions.remedies.peers import PeerCopies
from holdfast.core.conditions.remedies.remedy import ALL_DATA, NO_DATA, Remedy, RemedyKind
from holdfast.core.conditions.remedies.repairs import is_agent_unreachable, repairs_for
from holdfast.core.instances.copies import has_copy
from holdfast.core.instances.ownership import can_finish_adoption, has_adoption_started
from holdfast.core.plans.derive import DECOMMISSION, RECOVERY, find_recovery_pause
from holdfast.core.records.external_writers import unreachable_writers, writer_hosts
from holdfast.core.records.pods import Pod
from holdfast.core.records.retired_contents import has_only_partial_restore
from holdfast.core.view import View

_FAULTS_OF_VOLUMES = (
    LastingFault.WRONG_DATA,
    LastingFault.DISK_FAULTY,
    LastingFault.IMAGE_UNUSABLE,
)
"""The faults that certainly lie in the volumes."""

_FAULTS_OF_SERVER = (LastingFault.CRASHES, LastingFault.NEVER_READY)
"""The faults of the server whose cause may be the data on the volumes."""

_KINDS_THAT_CHANGE_VOLUMES = (
    RemedyKind.GROW,
    RemedyKind.MOVE,
    RemedyKind.RETURN,
    RemedyKind.RESTORE,
)
"""The kinds of remedies that the scheduler refuses during an adoption, in which it takes the
instances over from dcos-commons or Marathon."""

_POSITION_OF_KIND = {kind: position for position, kind in enumerate(RemedyKind)}
"""The preference among remedies that keep the same data. A lower position is preferred."""


class RemedyRanking:
    """The search for the remedies of all instances in one view, with caches for shared results."""

    def __init__(self, view: View, fault_by_instance: Mapping[str, LastingFault]) -> None:
        self._view = view
        """The snapshot of the service."""
        self._fault_by_instance = fault_by_instance
        """All lasting faults of the service, by the name of the instance."""
        self._earlier_data = EarlierData(view)
        """Finds the backups, snapshots and retired volumes that an instance can return to."""
        self._changed_secrets = ChangedSecrets(view)
        """Finds the secrets whose change may be the cause of a failure."""
        self._peers_of_type = cache(
            lambda pod_type: PeerCopies.count_in(view, pod_type, fault_by_instance)
        )
        """Returns how many instances of a pod type have an intact copy of the data."""

    def remedies_for(self, name: str) -> tuple[Remedy, ...]:
        """Return the remedies for the instance's fault. The first remedy keeps the most data.

        1. Begin with the repairs, which keep all data.
        2. Add a way to finish a stuck removal, or to resume a paused recovery, or else the remedies
           with other volumes.
        3. During an adoption, change or drop the remedies that the scheduler would refuse.
        4. Sort them.
        """
        pod = self._view.pods[name]
        fault = self._fault_by_instance[name]
        remedies = repairs_for(self._view, pod, fault)
        paused_plan_and_phase = find_recovery_pause(self._view.plan_overrides.get(RECOVERY), name)
        if fault is LastingFault.CANNOT_LEAVE:
            remedies.append(self._skip_last_steps(pod))
        elif paused_plan_and_phase:
            # While the recovery is paused, no other command could start the instance.
            remedies = [remedy for remedy in remedies if not remedy.arguments]
            arguments = ("plan", "resume", *paused_plan_and_phase)
            remedies.append(
                Remedy(RemedyKind.RESUME, "Resume its recovery, which is paused", arguments)
            )
        elif self._needs_other_volumes(pod, fault):
            remedies += self._with_other_volumes(pod, fault)
        if has_adoption_started(self._view):
            remedies = list(self._adapt_to_adoption(pod, remedies))
        remedies.sort(key=lambda remedy: (-remedy.data_until, _POSITION_OF_KIND[remedy.way]))
        return tuple(remedies)

    def _adapt_to_adoption(self, pod: Pod, remedies: list[Remedy]) -> Iterator[Remedy]:
        """Yield the remedies in the form in which they work during an adoption.

        In an adoption, Holdfast takes the instances over from dcos-commons or Marathon. Until the
        adoption is finished, each instance can be given back, so its volumes must not change. Only
        a forced replacement gives up a volume.

        So a replacement gets `--force`. Other remedies that change volumes give way to "finish the
        adoption" if that is possible now, and otherwise lose their command.
        """
        has_refused_remedy = any(remedy.way in _KINDS_THAT_CHANGE_VOLUMES for remedy in remedies)
        if has_refused_remedy and self._can_finish_adoption:
            text = "Finish the adoption, which closes the way back. Then there are more ways out"
            yield Remedy(RemedyKind.FINISH_ADOPTION, text, ("adopt", "finish"))
        for remedy in remedies:
            if remedy.arguments[:2] == ("pod", "replace"):
                text = f"{remedy.text}. It then cannot be given back to its old scheduler"
                forced = (*remedy.arguments, "--force", "--confirm", f"{pod.name}:empty")
                yield replace(remedy, text=text, arguments=forced, confirm="")
            elif remedy.way not in _KINDS_THAT_CHANGE_VOLUMES:
                yield remedy
            elif not self._can_finish_adoption:
                # The remedy is not possible yet, so it is only mentioned, without its command.
                text = f"After `holdfast adopt finish`: {remedy.text[0].lower()}{remedy.text[1:]}"
                yield Remedy(RemedyKind.BY_HAND, text, data_until=remedy.data_until)

    @cached_property
    def _can_finish_adoption(self) -> bool:
        return can_finish_adoption(self._view)

    def _skip_last_steps(self, pod: Pod) -> Remedy:
        """Return the remedy that removes an instance without the steps that hand its data over."""
        loss = "Data that only it has stays on its retired volume, and the service lacks it"
        # On an unreachable agent, `pod replace` ends the removal. Otherwise the step is forced.
        if is_agent_unreachable(self._view, pod):
            text = f"Remove it without its last steps. {loss}"
            return self._replacement(pod, RemedyKind.SKIP, text, NO_DATA)
        step = next_decommission_step(self._view)
        assert step is not None
        arguments = ("plan", "force-complete", DECOMMISSION, pod.name, step.name)
        return Remedy(
            RemedyKind.SKIP, f"Leave that step out. {loss}", arguments, data_until=NO_DATA
        )

    def _needs_other_volumes(self, pod: Pod, fault: LastingFault) -> bool:
        """Return whether the fault may lie in the volumes, or keeps the volumes out of reach."""
        if fault is LastingFault.AGENT_LOST:
            return not pod.data_outlives_agent  # Any agent can attach a replicated volume.
        if fault in _FAULTS_OF_SERVER:
            # An instance that has never served on its volumes does not fail because of its data.
            # `has_copy` means that it has been deployed, and is not being replaced or restored.
            has_served_on_volumes = has_copy(pod) and bool(pod.volume_ids)
            # A changed secret is a more likely cause than the data.
            return has_served_on_volumes and not self._changed_secrets.hints_for(pod)
        return fault in _FAULTS_OF_VOLUMES or fault is LastingFault.RESTORE_FAILS

    def _with_other_volumes(self, pod: Pod, fault: LastingFault) -> Iterator[Remedy]:
        """Yield the remedies that give the instance other volumes or other data.

        The cases are: the restore itself fails; another fault has hit the instance during a
        restore; the instance has no data of its own; or it has data that it must give up.
        """
        peers = self._peers_of_type(pod.type)
        if fault is LastingFault.RESTORE_FAILS:
            yield from self._instead_of_restore(pod, peers)
        elif _is_restoring_known_backup(pod):
            yield self._replacement(
                pod, RemedyKind.RELOCATE, "Begin its restore anew on other volumes"
            )
        elif not pod.volume_ids or has_only_partial_restore(pod):
            # The instance has no volumes, or they have nothing but a part of a backup.
            yield self._without_own_data(pod, peers)
        else:
            yield from self._instead_of_own_data(pod, fault, peers)

    def _without_own_data(self, pod: Pod, peers: PeerCopies) -> Remedy:
        """Return the remedy for an instance that has no data on its agent that is worth keeping."""
        if peers.have_lost_majority:
            return _lost_majority_remedy(peers)
        kept = "with the same external volumes" if peers.spec.external_volumes else ""
        text = f"Start it on another agent {kept}".strip()
        return self._replacement(pod, RemedyKind.RELOCATE, text)

    def _instead_of_own_data(
        self, pod: Pod, fault: LastingFault, peers: PeerCopies
    ) -> Iterator[Remedy]:
        """Yield the remedies for an instance whose own data is lost, unreachable or suspect.

        What is offered depends on the other instances of the pod type, the peers:

        1. They need a majority and have lost it: the manual steps of svc.yml, and older data.
        2. Enough of them serve: an empty volume, which they refill.
        3. Enough of them can serve again: wait for them.
        4. Otherwise: an empty volume that may lose writes, and older data.
        """
        # A server that never becomes ready may be in a long recovery of the only copy. So no remedy
        # that loses writes is offered for it.
        may_lose_writes = fault is not LastingFault.NEVER_READY
        if fault is LastingFault.WRONG_DATA:
            yield accept_wrong_data(pod)
        if peers.have_lost_majority:
            yield _lost_majority_remedy(peers)
            if may_lose_writes:
                yield from self._with_earlier_data(pod, peers)
        elif peers.can_refill:
            text = "Give it an EMPTY volume, which the instances that serve refill"
            yield self._replacement(pod, RemedyKind.REFILL, text)
        elif peers.can_refill_later:
            text = (
                f"Wait until {peers.spec.min_serving_copies} other instances serve, which can then"
                f" refill it. Now {peers.serving} serve"
            )
            yield Remedy(RemedyKind.WAIT, text)
        elif may_lose_writes:
            yield self._empty_volume_without_enough_peers(pod, peers)
            yield from self._with_earlier_data(pod, peers)

    def _empty_volume_without_enough_peers(self, pod: Pod, peers: PeerCopies) -> Remedy:
        """Return the remedy with an empty volume, if too few peers are left for a safe refill.

        A survivor is a peer with an intact copy. That copy may lack the last writes, so the refill
        ranks as keeping the data until now, and not as ALL_DATA.
        """
        if peers.have_survivor:
            text = (
                f"Give it an EMPTY volume, and let the others refill it. Only {peers.serving} of"
                " them serve, so writes may be lost"
            )
            return self._replacement(pod, RemedyKind.REFILL, text, data_until=self._view.taken_at)
        text = "Start it with an EMPTY volume, without any of its data"
        return self._replacement(pod, RemedyKind.EMPTY, text, NO_DATA)

    def _with_earlier_data(self, pod: Pod, peers: PeerCopies) -> Iterator[Remedy]:
        """Yield the remedies that return to a backup, a snapshot or a retired volume.

        While another instance may have all writes, `holdfast recover` must not return to older
        data. Such a remedy is then only described, and ranks below a refill from that instance.
        """
        for remedy in self._earlier_data.remedies_for(pod):
            if peers.have_survivor and remedy.arguments:
                text = f"Only if the data of the surviving instances cannot be used: {remedy}"
                just_below_refill = self._view.taken_at - 1
                data_until = min(remedy.data_until, just_below_refill)
                yield Remedy(RemedyKind.BY_HAND, text, data_until=data_until)
            else:
                yield remedy

    def _instead_of_restore(self, pod: Pod, peers: PeerCopies) -> Iterator[Remedy]:
        """Yield the alternatives to a restore that fails."""
        if pod.restore_source is not None and pod.restore_source.service:
            return  # The backup is of another service, so this instance has no earlier data.
        if peers.can_refill and not _is_restoring_known_backup(pod):
            yield self._replacement(
                pod, RemedyKind.REFILL, "Let the instances that serve refill it"
            )
            return
        yield from self._earlier_data.instead_of_restore(pod)
        spec = self._view.service.pod(pod.type)
        if can_give_up_restore(spec, pod):
            text = f"Give the restore up, and start it {describe_start_without_backup(spec, pod)}"
            yield Remedy(RemedyKind.EMPTY, text, give_up_arguments(pod.name), data_until=NO_DATA)

    def _replacement(
        self, pod: Pod, kind: RemedyKind, text: str, data_until: float = ALL_DATA
    ) -> Remedy:
        """Return a remedy that `holdfast pod replace` applies: the instance gets empty volumes."""
        view = self._view
        # The command needs `--confirm db-0`. If it gives up writes or a replicated volume, it needs
        # `--confirm db-0:empty`.
        gives_up_data = data_until != ALL_DATA or pod.data_outlives_agent
        confirmation = f"{pod.name}:empty" if gives_up_data else pod.name
        if writers := unreachable_writers(view, pod.name, view.unreachable_agents):
            hosts = writer_hosts(writers)
            text = f"Turn {hosts} off, so that it cannot write to the external volumes. {text}"
        # svc.yml can define a disruption check, by which the service can refuse a stop. The
        # scheduler asks it before each replacement, even of a failed instance.
        if any(spec.type == pod.type and spec.disruption_check for spec in view.service.pods):
            text += " (with --force if its disruption check refuses)"
        return Remedy(kind, text, ("pod", "replace", pod.name), confirmation, data_until)


def _is_restoring_known_backup(pod: Pod) -> bool:
    """Return whether the instance is being restored, and its record has the id of the backup."""
    return pod.restore_source is not None and bool(pod.restore_source.snapshot)


def _lost_majority_remedy(peers: PeerCopies) -> Remedy:
    """Return the manual steps that svc.yml gives under `lost-majority`."""
    steps = peers.spec.lost_majority.rstrip(".")
    return Remedy(
        RemedyKind.BY_HAND, f"No replacement can join without a majority. To go on, {steps}"
    )
