"""Makes a copy of the records safe to continue with: instances may have got data since."""

from collections import defaultdict
from dataclasses import replace

from holdfast.core.adoption.commands import instances_in_adoption
from holdfast.core.framework.load import MULTI_PATH
from holdfast.core.placement.owner import FRAMEWORK_ID_LABEL, POD_LABEL, RESOURCE_ID, SERVICE_LABEL
from holdfast.core.records.first_time_work import protect_outdated_instance, without_first_time_work
from holdfast.core.records.framework_ids import FRAMEWORK_PATH
from holdfast.core.records.half_restored import is_half_restored
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Record, Stored, open_ledger, stored_target
from holdfast.core.records.pods import AdoptionStage, Pod, Retired
from holdfast.core.records.replicated import REPLICATED_LABEL
from holdfast.core.records.retired_contents import forget_move_copies, forget_peer_copies
from holdfast.core.records.task_records import NEVER_STARTED_STATES
from holdfast.core.records.unrecorded import OUTDATED_RECORDS_ADVICE
from holdfast.rebuild.choices import CannotRebuild
from holdfast.rebuild.cluster import Cluster, SeenTask
from holdfast.service.hosted import record_path, split_path
from holdfast.service.instance_names import type_of

_OF_MANY = " and --rebuild-services FOLDER, and give --rebuild the name of --multi"


def checked_copy(copy: Stored, cluster: Cluster) -> tuple[Stored, list[str]]:
    """Return the records to store, and notes for an operator. Raises BadRecord or CannotRebuild."""
    services: dict[str, dict[str, Record]] = defaultdict(dict)
    for path, record in copy.items():
        key, rest = split_path(path)
        services[key][rest] = record
    records: dict[str, Record | None] = dict(copy)
    notes = []
    for own in services.values():
        if (service := stored_target(own)) is None:
            continue
        ledger = open_ledger(own, service)
        framework = copy.get(FRAMEWORK_PATH, {}).get("id")
        if task := _on_unreachable_volumes(ledger, cluster, framework):
            raise CannotRebuild(
                f"{task.id} may still run on the unreachable agent {task.agent_id}, with volumes"
                " that this copy lacks. To keep that data, wait for the agent, or"
                f" {OUTDATED_RECORDS_ADVICE}"
            )
        if name := _converted(ledger, cluster, framework):
            why = f"{name} of {service.name} has been converted to replicated volumes since"
            raise CannotRebuild(
                f"{why} this copy was made. To keep that data, {OUTDATED_RECORDS_ADVICE}"
            )
        if name := _changed_hands(ledger, cluster, framework):
            raise CannotRebuild(
                f"{name} of {service.name} has been adopted or given back since this copy was made."
                f" To keep its data, {OUTDATED_RECORDS_ADVICE}. Also add"
                f" --adopt{_OF_MANY * (MULTI_PATH in copy)}"
            )
        for spec in service.pods:
            forget_peer_copies(ledger, spec.type)
        for pod in list(ledger.pods.values()):
            forget_move_copies(ledger, pod.name)
            if without_first_time_work(ledger, pod) != pod and not _has_no_data(
                ledger, pod, cluster
            ):
                notes.append(f"{service.name}: {protect_outdated_instance(ledger, pod.name)}")
        for left in list(ledger.retired.values()):
            if _has_returned(ledger, left, cluster):
                why = f"{left.pod} of {service.name} has returned to a retired volume since"
                raise CannotRebuild(
                    f"{why} this copy was made. To keep that data, {OUTDATED_RECORDS_ADVICE}"
                )
            if left.tasks and not is_half_restored(
                left.former_record
            ):  # an instance may have returned
                ledger.put_retired(
                    replace(left, former_record=without_first_time_work(ledger, left.former_record))
                )
        records |= {record_path(service.name, path): data for path, data in ledger.take_writes()}
    return {path: record for path, record in records.items() if record is not None}, notes


def _on_unreachable_volumes(
    ledger: Ledger, cluster: Cluster, framework: str | None
) -> SeenTask | None:
    """Return a task whose local volumes neither the records nor an offer will show."""
    types = {spec.type for spec in ledger.service.pods if spec.all_volumes}
    for task in cluster.unreachable:
        is_ours = (
            task.framework_id == framework and task.labels.get(SERVICE_LABEL) == ledger.service.name
        )
        is_known = any(
            id_ in ledger.given_up or ledger.index.has_resource(id_)
            for id_ in (task.id, *task.reservations)
        )
        is_local = (
            type_of(task.labels.get(POD_LABEL, "")) in types and REPLICATED_LABEL not in task.labels
        )
        if is_ours and is_local and not is_known:
            return task
    return None


def _converted(ledger: Ledger, cluster: Cluster, framework: str | None) -> str | None:
    """Return an instance that ran last on replicated volumes, if the records know no storage."""
    if ledger.replicated.volumes or any(spec.replicated_volumes for spec in ledger.service.pods):
        return None  # the scheduler looks at the claims there
    tasks = (*cluster.ended, *cluster.tasks, *cluster.unreachable)
    last = {
        task.labels.get(POD_LABEL, ""): task
        for task in sorted(tasks, key=lambda task: task.launched)
        if task.framework_id == framework and task.state not in NEVER_STARTED_STATES
        if task.labels.get(SERVICE_LABEL) == ledger.service.name
    }
    return next((n for n in ledger.pods if n in last and REPLICATED_LABEL in last[n].labels), None)


def _changed_hands(ledger: Ledger, cluster: Cluster, framework: str | None) -> str | None:
    """Return an instance of an open adoption whose volumes have other labels than the copy says.

    One that was between the schedulers may have gone either way.
    """
    if ledger.adoption is None:
        return None
    volumes = [r for agent in cluster.agents for r in agent.reserved if r.persistence_id]
    labels = {each.persistence_id: each.labels for each in volumes}
    for pod, its in instances_in_adoption(ledger):
        seen = (volume for volume in pod.local_volumes if volume.id in labels)
        is_ours = {labels[each.id].get(RESOURCE_ID) == each.resource_id for each in seen}
        if its.stage is AdoptionStage.BETWEEN or is_ours - {its.stage is AdoptionStage.ADOPTED}:
            return pod.name
    own = framework, ledger.service.name
    names = {
        e.get(POD_LABEL)
        for e in labels.values()
        if (e.get(FRAMEWORK_ID_LABEL), e.get(SERVICE_LABEL)) == own
    }
    return next((n for n in ledger.instance_names() if n in names and n not in ledger.pods), None)


def _has_returned(ledger: Ledger, left: Retired, cluster: Cluster) -> bool:
    """Return whether Mesos shows that the instance ran last on volumes that the records retire."""
    if (pod := ledger.pods.get(left.pod)) is None or not left.reservation.volumes:
        return False
    tasks = (*cluster.ended, *cluster.tasks, *cluster.unreachable)
    seen = (task for task in tasks if task.state not in NEVER_STARTED_STATES)
    places = {held.resource_id for held in (left.reservation, pod.reservation) if held}
    own = (t for t in seen if t.reservations & places and t.name.startswith(f"{pod.name}-"))
    last = max(own, key=lambda task: task.launched, default=None)
    if last is None or any(task.id == last.id for task in left.tasks):
        return False
    return left.reservation.resource_id in last.reservations and last.launched > left.at


def _has_no_data(ledger: Ledger, pod: Pod, cluster: Cluster) -> bool:
    """Return whether Mesos shows that the instance has come no further than its record says."""
    held = pod.reservation
    if held is None or not pod.tasks:
        return not pod.tasks and held is None  # the claims of its volumes tell of later launches
    agent = next((each for each in cluster.agents if each.id == held.agent_id), None)
    if agent is not None and held.volumes and not held.confirmed:
        existing = {resource.persistence_id for resource in agent.reserved}
        if not any(volume.id in existing for volume in held.volumes):
            return True
    spec = ledger.spec_of(pod)
    owed = {
        f"{pod.name}-{t.name}" for t in pod.tasks if spec.ends(t.name) and not t.goal_reached_under
    }
    seen = [t for t in (*cluster.ended, *cluster.tasks) if held.resource_id in t.reservations]
    last = max(seen, key=lambda task: task.launched, default=None)
    if last is None or last.labels.get("run"):
        return False
    return all(task.name in owed for task in seen if task is last or task.lives)
