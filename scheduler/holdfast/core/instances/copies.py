"""Checks whether other instances have copies of an instance's data."""

from collections.abc import Container, Mapping
from dataclasses import replace
from itertools import islice

from holdfast.core.records.causes import LEFT_TO_PEERS, SHARED, Cause
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import any_plan_tasks, serves
from holdfast.service.model import PodSpec


def has_copy(pod: Pod) -> bool:
    """Return whether the instance has been deployed, and has not lost its data since."""
    return pod.deployed is not None and pod.replaced is None


def serving(spec: PodSpec, pods: Mapping[str, Pod], down: Container[str]) -> int:
    """Count the instances of the type that serve, and so have a copy of the data."""
    names = (f"{spec.type}-{index}" for index in range(spec.count))
    return sum(
        name not in down and (pod := pods.get(name)) is not None and has_copy(pod) for name in names
    )


def others_serving(spec: PodSpec, pods: Mapping[str, Pod], down: Container[str], name: str) -> int:
    """Count the other instances that serve, but only as far as `only_copy` needs to know."""
    names = (f"{spec.type}-{index}" for index in range(spec.count))
    others = (pods.get(other) for other in names if other != name and other not in down)
    copies = (pod for pod in others if pod is not None and has_copy(pod))
    return sum(1 for _ in islice(copies, spec.min_serving_copies or 0))


def noting_peers(ledger: Ledger, pod: Pod, leaves: Cause) -> Cause:
    """Return why the instance leaves its volumes, marked if enough others serve their data now."""
    spec = next((each for each in ledger.service.pods if each.type == pod.type), None)
    if spec is None or spec.min_serving_copies is None or leaves.code not in LEFT_TO_PEERS:
        return leaves
    others = (ledger.pods.get(f"{pod.type}-{n}") for n in range(spec.count) if n != pod.index)
    copies = sum(
        serves(ledger.spec_of(each), each, any_plan_tasks(ledger.service, each.type, each.index))
        for each in others
        if each is not None and each.tasks and has_copy(each)
    )
    return leaves if only_copy(spec, copies) else replace(leaves, subject=SHARED)


def only_copy(spec: PodSpec, others: int) -> str | None:
    """Return why an instance may have the only copy of its data while so many others serve.

    None when svc.yml says that the others have it too, and enough of them serve.
    """
    least = spec.min_serving_copies
    if least is None:
        return f"svc.yml does not say that other instances of {spec.type} have copies of this data"
    if others < least:
        joins = ". A replacement cannot join without a majority" if spec.lost_majority else ""
        return (
            f"{others} other instances of {spec.type} are ready, but {least} are needed to be"
            f" sure of a copy (min-serving-copies){joins}"
        )
    return None
