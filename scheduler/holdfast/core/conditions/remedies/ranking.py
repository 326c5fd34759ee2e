"""Ranks the ways out of each fault by the data that they keep."""

from collections.abc import Iterator, Mapping
from dataclasses import replace
from functools import cache, cached_property

from holdfast.core.backups.give_up import can_give_up, give_up_words
from holdfast.core.conditions.plans import next_leaving_step
from holdfast.core.conditions.remedies.earlier_data import EarlierData, accept_wrong_data
from holdfast.core.conditions.remedies.faults import Fault
from holdfast.core.conditions.remedies.peers import Peers
from holdfast.core.conditions.remedies.remedy import ALL_DATA, NO_DATA, Remedy, Way
from holdfast.core.conditions.remedies.repairs import is_out_of_reach, repairs
from holdfast.core.conditions.secret_values import ChangedSecrets
from holdfast.core.instances.copies import has_copy
from holdfast.core.instances.ownership import can_finish_adoption, is_way_back_open
from holdfast.core.plans.derive import DECOMMISSION, RECOVERY, paused_recovery
from holdfast.core.records.contents import has_only_a_part
from holdfast.core.records.pods import Pod
from holdfast.core.records.writers import hosts_of, unreachable_writers
from holdfast.core.view import View

_OF_THE_VOLUME = (Fault.WRONG_DATA, Fault.DISK_FAULTY, Fault.IMAGE_UNUSABLE)
_OF_THE_SERVER = (Fault.CRASHES, Fault.NEVER_READY)
_CHANGE_VOLUMES = (Way.GROW, Way.MOVE, Way.RETURN, Way.RESTORE)
_ORDER = {way: number for number, way in enumerate(Way)}


class Ranking:
    """The remedies for the instances of one view. `faults` has all that do not heal, by name."""

    def __init__(self, view: View, faults: Mapping[str, Fault]) -> None:
        self._view, self._faults = view, faults
        self._earlier = EarlierData(view)
        self._secrets = ChangedSecrets(view)
        self._peers = cache(lambda pod_type: Peers.of(view, pod_type, faults))

    def ways_out(self, name: str) -> tuple[Remedy, ...]:
        """Return the ways out of the instance's fault, those first that keep the most data.

        With a retired volume or a backup, the newer one comes first. Neither is offered while the
        other instances have the data, because both would take writes away from those.
        """
        pod, fault = self._view.pods[name], self._faults[name]
        found = repairs(self._view, pod, fault)
        paused = paused_recovery(self._view.orders.get(RECOVERY), name)
        if fault is Fault.CANNOT_LEAVE:
            found.append(self._without_last_steps(pod))
        elif paused:  # no other command could start the instance
            found = [each for each in found if not each.words]
            words = ("plan", "resume", *paused)
            found.append(Remedy(Way.RESUME, "Resume its recovery, which is paused", words))
        elif self._needs_other_volumes(pod, fault):
            found += self._with_other_volumes(pod, fault)
        if is_way_back_open(self._view):
            found = list(self._during_adoption(pod, found))
        return tuple(sorted(found, key=lambda each: (-each.data_until, _ORDER[each.way])))

    def _during_adoption(self, pod: Pod, found: list[Remedy]) -> Iterator[Remedy]:
        """While the way back to the old scheduler is open, only force gives a volume up."""
        is_barred = any(each.way in _CHANGE_VOLUMES for each in found)
        if is_barred and self._can_finish_adoption:
            text = "Finish the adoption, which closes the way back. Then there are more ways out"
            yield Remedy(Way.FINISH_ADOPTION, text, ("adopt", "finish"))
        for each in found:
            if each.words[:2] == ("pod", "replace"):
                text = f"{each.text}. It then cannot be given back to its old scheduler"
                words = (*each.words, "--force", "--confirm", f"{pod.name}:empty")
                yield replace(each, text=text, words=words, confirm="")
            elif each.way not in _CHANGE_VOLUMES:
                yield each
            elif not self._can_finish_adoption:
                text = f"After `holdfast adopt finish`: {each.text[0].lower()}{each.text[1:]}"
                yield Remedy(Way.BY_HAND, text, data_until=each.data_until)

    @cached_property
    def _can_finish_adoption(self) -> bool:
        return can_finish_adoption(self._view)

    def _without_last_steps(self, pod: Pod) -> Remedy:
        loses = "Data that only it has stays on its retired volume, and the service lacks it"
        if is_out_of_reach(self._view, pod):
            text = f"Remove it without its last steps. {loses}"
            return self._replacement(pod, Way.SKIP, text, NO_DATA)
        step = next_leaving_step(self._view)
        assert step is not None
        words = ("plan", "force-complete", DECOMMISSION, pod.name, step.name)
        return Remedy(Way.SKIP, f"Leave that step out. {loses}", words, data_until=NO_DATA)

    def _needs_other_volumes(self, pod: Pod, fault: Fault) -> bool:
        """Return whether the fault may lie in the instance's volumes, or keeps them away."""
        if fault is Fault.AGENT_LOST:
            return not pod.data_outlives_agent
        if fault in _OF_THE_SERVER:
            # An instance that has never served on its volumes does not fail on its own data.
            return has_copy(pod) and bool(pod.volume_ids) and not self._secrets.of(pod)
        return fault in _OF_THE_VOLUME or fault is Fault.RESTORE_FAILS

    def _with_other_volumes(self, pod: Pod, fault: Fault) -> Iterator[Remedy]:
        peers = self._peers(pod.type)
        if fault is Fault.RESTORE_FAILS:
            yield from self._instead_of_restore(pod, peers)
            return
        if pod.source is not None and pod.source.snapshot:
            yield self._replacement(pod, Way.RELOCATE, "Begin its restore anew on other volumes")
            return
        if not pod.volume_ids or has_only_a_part(pod):
            yield from self._without_volumes(pod, peers)
            return
        if fault is Fault.WRONG_DATA:
            yield accept_wrong_data(pod)
        if peers.have_lost_majority:
            yield _lost_majority(peers)
            if fault is not Fault.NEVER_READY:
                yield from self._earlier_data(pod, peers)
        elif peers.can_refill:
            text = "Give it an EMPTY volume, which the instances that serve refill"
            yield self._replacement(pod, Way.REFILL, text)
        elif peers.can_refill_later:
            yield Remedy(Way.WAIT, _refill_later(peers))
        elif fault is not Fault.NEVER_READY:  # it may be in a long recovery of the only copy
            yield from self._without_enough_peers(pod, peers)

    def _without_volumes(self, pod: Pod, peers: Peers) -> Iterator[Remedy]:
        if peers.have_lost_majority:
            yield _lost_majority(peers)
            return
        kept = "with the same external volumes" if peers.spec.external_volumes else ""
        text = f"Start it on another agent {kept}".strip()
        yield self._replacement(pod, Way.RELOCATE, text)

    def _without_enough_peers(self, pod: Pod, peers: Peers) -> Iterator[Remedy]:
        if peers.have_survivor:
            text = (
                f"Give it an EMPTY volume, and let the others refill it. Only {peers.serving} of"
                " them serve, so writes may be lost"
            )
            yield self._replacement(pod, Way.REFILL, text, self._view.at)
        else:
            text = "Start it with an EMPTY volume, without any of its data"
            yield self._replacement(pod, Way.EMPTY, text, NO_DATA)
        yield from self._earlier_data(pod, peers)

    def _earlier_data(self, pod: Pod, peers: Peers) -> Iterator[Remedy]:
        """While another instance may have all writes, `recover` takes nobody back in time."""
        for each in self._earlier.remedies(pod):
            if peers.have_survivor and each.words:
                text = f"Only if the data of the surviving instances cannot be used: {each}"
                yield Remedy(Way.BY_HAND, text, data_until=min(each.data_until, self._view.at - 1))
            else:
                yield each

    def _instead_of_restore(self, pod: Pod, peers: Peers) -> Iterator[Remedy]:
        if pod.source is not None and pod.source.service:
            return  # a copy of another service has no data of its own to return to
        if peers.can_refill and not (pod.source and pod.source.snapshot):
            yield self._replacement(pod, Way.REFILL, "Let the instances that serve refill it")
            return
        yield from self._earlier.instead_of_restore(pod)
        if can_give_up(self._view.service.pod(pod.type), pod):
            text = "Give the restore up, and start it without the backup"
            yield Remedy(Way.EMPTY, text, give_up_words(pod.name), data_until=NO_DATA)

    def _replacement(self, pod: Pod, way: Way, text: str, data_until: float = ALL_DATA) -> Remedy:
        """Return a remedy that is carried out by `pod replace`."""
        confirm = pod.name
        if data_until != ALL_DATA or pod.data_outlives_agent:
            confirm = f"{pod.name}:empty"
        if writers := unreachable_writers(self._view, pod.name, self._view.away):
            hosts = hosts_of(writers)
            text = f"Turn {hosts} off, so that it cannot write to the external volumes. {text}"
        specs = (each for each in self._view.service.pods if each.type == pod.type)
        if any(each.disruption_check for each in specs):  # it is asked about a failed one, too
            text += " (with --force if its disruption check refuses)"
        return Remedy(way, text, ("pod", "replace", pod.name), confirm, data_until)


def _refill_later(peers: Peers) -> str:
    return (
        f"Wait until {peers.spec.min_serving_copies} other instances serve, which can then refill"
        f" it. Now {peers.serving} serve"
    )


def _lost_majority(peers: Peers) -> Remedy:
    steps = peers.spec.lost_majority.rstrip(".")
    return Remedy(Way.BY_HAND, f"No replacement can join without a majority. To go on, {steps}")
