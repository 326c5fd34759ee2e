"""Carries out `holdfast volumes grow`, which enlarges volumes in place and keeps their data.

The command only stores the *requested size* in the ledger, which holds the service's records.
That size overrides a smaller one in svc.yml, also for instances that are replaced or added later.

A replicated volume (an image in Ceph) then grows while it is in use. A local volume needs Mesos'
GROW_VOLUME, which works only on an offered volume, so its instance gets a pending restart.

A request has an *owner*: one instance, or a pod type for all of its instances. An instance's own
request wins over that of its type. `grows_in_use` is true for a replicated volume.
"""

from dataclasses import replace

from holdfast.core.errors import Conflict
from holdfast.core.instances.activity import activities
from holdfast.core.instances.activity_table import Activity
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Pod
from holdfast.core.records.sizes import SizeRequest, size_key, size_request_for
from holdfast.core.replicated import commands as replicated
from holdfast.core.volumes.limit import require_within_disk_limit
from holdfast.core.volumes.named import NamedVolumes, find_volumes, volume_specs_by_path
from holdfast.mesos.scalars import scalar_text


def grow_volumes(ledger: Ledger, target: str, path: str, size_mb: int, now: float) -> str:
    """Request that size for the volumes at `path`, and return the reply to the operator.

    `target` is the id of a volume, an instance, or a pod type for all of its instances.
    Raises CommandRefused.
    """
    named = find_volumes(ledger, target, path)
    require_within_disk_limit(ledger, named, size_mb)
    return grow(ledger, named, size_mb, now)


def grow(ledger: Ledger, named: NamedVolumes, size_mb: int, now: float) -> str:
    """Store the requested size for the `named` volumes, and return the reply.

    If all of them have that size already, the command cancels an earlier, larger request instead.
    """
    path, volumes = named.path, named.volumes
    too_small = {name: volume for name, volume in volumes.items() if volume.size_mb < size_mb}
    if volumes and not too_small:
        return cancel_pending_growth(ledger, named, size_mb, now)

    # An instance's own request would hide the new one for its pod type, so None removes it. Only a
    # local volume keeps an own request that is at least as large.
    superseded = {
        size_key(name, path): None
        for name, volume in volumes.items()
        if volume.grows_in_use or ledger.requested_size(name, path) < size_mb
    }
    ledger.put_sizes({**superseded, size_key(named.owner, path): SizeRequest(size_mb, now)})

    # Local volumes need a restart, and replicated ones do not. Both kinds can occur, while a pod
    # type is being converted from one to the other.
    sentences = []
    restarting = [name for name, volume in too_small.items() if not volume.grows_in_use]
    if restarting:
        for name in restarting:
            restart_to_grow(ledger, ledger.pods[name])
        sentences.append(
            f"volume {path} of {', '.join(restarting)} grows to {size_mb} MB with its data. Each"
            " instance restarts for that when its agent has the room, one after the other; those"
            " that are down are first"
        )
    else:
        # An instance with a local volume may have been waiting to restart for a larger size.
        for name in volumes:
            cancel_needless_resize_restart(ledger, name)

    storages = {name: volume.storage for name, volume in too_small.items() if volume.grows_in_use}
    if storages:
        sentences.append(
            f"volume {path} of {', '.join(storages)} grows to {size_mb} MB with its data, without a"
            " restart. That cannot be undone: a replicated volume never shrinks"
            + replicated.free_space_warnings(ledger, storages.values(), size_mb)
        )
    if not sentences:  # no volume exists yet
        return f"volume {path} of {named.owner} will have at least {size_mb} MB"
    return ". The ".join(sentences)


def cancel_pending_growth(ledger: Ledger, named: NamedVolumes, size_mb: int, now: float) -> str:
    """Lower the requests that are not carried out yet to `size_mb`, and return the reply.

    Without this, a size that was mistyped and fits no agent would wait for ever.
    Raises Conflict if no request is waiting.
    """
    owner, path = named.owner, named.path
    waiting = [
        name
        for name, volume in named.volumes.items()
        if ledger.requested_size(name, path) > volume.size_mb
    ]
    if not waiting:
        raise Conflict(f"volume {path} of {owner} {_explain_no_change(ledger, named)}")
    size = SizeRequest(size_mb, now)
    ledger.put_sizes({size_key(name, path): size for name in (owner, *waiting)})
    for name in waiting:
        cancel_needless_resize_restart(ledger, name)
    return f"volume {path} of {', '.join(waiting)} no longer waits to grow"


def _explain_no_change(ledger: Ledger, named: NamedVolumes) -> str:
    """Return the end of the refusal: the volumes are large enough, or svc.yml makes them grow."""
    smallest_mb = min(volume.size_mb for volume in named.volumes.values())
    spec = volume_specs_by_path(ledger, named.owner).get(named.path)
    all_grow_in_use = all(volume.grows_in_use for volume in named.volumes.values())
    if spec is not None and spec.size_mb > smallest_mb and all_grow_in_use:
        return (
            f"grows to {spec.size_mb} MB, as svc.yml asks. Nothing was changed. To take it back,"
            f" set `size` to {scalar_text(smallest_mb)} there"
        )
    return f"has {scalar_text(smallest_mb)} MB already. Nothing was changed"


def cancel_needless_resize_restart(ledger: Ledger, name: str) -> None:
    """Cancel the instance's pending restart for a resize, unless a volume still needs it."""
    if activities(ledger, name, [Activity.RESIZE]):  # such a restart is pending
        update_resize_restart(ledger, ledger.pods[name])


def restart_to_grow(ledger: Ledger, pod: Pod) -> None:
    """Schedule the restart in which the instance's local volumes grow.

    This also clears the crash backoff, because a full volume may be why the tasks have failed.
    """
    tasks = tuple(replace(task, failure_count=0, backoff_ends_at=0.0) for task in pod.tasks)
    update_resize_restart(ledger, replace(pod, tasks=tasks))


def update_resize_restart(ledger: Ledger, pod: Pod) -> None:
    """Store the instance, with a pending restart if a local volume lacks its requested size.

    Every start resizes the volumes. So an instance that is down, or has a pending restart for
    another reason, needs no further one. The restart is stored, and not derived from the sizes, so
    that the instance restarts only once if Mesos fails to change the size.
    """
    # OWED_RESTART is a pending restart because an instance that this one depends on was replaced.
    if not activities(ledger, pod.name, [Activity.OWED_RESTART]):
        is_down = all(task.dead for task in pod.tasks)
        pod = replace(pod, pending_restart=None if is_down else _resize_cause(ledger, pod))
    ledger.put_pod(pod)


def _resize_cause(ledger: Ledger, pod: Pod) -> Cause | None:
    """Return the reason for a restart if a local volume must grow or shrink, otherwise None."""
    for volume in pod.local_volumes:
        requested = size_request_for(ledger.sizes, pod.name, volume.path)
        if requested is None:
            continue
        if requested.size_mb > volume.size_mb:
            text = f"its volume {volume.path} grows to {requested.size_mb} MB"
            return Cause(CauseCode.VOLUME_GROWS, text, volume.path)
        if requested.shrinks:
            text = f"its volume {volume.path} shrinks to {requested.size_mb} MB"
            return Cause(CauseCode.VOLUME_SHRINKS, text, volume.path)
    return None
