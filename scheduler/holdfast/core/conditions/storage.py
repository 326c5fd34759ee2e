"""Reports the storages that are unavailable, unsafe, degraded or full.

A storage (or "storage class") is a Ceph pool that holds replicated volumes, which are images that
any agent can attach. The scheduler asks each storage for the state of its pool every 20 seconds.

`summary.py` calls `of_storages` with the view, a snapshot of the service. It yields conditions,
which are the faults that operators are shown. `replicated_volumes.py` reports the faults of single
volumes.
"""

from collections.abc import Iterator

from holdfast.agent.ceph.rules.faults import Fault
from holdfast.agent.ceph.rules.state import PoolState, why_unfit
from holdfast.core.conditions.codes import CRITICAL, ERROR, INFO, WARNING, ConditionCode, Severity
from holdfast.core.conditions.condition import Condition, Subject, SubjectType, make_condition
from holdfast.core.instances.data_loss import duration
from holdfast.core.instances.volumes import volumes_of
from holdfast.core.progress.replicated import FRESH_SECONDS, fresh_pool, storage_states
from holdfast.core.records.kept_volume_kind import has_local_volumes
from holdfast.core.records.replicated import ObservedStorage, ReplicatedVolume, StorageFailure
from holdfast.core.replicated.hanging_writes import is_pool_full
from holdfast.core.view import View

TRANSIENT_FAILURE_SECONDS = 30.0
"""Failing requests are only INFO for this long. An election of Ceph's monitors, or the start of an
OSD, makes requests fail for a moment."""

NO_RESPONSE_SECONDS = 120.0
"""A storage that has not responded for this long is a warning."""

ALMOST_FULL_SHARE = 0.95
"""A pool that is filling up is an error once this share of it is used."""

LIST_VOLUMES_COMMAND = "holdfast volumes list"
"""The command that shows the volumes and their storages."""

_CEPH_HINT = "`ceph health detail` tells why"
"""The sentence that sends operators to Ceph for the details of a pool's fault."""


def of_storages(view: View) -> Iterator[Condition]:
    """Yield the conditions of each storage that the service uses."""
    for name, storage in storage_states(view).items():
        subject = Subject(SubjectType.STORAGE, name)
        pool = fresh_pool(view, name)  # None if the storage has not responded recently
        # `bad_states_since` has the start time of each fault in the pool's last response. Without a
        # recent response those faults are no longer shown, although they may still exist.
        had_pool_fault = bool(storage.bad_states_since)
        failure = storage.failure
        if failure is not None:
            hides_pool_fault = pool is None and had_pool_fault
            yield _failing_requests_condition(view, subject, failure, pool, hides_pool_fault)
        elif pool is None:
            yield _no_response_condition(view, subject, storage, hides_pool_fault=had_pool_fault)
        if pool is not None:
            yield from _of_unsafe_pool(view, subject, storage, pool)
            yield from _of_degraded_pool(subject, storage, pool)
            yield from _of_pool_space(subject, storage, pool)


def _failing_requests_condition(
    view: View,
    subject: Subject,
    failure: StorageFailure,
    pool: PoolState | None,
    hides_pool_fault: bool,
) -> Condition:
    """Return the condition of a storage to which the scheduler's requests fail.

    `hides_pool_fault` means that the pool had a fault in its last response, which is too old to be
    shown. Then this condition is never just INFO. Otherwise a degraded pool that stops responding
    would appear to have recovered.
    """
    is_transient = (
        view.taken_at - failure.since < TRANSIENT_FAILURE_SECONDS and not hides_pool_fault
    )
    if failure.fault is Fault.REFUSED:
        code = ConditionCode.STORAGE_REFUSES
        problem = f"refuses the scheduler: {failure.text}"
        is_transient = False
    elif pool is not None and pool.inactive:
        code = ConditionCode.STORAGE_INACTIVE
        problem = (
            f"has {pool.inactive} of {pool.groups} placement groups that take no reads or writes."
            f" {_CEPH_HINT}"
        )
    else:
        code = ConditionCode.STORAGE_UNREACHABLE
        hint = (
            "If its monitors have other addresses now, repeat `holdfast storage add` with --renew"
        )
        problem = f"cannot be used: {failure.text}. {hint}"
    severity = INFO if is_transient else code.severity
    return _storage_condition(code, subject, failure.since, problem, severity)


def _no_response_condition(
    view: View, subject: Subject, storage: ObservedStorage, hides_pool_fault: bool
) -> Condition:
    """Return the condition of a storage without a recent response or a failed request."""
    last_response_at = storage.at  # 0 before the first response
    silent_seconds = view.taken_at - (last_response_at or view.core_started_at)
    if last_response_at:
        text = f"{subject} has not responded for {duration(silent_seconds)}"
        since = last_response_at + FRESH_SECONDS
    else:
        text = f"{subject} has not responded yet"
        since = view.core_started_at
    if silent_seconds < NO_RESPONSE_SECONDS and not hides_pool_fault:
        return make_condition(ConditionCode.STORAGE_UNCHECKED, subject, since, text, "", INFO)
    return make_condition(
        ConditionCode.STORAGE_UNCHECKED, subject, since, text, LIST_VOLUMES_COMMAND
    )


def _of_unsafe_pool(
    view: View, subject: Subject, storage: ObservedStorage, pool: PoolState
) -> Iterator[Condition]:
    """Yield a condition if the pool could lose an acknowledged write with a single machine.

    No new volume is created in such a pool. So the condition is critical if an instance needs one.
    """
    why = why_unfit(pool)
    if not why:
        return
    problem = f"is not safe, because {why}"
    severity = WARNING
    if waiting_instance := _first_instance_without_volume(view, subject.name):
        problem += f". {waiting_instance} gets no volume until then"
        severity = CRITICAL
    since = _fault_since(storage, "unfit")
    yield _storage_condition(ConditionCode.STORAGE_UNSAFE, subject, since, problem, severity)


def _first_instance_without_volume(view: View, storage_name: str) -> str | None:
    """Return the first instance that has yet to get a volume in the storage, or None."""
    for spec, index in view.service.instances():
        name = f"{spec.type}-{index}"
        pod = view.pods.get(name)
        if has_local_volumes(pod):
            continue  # The instance keeps its local volumes until an operator converts them.
        existing_paths = {volume.path for volume in volumes_of(view, pod) if volume.created}
        for wanted in spec.replicated_volumes:
            if wanted.storage == storage_name and wanted.path not in existing_paths:
                return name
    return None


def _of_degraded_pool(
    subject: Subject, storage: ObservedStorage, pool: PoolState
) -> Iterator[Condition]:
    """Yield one condition for all placement groups whose copies are missing or damaged."""
    faults = list(_describe_faults_of_copies(pool))
    if not faults:
        return
    data = ""
    if pool.unfound:
        severity = CRITICAL
        data = (
            "Reads and writes of that data hang. It is lost unless an OSD that has it comes back."
        )
    elif pool.inconsistent:
        severity = ERROR
        data = "At least one copy of some data is damaged, and a read may get that one."
    elif pool.fewest_copies is not None and pool.fewest_copies <= pool.copies_for_writes:
        severity = ERROR  # The worst group has no more copies than Ceph needs to accept a write.
    else:
        severity = WARNING
    problem = f"{'. It '.join(faults)}. {_CEPH_HINT}"
    since = _fault_since(storage, "degraded")
    yield _storage_condition(
        ConditionCode.STORAGE_DEGRADED, subject, since, problem, severity, data
    )


def _describe_faults_of_copies(pool: PoolState) -> Iterator[str]:
    """Yield a phrase for each kind of fault that the pool's copies have, the worst first."""
    of_all_groups = f"of {pool.groups} placement groups"
    if pool.unfound:
        yield f"has {pool.unfound} {of_all_groups} with data that no running OSD has (unfound)"
    if pool.inconsistent:
        yield f"has {pool.inconsistent} {of_all_groups} whose copies differ (inconsistent)"
    if pool.degraded:
        text = f"has {pool.degraded} {of_all_groups} that lack copies"
        if pool.fewest_copies is not None:
            text += f"; the worst has {pool.fewest_copies} of {pool.copies}"
        if pool.fewest_copies == pool.copies_for_writes:
            text += ". One more loss stops writes"
        yield text


def _of_pool_space(
    subject: Subject, storage: ObservedStorage, pool: PoolState
) -> Iterator[Condition]:
    """Yield a condition if the pool is full or nearly full."""
    advice = "Add disks to the storage, or destroy retired volumes and snapshots"
    if is_pool_full(pool):
        code = ConditionCode.STORAGE_FULL
        since = _fault_since(storage, "full")
        yield _storage_condition(code, subject, since, f"is full. {advice}", code.severity)
    elif "filling" in storage.bad_states_since:
        code = ConditionCode.STORAGE_FILLING
        problem = f"is {pool.used:.0%} full, and has {pool.free_mb} MB left. {advice}"
        severity = ERROR if pool.used >= ALMOST_FULL_SHARE else code.severity
        yield _storage_condition(code, subject, _fault_since(storage, "filling"), problem, severity)


def _fault_since(storage: ObservedStorage, fault_name: str) -> float:
    """Return when this fault of the pool began, or else the time of the last response."""
    return storage.bad_states_since.get(fault_name, storage.at)


def _storage_condition(
    code: ConditionCode,
    subject: Subject,
    since: float,
    problem: str,
    severity: Severity,
    data: str = "",
) -> Condition:
    """Return a condition whose text is the name of the storage, followed by the `problem`."""
    text = f"{subject} {problem}"
    return make_condition(code, subject, since, text, LIST_VOLUMES_COMMAND, severity, data)


def replicated_volume_subject(volume: ReplicatedVolume) -> Subject:
    """Return the subject for a condition of a single replicated volume.

    A volume in use is named by its path and its instance. A volume that its instance has left
    belongs to no instance, so it is named by its id and its storage.
    """
    if volume.left is None:  # `left` is the record of how its instance has left it.
        return Subject(SubjectType.VOLUME, volume.path, volume.pod)
    return Subject(SubjectType.VOLUME, volume.id, f"storage {volume.storage}")
