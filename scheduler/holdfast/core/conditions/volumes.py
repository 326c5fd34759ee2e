"""Reports the volumes that are short of space, have a fault, are not measured, or stay too long.

Each executor measures the volumes of its pod instance, and reports the results once a minute. This
covers local volumes (persistent volumes on the agent's disk) and replicated volumes (images in a
Ceph storage). The latest measurements are in `view.evidence`, where the view is a snapshot of the
service.

`summary.py` calls `of_volumes`, which yields conditions: the faults that operators are shown. This
module decides which test applies to each volume. The tests are in `volume_space.py`,
`volume_faults.py` and `unmeasured_volumes.py`.

Three further conditions come from this module itself: a growth that waits for an operator's
approval, a `grow` rule of svc.yml that has no effect, and a volume that is still there a day after
an operator has asked to destroy it.
"""

from collections.abc import Iterator, Sequence

from holdfast.core.conditions.codes import INFO, ConditionCode
from holdfast.core.conditions.condition import (
    SERVICE,
    Condition,
    Subject,
    SubjectType,
    make_condition,
)
from holdfast.core.conditions.data_impact import make_instance_condition
from holdfast.core.conditions.unmeasured_volumes import (
    silent_executor_condition,
    unmeasured_condition,
)
from holdfast.core.conditions.volume_faults import (
    local_fault_condition,
    of_replicated_fault,
    stored_fault,
)
from holdfast.core.conditions.volume_space import VolumeSpace
from holdfast.core.evidence.volumes import SIZE_USED, VolumeMeasurement
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import AnyVolume, volumes_of
from holdfast.core.launch.executor_release import unmeasured_volume_warnings
from holdfast.core.records.pods import Pod
from holdfast.core.replicated.hanging_writes import write_hangs_since
from holdfast.core.view import View
from holdfast_executor.contract.volume_use import NO_SPACE

DESTROY_OVERDUE_SECONDS = 24 * 3600.0
"""A volume that should be destroyed is reported if it still exists after this time. A machine that
is in maintenance is back by then."""


def of_volumes(view: View) -> Iterator[Condition]:
    """Yield the conditions of the service's volumes."""
    yield from _of_proposed_growth(view)
    yield from _of_mounted_volumes(view)
    yield from _of_undestroyed_volumes(view)
    # Old executors do not measure volumes, so the `grow` rules of svc.yml have no effect there.
    for text in unmeasured_volume_warnings(view.service, view.pods):
        since = view.evidence.listening_since or view.taken_at
        yield make_condition(
            ConditionCode.GROWTH_INACTIVE, SERVICE, since, text, "holdfast version"
        )


def _of_proposed_growth(view: View) -> Iterator[Condition]:
    """Yield a condition for each volume that should grow, and waits for an operator's approval."""
    growth_by_volume = {(growth.pod, growth.path): growth for growth in view.proposed_growth}
    for growth in growth_by_volume.values():
        subject = Subject(SubjectType.VOLUME, growth.path, growth.pod)
        command = f"holdfast {growth.command}"
        yield make_instance_condition(
            view, ConditionCode.GROWTH_PROPOSED, subject, growth.since, str(growth), command
        )


def _of_mounted_volumes(view: View) -> Iterator[Condition]:
    """Yield the faults and shortages of all mounted volumes, and then the missing measurements.

    This loop runs for every volume of the service, so cheap tests skip the healthy volumes.

    For each volume:

    1. A fault that is stored in its record is reported, and nothing else.
    2. Otherwise a measured fault, or a lack of space, is reported.
    3. A missing measurement is reported in addition, unless a hanging write explains it.
    """
    with_proposed_growth = {(growth.pod, growth.path) for growth in view.proposed_growth}
    missing_measurements: list[Condition] = []
    for name, pod in view.pods.items():
        for volume in volumes_of(view, pod):
            if not volume.is_mounted_in(pod):
                continue
            if volume in pod.wrong_volumes:
                continue  # It has the wrong data, which the condition of its instance reports.
            measurement = view.evidence.volumes.get(volume.id)
            if fault := stored_fault(volume, measurement):
                yield local_fault_condition(view, pod, volume, fault)
                continue
            if _may_have_problem(view, volume, measurement):
                is_growth_proposed = (name, volume.path) in with_proposed_growth
                yield from _of_fault_or_shortage(view, pod, volume, is_growth_proposed)

            if write_hangs_since(view.evidence, pod, volume.id) is not None:
                continue  # `replicated_volumes.py` reports the write that hangs.
            if volume.outlives_agent:  # The volume is replicated.
                silent_executor = silent_executor_condition(view, pod, volume, measurement)
                if silent_executor is not None:
                    yield silent_executor
                    continue
            if measurement is not None and _is_fresh(measurement, view.taken_at):
                continue
            if missing := unmeasured_condition(view, pod, volume, measurement):
                missing_measurements.append(missing)
    yield from _with_waiting_volumes_merged(missing_measurements)


def _may_have_problem(view: View, volume: AnyVolume, measurement: VolumeMeasurement | None) -> bool:
    """Return False if the volume certainly has no fault and enough space."""
    if measurement is None or measurement.shortages or measurement.fault:
        return True
    # The volume's size may have changed since it was measured, so compare its use with the present
    # size. `SIZE_USED.begins` is the share of the size at which a shortage begins.
    use = view.volume_use.get(volume.id)
    return use is not None and use.used >= SIZE_USED.begins * volume.size_mb


def _is_fresh(measurement: VolumeMeasurement, now: float) -> bool:
    """Return whether both the probe of the file system and the count of the files are recent."""
    if measurement.counted_at is None:
        return False
    return now < min(measurement.probe_expires, measurement.count_expires)


def _of_fault_or_shortage(
    view: View, pod: Pod, volume: AnyVolume, is_growth_proposed: bool
) -> Iterator[Condition]:
    """Yield the measured fault of the volume, or else its lack of space and of inodes."""
    measurement = view.evidence.volumes.get(volume.id)
    if measurement is None:
        use = view.volume_use.get(volume.id)
        if use is None:
            return
        # Only the use of the volume is known. That is enough to find a lack of space.
        measurement = VolumeMeasurement(disk=use.disk, free=use.free)
    fault = measurement.fault
    if fault is None or fault.kind == NO_SPACE:
        yield from VolumeSpace(view, pod, volume, measurement).find_conditions(is_growth_proposed)
    elif volume.outlives_agent:
        yield from of_replicated_fault(
            view, pod, volume, fault, reported_at=measurement.reported_at
        )
    else:
        yield local_fault_condition(view, pod, volume, fault)


def _with_waiting_volumes_merged(missing_measurements: Sequence[Condition]) -> Iterator[Condition]:
    """Yield the conditions, but merge those of severity INFO into a single condition.

    INFO means that a volume only waits to be measured. All volumes do so after a scheduler starts.
    """
    yield from (missing for missing in missing_measurements if missing.severity is not INFO)
    waiting = [missing for missing in missing_measurements if missing.severity is INFO]
    if not waiting:
        return
    since = min(missing.since for missing in waiting)
    text = f"{len(waiting)} volumes wait to be measured" if len(waiting) > 1 else waiting[0].text
    yield make_condition(ConditionCode.VOLUME_UNMEASURED, SERVICE, since, text, "", INFO)


def _of_undestroyed_volumes(view: View) -> Iterator[Condition]:
    """Yield a condition for each host with volumes that should have been destroyed long ago.

    The scheduler can only destroy a volume when the agent offers it.
    """
    for host, requested_at_by_id in _overdue_destructions(view).items():
        oldest_id = min(requested_at_by_id, key=lambda volume_id: requested_at_by_id[volume_id])
        since = requested_at_by_id[oldest_id]
        other_count = len(requested_at_by_id) - 1
        more = f" and {other_count} more" if other_count else ""
        text = (
            f"volume {oldest_id}{more} on {host} should have been destroyed"
            f" {duration(view.taken_at - since)} ago. Start the agent there. If the machine"
            " never comes"
            f" back, type `holdfast volumes forget {oldest_id}`"
        )
        subject = Subject(SubjectType.AGENT, host)
        yield make_condition(
            ConditionCode.VOLUME_NOT_DESTROYED, subject, since, text, "holdfast agents"
        )


def _overdue_destructions(view: View) -> dict[str, dict[str, float]]:
    """Return when an operator asked for each overdue destruction, by host and then by volume id."""
    destroy_requests = view.destroy_intents
    if not destroy_requests:
        return {}
    overdue: dict[str, dict[str, float]] = {}
    for retired in view.retired.values():  # the reservations that their instances have left
        for volume in retired.reservation.volumes:
            request = destroy_requests.get(volume.id)
            if request is not None and view.taken_at - request.at >= DESTROY_OVERDUE_SECONDS:
                overdue.setdefault(retired.reservation.hostname, {})[volume.id] = request.at
    return overdue
