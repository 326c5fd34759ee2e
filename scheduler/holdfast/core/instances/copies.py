"""Checks whether other pod instances have copies of an instance's data.

To *replace* an instance means to start it with empty volumes. That is harmless only if the service
keeps the same data in other instances, as etcd does. Holdfast cannot see this by itself. A pod type
declares it with `min-serving-copies` in svc.yml: while at least that many other instances serve,
they have all data. Without the setting, each instance counts as the only copy of its data.
"""

from collections.abc import Container, Mapping
from dataclasses import replace
from itertools import islice

from holdfast.core.records.causes import CODES_RELYING_ON_PEERS, PEERS_HAVE_COPY, Cause
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.step_status import any_plan_tasks, is_instance_serving
from holdfast.service.model import PodSpec


def has_copy(pod: Pod) -> bool:
    """Return whether the instance has been deployed, and is not being replaced or restored."""
    return pod.deployed_config_id is not None and pod.predecessor is None


def count_serving_copies(spec: PodSpec, pods: Mapping[str, Pod], down: Container[str]) -> int:
    """Count the instances of the pod type that are not `down` and have a copy of the data."""
    count = 0
    for index in range(spec.count):
        name = f"{spec.type}-{index}"
        if name in down:
            continue
        pod = pods.get(name)
        if pod is not None and has_copy(pod):
            count += 1
    return count


def count_serving_peers(
    spec: PodSpec, pods: Mapping[str, Pod], down: Container[str], name: str
) -> int:
    """Count the instances other than `name` that are not `down` and have a copy of the data.

    The count stops at `min-serving-copies`. That is enough for `why_may_be_only_copy`, and saves a
    loop over thousands of instances.
    """
    names = (f"{spec.type}-{index}" for index in range(spec.count))
    peers = (pods.get(peer) for peer in names if peer != name and peer not in down)
    peers_with_copy = (pod for pod in peers if pod is not None and has_copy(pod))
    return sum(1 for _ in islice(peers_with_copy, spec.min_serving_copies or 0))


def with_peer_copy_mark(ledger: Ledger, pod: Pod, cause: Cause) -> Cause:
    """Return `cause`, with a mark if enough other instances serve the data of `pod` right now.

    `cause` is the reason why the instance leaves its volumes. It is stored with those volumes, and
    the mark later shows that they are not the last copy. `ledger` has the records of the service.
    """
    spec = next((spec for spec in ledger.service.pods if spec.type == pod.type), None)
    if spec is None or spec.min_serving_copies is None:
        return cause
    # Only after a replacement or a decommission does the service rely on the peers for the data.
    if cause.code not in CODES_RELYING_ON_PEERS:
        return cause
    serving_peers = 0
    for index in range(spec.count):
        peer = ledger.pods.get(f"{pod.type}-{index}")
        if index == pod.index or peer is None or not peer.tasks or not has_copy(peer):
            continue
        # Only the tasks that some plan launches are needed for the peer to serve.
        planned = any_plan_tasks(ledger.service, peer.type, peer.index)
        if is_instance_serving(ledger.spec_of(peer), peer, planned):
            serving_peers += 1
    if why_may_be_only_copy(spec, serving_peers):
        return cause
    return replace(cause, subject=PEERS_HAVE_COPY)  # `subject` is the detail field of a cause


def why_may_be_only_copy(spec: PodSpec, serving_peers: int) -> str | None:
    """Return why an instance may have the only copy of its data, while that many peers serve.

    Return None if svc.yml says that the peers have the data too, and enough of them serve.
    """
    required = spec.min_serving_copies
    if required is None:
        return f"svc.yml does not say that other instances of {spec.type} have copies of this data"
    if serving_peers < required:
        # `lost_majority` is set for a pod type that needs a quorum, such as etcd.
        warning = ". A replacement cannot join without a majority" if spec.lost_majority else ""
        return (
            f"{serving_peers} other instances of {spec.type} are ready, but {required} are needed"
            f" to be sure of a copy (min-serving-copies){warning}"
        )
    return None
