"""Searches all allowed storage classes for the volumes of instances whose records were lost.

A storage class is the operator's name for a Ceph pool. Normally the storage runner inspects only
the classes that svc.yml or the records name. After `--rebuild` has replaced lost records, that is
not enough. An instance keeps its class until a move converts it, so svc.yml does not show where its
data is. Example: svc.yml says `fast`, but `db-2` still has its volume in `slow`.

So each class that the service may use is inspected until it has listed its images once. A rebuilt
instance does not start before that, because it might choose an older volume.
"""

from collections.abc import Collection, Mapping

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.replicated import ObservedStorage
from holdfast.core.replicated.lost_restores import is_rebuilt, own_volumes
from holdfast.core.replicated.supply import retire_found_volumes


def allowed_storage_classes(
    service: str, users_by_class: Mapping[str, Collection[str] | None]
) -> set[str]:
    """Return the names of the storage classes that the service may use.

    `users_by_class` has for each class the services that may use it, or None if all services may.
    """
    return {
        storage
        for storage, users in users_by_class.items()
        if users is None or service.strip("/") in users
    }


class LostVolumeSearch:
    """The search through the storage classes that are inspected only because records were lost."""

    def __init__(self, ledger: Ledger, in_use: Collection[str], allowed: Collection[str]) -> None:
        """svc.yml or the records name the classes `in_use`. The service may use all `allowed`."""
        self._ledger = ledger
        """The service's records in memory."""
        self._classes_in_use = sorted(in_use)
        """The classes that are inspected anyway."""
        self.unsearched: set[str] = set()
        """The other classes that must still list their images. It is empty if nothing was lost."""
        if in_use and any(self._has_lost_volumes(pod) for pod in ledger.pods.values()):
            self.unsearched = set(allowed).difference(in_use)

    def classes_to_inspect(self) -> set[str]:
        """Return the unsearched classes, but only after all classes in use have answered.

        Two classes can name the same pool. A volume is recorded under the class that lists it
        first, and that should be the class of svc.yml.
        """
        if not self.unsearched or self._first_unanswered(self._classes_in_use):
            return set()
        return self.unsearched

    def on_images_listed(self, storage: str) -> bool:
        """End the search in a class whose listing was processed.

        Return whether the class is in use, so that the runner must go on inspecting it.
        """
        if storage not in self.unsearched:
            return True
        self.unsearched.remove(storage)
        ledger = self._ledger
        all_volumes = ledger.replicated.volumes.values()
        found_volumes = [volume for volume in all_volumes if volume.storage == storage]
        for volume in found_volumes:
            pod = ledger.pods.get(volume.pod)
            if pod is not None and pod.replicated_volume_ids:
                # The instance runs already, or an operator has chosen its volume. So keep the
                # volume that was just found as an ordinary retired one, which the instance never
                # takes.
                retire_found_volumes(ledger, volume.pod, volume.path)
        return bool(found_volumes)

    def on_inspection_failed(self, storage: str) -> None:
        """End the search in a class that fails, unless an instance still lacks its volumes."""
        if storage not in self.unsearched:
            return
        if not any(self._awaits_its_volumes(pod) for pod in self._ledger.pods.values()):
            self.unsearched.remove(storage)

    def why_instance_waits(self, instance: str) -> str | None:
        """Return why the instance must wait for the search; None if it need not wait."""
        ledger = self._ledger
        pod = ledger.pods.get(instance)
        if pod is None or not self._awaits_its_volumes(pod):
            return None
        storage = self._first_unanswered((*self._classes_in_use, *sorted(self.unsearched)))
        if not storage:
            return None

        why = f"its records were lost, and {ledger.replicas.why_unavailable(storage)}"
        is_failing = ledger.replicas.storages.get(storage, ObservedStorage()).failure is not None
        used_volumes = [volume for volume in own_volumes(ledger, instance) if volume.used]
        if not is_failing or not used_volumes:
            return why
        newest = max(used_volumes, key=lambda volume: volume.epoch)  # Epochs number the launches.
        return (
            f"{why}. Its newest volume may be there. If {instance} has never used that class,"
            f" `holdfast volumes restore {newest.id}` continues with the newest one that was found"
        )

    def _has_lost_volumes(self, pod: Pod) -> bool:
        """Return whether the records lack a replicated volume of the instance."""
        if self._awaits_its_volumes(pod):
            return True
        return any(id_ not in self._ledger.replicated.volumes for id_ in pod.replicated_volume_ids)

    def _awaits_its_volumes(self, pod: Pod) -> bool:
        """Return whether the instance is rebuilt, and needs replicated volumes to start."""
        if not is_rebuilt(pod) or pod.reservation is not None:
            return False
        # `position_if_wanted` is None if svc.yml no longer has the instance.
        is_wanted = self._ledger.position_if_wanted(pod.name) is not None
        return is_wanted and bool(self._ledger.service.pod(pod.type).replicated_volumes)

    def _first_unanswered(self, storages: Collection[str]) -> str | None:
        """Return the first of these classes that has never listed its images; None if all have."""
        for storage in storages:
            if self._ledger.replicas.storages.get(storage, ObservedStorage()).images is None:
                return storage
        return None
