"""Applies the operator's policy to new replicated volumes. No order overrules it."""

from collections.abc import Iterator, Mapping

from holdfast.agent.ceph.rules.requests import Source
from holdfast.core.placement.guardrails import no_new_volumes
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.replicated import Replicas, ReplicatedVolume
from holdfast.service.model import PodSpec, ServiceSpec
from holdfast.service.policy.breach import Breach, Rule
from holdfast.service.policy.guardrails import Guardrails

_WITHIN_A_ZONE = ("osd", "host", "chassis")
"""The failure domains with which all copies of a block may be in one zone."""


def forbidden_volumes(ledger: Ledger, spec: PodSpec) -> Breach | None:
    """Return why no instance gets the volumes that the pod asks for, of whichever kind."""
    rails = ledger.guardrails
    if not rails.applies:
        return None
    pools = (of_pool(rails, ledger.replicas, each.storage) for each in spec.replicated_volumes)
    return no_new_volumes(rails, spec) or next((each for pool in pools for each in pool), None)


def forbidden_volume(
    ledger: Ledger, storage: str, encrypted: bool, source: Source | None = None
) -> Breach | None:
    """Return why no volume is created in that storage class, empty or as a copy of `source`."""
    rails = ledger.guardrails
    if breach := rails.storage_class(storage):
        return breach
    if rails.rules.encryption_at_rest and not encrypted:
        text = f"class {rails.class_name} requires encryption, which the volume lacks"
        return Breach(Rule.ENCRYPTION_AT_REST, text)
    if source is not None and source.service.strip("/") != ledger.service.name.strip("/"):
        breach = forbidden_clone(rails, source.service, storage, ledger.classes)
    return breach or next(of_pool(rails, ledger.replicas, storage), None)


def forbidden_return(ledger: Ledger, volume: ReplicatedVolume) -> Breach | None:
    """Return why no instance begins again on that volume, or on a copy of one of its snapshots."""
    rails = ledger.guardrails
    breach = forbidden_volume(ledger, volume.storage, volume.encryption is not None)
    if breach is None and volume.foreign:
        return forbidden_clone(rails, ledger.service.name, volume.storage, {})
    return breach


def forbidden_clones(
    rails: Guardrails, spec: ServiceSpec, classes: Mapping[str, str]
) -> Iterator[str]:
    """Yield why volumes of a new service must not be the clones that it asks for."""
    for pod in spec.pods:
        for volume in pod.replicated_volumes:
            clone = volume.clone
            if clone and (breach := forbidden_clone(rails, clone.service, volume.storage, classes)):
                yield f"pods.{pod.type}: {breach}"


def forbidden_clone(
    rails: Guardrails, source: str, storage: str, classes: Mapping[str, str]
) -> Breach | None:
    """Return why the service must not get the data of `source`. `classes` are those of the
    framework's services. A volume does not tell its class, so that of any other service may have
    each class that may use its storage."""
    policy, name = rails.policy, source.strip("/")
    if name in classes or policy.assigned(name):
        return rails.reads(f"the data of {name}", name, [classes.get(name, "")])
    possible = [
        each.name
        for each in policy.classes.values()
        if each.storage_classes is None or storage in each.storage_classes
    ]
    data = f"until `services` of the policy lists {name}, its data"
    return rails.reads(data, name, possible or [rails.class_name])


def of_pool(rails: Guardrails, known: Replicas, storage: str) -> Iterator[Breach]:
    """Yield the rules on copies that the pool of a storage class breaks, if it has answered."""
    seen, rules = known.storages.get(storage), rails.rules
    if seen is None or (pool := seen.pool) is None:
        return
    asks = f"class {rails.class_name} requires"
    if pool.copies < rules.min_copies:
        text = f"{asks} {rules.min_copies} copies, but storage {storage} keeps {pool.copies}"
        command = f"ceph osd pool set {pool.pool} size {rules.min_copies}"
        yield Breach(Rule.MIN_COPIES, text, what=storage, commands=(command,))
    zones = 1 if pool.failure_domain in _WITHIN_A_ZONE else min(pool.copies, len(pool.zones))
    if zones < rules.min_zones:
        text = (
            f"{asks} copies in {rules.min_zones} zones, but storage {storage} guarantees {zones}."
            " Give its pool a CRUSH rule that chooses zones"
        )
        yield Breach(Rule.MIN_ZONES, text, what=storage)
