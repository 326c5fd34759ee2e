"""Answers which scheduler runs a pod instance during an adoption from dcos-commons or Marathon.

In an *adoption*, Holdfast takes over the instances of an old scheduler one by one, with their
volumes. Until the operator types `adopt finish`, each instance can be given back. So an instance is
run by the old scheduler, by Holdfast, or for a short time by neither.

The rest of the core asks this module, and does not read the `adoption` fields of the records. The
exceptions are the storage of records and the adoption's own code. The rows ADOPTION and
OLD_SCHEDULER of `activity_table.py` say which operations an adoption holds up.
"""

from dataclasses import replace

from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import StoredService

# -- Does Holdfast run the instance? --------------------------------------------------------------


def is_ours(pod: Pod) -> bool:
    """Return whether Holdfast runs the instance, on a reservation with Holdfast's labels.

    If not, Holdfast must not start the instance, and svc.yml does not describe its running tasks.
    """
    return pod.adoption is None or not pod.is_unadopted


def why_not_ours(records: StoredService, pod: Pod | None) -> str:
    """Return why Holdfast leaves an instance alone; "" if Holdfast runs the instance.

    The text follows the name of the instance in a message. `pod` is None for an instance without a
    record. During an adoption, Holdfast does not create such an instance.
    """
    adoption = records.adoption
    if adoption is None:
        return ""
    if pod is not None and is_ours(pod):
        return ""
    state = (
        f"belongs to {adoption.scheduler}"
        if pod and pod.is_run_by_old_scheduler
        else "is not adopted"
    )
    return f"{state}: see `holdfast adopt status`"


def unadopted_names(records: StoredService) -> set[str]:
    """Return the names of the recorded instances that Holdfast does not run yet."""
    if records.adoption is None:
        return set()
    return {name for name, pod in records.pods.items() if not is_ours(pod)}


# -- Can the old scheduler get the instance back? -------------------------------------------------


def may_be_given_back(pod: Pod) -> bool:
    """Return whether the old scheduler has the instance, or may get the instance back.

    Such an instance must keep its volumes, so it is never moved or replaced automatically.
    """
    return pod.adoption is not None  # the instance has this record until the adoption is finished


def has_adoption_started(records: StoredService) -> bool:
    """Return whether `adopt start` has begun an adoption that has not ended yet."""
    # `source` is the URL of the old service, which `adopt start` sets.
    return records.adoption is not None and bool(records.adoption.source)


def can_finish_adoption(records: StoredService) -> bool:
    """Return whether all instances are adopted, and `adopt finish` has not been typed yet."""
    if records.adoption is None or records.adoption.finishing:
        return False
    return not unadopted_names(records)


# -- Which scheduler owns the volumes and other resources? ----------------------------------------


def with_final_owner(pod: Pod) -> Pod:
    """Return the record to keep with the volumes that the instance leaves, as in a replacement.

    Such *retired* volumes are never adopted or given back. If the old scheduler has the instance,
    the volumes stay with the old scheduler. Otherwise they belong to Holdfast.
    """
    return pod if pod.is_run_by_old_scheduler else replace(pod, adoption=None)


def was_never_adopted(former: Pod) -> bool:
    """Return whether retired volumes belong to the old scheduler, so no instance can use them.

    `former` is the record that `with_final_owner` has returned for the volumes.
    """
    return former.is_run_by_old_scheduler


def shares_its_role(records: StoredService) -> bool:
    """Return whether another service or an old scheduler may reserve in the same Mesos role."""
    return records.service.shared_role is not None or records.adoption is not None


# -- How does the service get its instances? ------------------------------------------------------


def is_adopting(records: StoredService) -> bool:
    """Return whether the service was added with `--adopt`, and its adoption is not finished."""
    return records.adoption is not None


def awaits_adoption(records: StoredService) -> bool:
    """Return whether the service has no instances, and starts none until it adopts them."""
    return is_adopting(records) and not records.pods


def is_deployed_by_adoption(records: StoredService) -> bool:
    """Return whether an adoption takes the place of the service's first deployment."""
    return is_adopting(records) and records.deployed_config_id is None
