"""Checks replicated volumes (images in Ceph) against the operator's policy.

The policy puts each service into a *data class*. The rules of that class are the service's
*guardrails*. They can limit the storage classes (Ceph pools) that the service uses, require
encryption, require a number of copies and zones, and forbid clones of other services' data.

The checks run before a volume is created, and before an instance returns to an old volume. Each
returns a `Breach`, which names the broken rule, or None if the policy allows the volume. No command
of an operator overrules a breach.
"""

from collections.abc import Iterator, Mapping

from holdfast.agent.ceph.rules.requests import Source
from holdfast.core.placement.guardrails import new_volumes_breach
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import Replicas, ReplicatedVolume
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.guardrails import Guardrails

_DOMAINS_WITHIN_A_ZONE = ("osd", "host", "chassis")
"""Ceph's failure domains with which all copies of a block may be in one zone."""


def pod_volumes_breach(ledger: Ledger, spec: PodSpec) -> Breach | None:
    """Return the breach that forbids new volumes for a pod type, be they local or replicated."""
    guardrails = ledger.guardrails
    if not guardrails.applies:
        return None
    # First the rules on the definition itself, and then those on the state of each pool.
    if breach := new_volumes_breach(guardrails, spec):
        return breach
    for volume_spec in spec.replicated_volumes:
        if breach := _first_pool_breach(ledger, volume_spec.storage):
            return breach
    return None


def volume_creation_breach(
    ledger: Ledger, storage: str, encrypted: bool, source: Source | None = None
) -> Breach | None:
    """Return the breach that forbids a new volume in the storage class `storage`.

    `source` is the snapshot that the volume is cloned from; None for an empty volume.
    """
    guardrails = ledger.guardrails
    if breach := guardrails.storage_class(storage):
        return breach
    if guardrails.rules.encryption_at_rest and not encrypted:
        text = f"class {guardrails.class_name} requires encryption, which the volume lacks"
        return Breach(Rule.ENCRYPTION_AT_REST, text)
    if source is not None and source.service.strip("/") != ledger.service.name.strip("/"):
        breach = clone_breach(guardrails, source.service, storage, ledger.data_classes)
        if breach is not None:
            return breach
    return _first_pool_breach(ledger, storage)


def volume_return_breach(ledger: Ledger, volume: ReplicatedVolume) -> Breach | None:
    """Return the breach that forbids a start on this old volume, or on a clone of its snapshot."""
    breach = volume_creation_breach(ledger, volume.storage, volume.encryption is not None)
    if breach is None and volume.foreign:
        # The volume is foreign: it may be from another installation with this service's name, which
        # may have had another data class. So judge it like a clone of an unknown service.
        return clone_breach(ledger.guardrails, ledger.service.name, volume.storage, {})
    return breach


def clone_breach_messages(
    guardrails: Guardrails, spec: ServiceSpec, data_classes: Mapping[str, str]
) -> Iterator[str]:
    """Yield a message for each forbidden clone that the svc.yml of a new service asks for.

    `data_classes` has the data class of each service of this framework, by the service's name.
    """
    for pod_spec in spec.pods:
        for volume_spec in pod_spec.replicated_volumes:
            clone = volume_spec.clone
            if clone is None:
                continue
            breach = clone_breach(guardrails, clone.service, volume_spec.storage, data_classes)
            if breach is not None:
                yield f"pods.{pod_spec.type}: {breach}"


def clone_breach(
    guardrails: Guardrails, source_service: str, storage: str, data_classes: Mapping[str, str]
) -> Breach | None:
    """Return the breach that forbids a clone of the data of `source_service`.

    The source's data class is known if the policy assigns one, or if `data_classes` has the source.
    That mapping has the services of this framework. A volume does not show its data class, so any
    other source may have each data class that is allowed to use `storage`.

    `guardrails.reads` allows the clone only if this service has all rules of each such class.
    """
    policy = guardrails.policy
    source_name = source_service.strip("/")
    if source_name in data_classes or policy.assigned(source_name):
        source_class = data_classes.get(source_name, "")
        return guardrails.reads(f"the data of {source_name}", source_name, [source_class])
    possible_classes = [
        data_class.name
        for data_class in policy.classes.values()
        if data_class.storage_classes is None or storage in data_class.storage_classes
    ]
    description = f"until `services` of the policy lists {source_name}, its data"
    return guardrails.reads(description, source_name, possible_classes or [guardrails.class_name])


def pool_breaches(guardrails: Guardrails, replicas: Replicas, storage: str) -> Iterator[Breach]:
    """Yield the breaches of a storage class whose pool has too few copies or zones.

    Yield nothing until Ceph has reported the state of the pool.
    """
    observed = replicas.storages.get(storage)
    if observed is None or observed.pool is None:
        return
    pool = observed.pool
    rules = guardrails.rules
    class_requires = f"class {guardrails.class_name} requires"

    if pool.copies < rules.min_copies:
        text = (
            f"{class_requires} {rules.min_copies} copies, but storage {storage} keeps {pool.copies}"
        )
        command = f"ceph osd pool set {pool.pool} size {rules.min_copies}"
        yield Breach(Rule.MIN_COPIES, text, what=storage, commands=(command,))

    if pool.failure_domain in _DOMAINS_WITHIN_A_ZONE:
        guaranteed_zones = 1
    else:
        guaranteed_zones = min(pool.copies, len(pool.zones))
    if guaranteed_zones < rules.min_zones:
        text = (
            f"{class_requires} copies in {rules.min_zones} zones, but storage {storage} guarantees"
            f" {guaranteed_zones}. Give its pool a CRUSH rule that chooses zones"
        )
        yield Breach(Rule.MIN_ZONES, text, what=storage)


def _first_pool_breach(ledger: Ledger, storage: str) -> Breach | None:
    return next(pool_breaches(ledger.guardrails, ledger.replicas, storage), None)
