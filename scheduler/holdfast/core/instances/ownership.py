"""Answers which scheduler runs an instance during an adoption from dcos-commons or Marathon.

The rest of the core asks here, and does not read `ledger.adoption` or `Pod.adoption`. The
exceptions are the storage of records and the adoption's own code. Which operations an adoption
holds up is in the rows ADOPTION and OLD_SCHEDULER of `activity_table.py`.
"""

from dataclasses import replace

from holdfast.core.records.pods import Pod
from holdfast.core.records.stored_service import StoredService

# Does Holdfast run the instance?


def is_ours(pod: Pod) -> bool:
    """Return whether Holdfast runs the instance, on a reservation with Holdfast's labels.

    If it does not, Holdfast must not start the instance, and svc.yml does not describe what runs.
    """
    return pod.adoption is None or not pod.is_foreign


def why_not_ours(known: StoredService, pod: Pod | None) -> str:
    """Return why Holdfast leaves an instance alone, to follow its name; "" if it does not.

    During an adoption, Holdfast also does not create an instance that has no record.
    """
    record = known.adoption
    if record is None or (pod is not None and is_ours(pod)):
        return ""
    whose = f"belongs to {record.scheduler}" if pod and pod.is_old else "is not adopted"
    return f"{whose}: see `holdfast adopt status`"


def unadopted_names(known: StoredService) -> set[str]:
    """Return the names of the recorded instances that Holdfast does not run yet."""
    if known.adoption is None:
        return set()
    return {name for name, pod in known.pods.items() if not is_ours(pod)}


# Can the old scheduler get the instance back?


def may_be_given_back(pod: Pod) -> bool:
    """Return whether the old scheduler has the instance, or may get it back.

    Such an instance must keep its volumes, so nothing moves or replaces it automatically.
    """
    return pod.adoption is not None


def is_way_back_open(known: StoredService) -> bool:
    """Return whether `adopt start` has begun an adoption that has not ended yet."""
    return known.adoption is not None and bool(known.adoption.source)


def can_finish_adoption(known: StoredService) -> bool:
    """Return whether all instances are adopted, and nobody has typed `adopt finish` yet."""
    if known.adoption is None or known.adoption.finishing:
        return False
    return not unadopted_names(known)


# Whose are the volumes and other resources?


def with_final_owner(pod: Pod) -> Pod:
    """Return the record to keep with the volumes that the instance leaves.

    Nobody adopts retired volumes or gives them back. They stay the old scheduler's if that
    scheduler has the instance. Otherwise they are Holdfast's.
    """
    return pod if pod.is_old else replace(pod, adoption=None)


def was_never_adopted(former: Pod) -> bool:
    """Return whether retired volumes are the old scheduler's, so that no instance can use them."""
    return former.is_old


def shares_its_role(known: StoredService) -> bool:
    """Return whether another service or an old scheduler may have reservations in the same role."""
    return known.service.shared_role is not None or known.adoption is not None


# How does the service get its instances?


def is_adopting(known: StoredService) -> bool:
    """Return whether the service was added with `--adopt`, and its adoption is not finished."""
    return known.adoption is not None


def awaits_adoption(known: StoredService) -> bool:
    """Return whether the service has no instances, and starts none until it adopts them."""
    return is_adopting(known) and not known.pods


def is_deployed_by_adoption(known: StoredService) -> bool:
    """Return whether an adoption takes the place of the service's first deployment."""
    return is_adopting(known) and known.deployed is None
