"""Carries out the commands `adopt start`, `adopt undo` and `adopt finish`.

In an adoption, Holdfast takes over the instances of an *old scheduler* (dcos-commons or Marathon)
in place. The commands only change records in the ledger, which holds the service's stored state:
they mark each instance as `wanted` by Holdfast or not. `runner.py` then hands the instances over.

Until `adopt finish`, the operator can give the instances back. This is the *way back*. It needs
the instances' volumes and ports as the old scheduler knows them, so this module also refuses the
commands and updates that would change those.
"""

from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import replace

from holdfast.core import operator_commands as cmd
from holdfast.core.adoption.compare import Match, compare, why_old_scheduler_would_destroy
from holdfast.core.adoption.labels import amount_of, holding_of
from holdfast.core.adoption.old_tasks import with_observed_tasks
from holdfast.core.adoption.twins import why_twins_prevent_finish
from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.ownership import has_adoption_started
from holdfast.core.placement.guardrails import reservation_breach
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.first_time_work import for_start_on_data
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import AdoptionStage, InstanceAdoption, Pod
from holdfast.core.records.reservations import Reservation
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.survey import OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.inputs.problems import Problem
from holdfast.mesos.operations import plain
from holdfast.service.model import ServiceSpec

# Sentences that several refusals share.
UNCHANGED = "Nothing was changed"
FINISH_OR_UNDO = "First type `holdfast adopt finish` or `holdfast adopt undo`"
ADOPT_IT = "To adopt it, type `holdfast adopt start`"

_COMMANDS_THAT_CHANGE_VOLUMES = (
    cmd.MovePod,
    cmd.RestorePod,
    cmd.RestoreVolume,
    cmd.GrowVolume,
    cmd.ShrinkVolume,
    cmd.Recover,
    cmd.UninstallService,
)


def instances_in_adoption(state: StoredService) -> list[tuple[Pod, InstanceAdoption]]:
    """Return the instances that take part in the adoption, each with its adoption record.

    They are in the order of svc.yml.
    """
    instances = []
    for spec, index in state.service.instances():
        pod = state.pods.get(f"{spec.type}-{index}")
        if pod is not None and pod.adoption is not None:
            instances.append((pod, pod.adoption))
    return instances


def describe_unreturnable(state: StoredService) -> str:
    """Return a sentence to append that names the instances which cannot be given back, or "".

    These are the instances that Holdfast has replaced or rebuilt during the adoption.
    """
    names = sorted(name for name, pod in state.pods.items() if pod.adoption is None)
    return f". {', '.join(names)} cannot be given back" if names else ""


# -- what is refused during an adoption -----------------------------------------------------------


def refuse_during_adoption(
    ledger: Ledger, command: cmd.Command, may_have_volumes: Callable[[str], bool]
) -> None:
    """Raise Conflict if the command would close the way back, or is for an unadopted instance.

    `may_have_volumes` takes an instance's name. It returns False if the instance's agent does not
    respond, or lacks a volume.
    """
    record = ledger.adoption
    if record is None or not record.source:
        return
    pod = ledger.pods.get(command.target)
    if isinstance(command, cmd.ReplacePod) and pod is not None and pod.adoption is not None:
        _refuse_replacement(record, pod, command, may_have_volumes)
        return

    moves_instances = isinstance(command, cmd.EmptyHost) and ledger.names_on_host(command.target)
    if isinstance(command, _COMMANDS_THAT_CHANGE_VOLUMES) or moves_instances:
        raise Conflict(
            f"`{command.verb}` cannot run during an adoption. {UNCHANGED}. {FINISH_OR_UNDO}"
        )
    if isinstance(command, cmd.AdoptionCommand | cmd.EndMaintenance):
        return

    is_for_host = isinstance(command, cmd.StartMaintenance)
    for name in ledger.names_on_host(command.target) if is_for_host else [command.target]:
        if name in ledger.pods and ledger.pods[name].is_unadopted:
            raise Conflict(f"{name} belongs to {record.scheduler}. {UNCHANGED}. {ADOPT_IT}")


def _refuse_replacement(
    record: Adoption, pod: Pod, command: cmd.ReplacePod, may_have_volumes: Callable[[str], bool]
) -> None:
    """Raise Conflict unless the operator forces the replacement, and no second copy can result."""
    name = command.target
    if pod.is_unadopted and may_have_volumes(name):
        raise Conflict(f"{record.scheduler} could still run {name}. {UNCHANGED}. {ADOPT_IT}")
    if not (command.force and name in command.empty):
        raise Conflict(
            f"{name} could not be given back to {record.scheduler} afterwards. {UNCHANGED}."
            f" {FINISH_OR_UNDO}. If its machine is lost for good, turn the machine off, and add"
            f" --force --confirm {name}:empty"
        )


def update_problems_during_adoption(state: StoredService, new: ServiceSpec) -> Iterator[Problem]:
    """Yield a problem for each pod type whose count, volumes or ports the `new` svc.yml changes."""
    if not has_adoption_started(state):
        return
    before, after = _layouts(state.service), _layouts(new)
    for pod_type in sorted(before | after):
        if before.get(pod_type) != after.get(pod_type):
            why = f"count, volumes and ports cannot change during an adoption. {FINISH_OR_UNDO}"
            yield Problem(0, f"pods.{pod_type}", why)


def _layouts(service: ServiceSpec) -> dict[str, object]:
    """Return for each pod type a value that changes when its count, volumes or ports change."""
    layouts: dict[str, object] = {}
    for spec in service.pods:
        ports = {
            (task.name, port.name, port.port)
            for task in spec.tasks
            for port in spec.resources(task).ports
        }
        layouts[spec.type] = (spec.count, spec.all_volumes, spec.mounts, ports)
    return layouts


# -- the three commands; each returns its reply to the operator -----------------------------------


def start(ledger: Ledger, command: cmd.StartAdoption, new_id: Callable[[], str], now: float) -> str:
    """Mark instances for adoption. The first call also records the old service's instances."""
    record = _require_adoption(ledger)
    if not record.source:
        record = _record_old_service(ledger, command.target, command.survey, new_id, now)
    elif command.target not in ("", record.source):
        raise Conflict(f"the service is being adopted from {record.source}. {UNCHANGED}")

    instances = instances_in_adoption(ledger)
    names = [pod.name for pod, adoption in instances if adoption.stage is not AdoptionStage.ADOPTED]
    if command.first:
        # Adopt only one instance, unless some have left the old scheduler already. An instance that
        # is down goes first, because no other could stop while it is down.
        begun = [pod.name for pod, _ in instances if not pod.is_run_by_old_scheduler]
        down = [pod.name for pod, _ in instances if is_down(ledger, pod)]
        names = begun or (down or names)[:1]
    _require_allowed_agents(
        ledger, [pod for pod, _ in instances if pod.name in names and pod.is_run_by_old_scheduler]
    )

    adopted = {pod.name for pod, _ in instances if not pod.is_unadopted}
    _set_wanted(ledger, record, now, adopted.union(names))
    if not names:
        return "all instances are adopted. `holdfast adopt finish` ends the way back"
    then = ", and then the adoption pauses" if command.first else ", one after the other"
    return f"adopting {', '.join(names)} from {record.scheduler}{then}"


def _require_allowed_agents(ledger: Ledger, pods: Sequence[Pod]) -> None:
    """Raise Conflict if the site's policy forbids the agent of one of the instances.

    The policy may have changed since the first `adopt start` checked it.
    """
    for pod in pods:
        if pod.reservation is None:
            continue
        if breach := reservation_breach(ledger.guardrails, pod.reservation):
            raise Conflict(
                f"{pod.name} cannot be adopted on {pod.reservation.hostname}: {breach}. {UNCHANGED}"
            )


def _record_old_service(
    ledger: Ledger, source: str, survey: Survey | None, new_id: Callable[[], str], now: float
) -> Adoption:
    """Store a record for each instance of the old service, and return the adoption's own record.

    `source` is the URL of the old service, and `survey` the state that it and its agents have just
    reported. Raises Conflict if the old service does not fit svc.yml.
    """
    if survey is None or ledger.framework_id is None:
        raise Conflict(f"name the old service with --from, once Mesos is reached. {UNCHANGED}")
    comparison = compare(ledger.service, survey, ledger.pods, ledger.guardrails)
    if comparison.obstacles:
        sentences = [f"{obstacle}." for obstacle in comparison.obstacles]
        raise Conflict("\n".join([*sentences, UNCHANGED]))

    old_service = survey.old
    assert isinstance(old_service, OldService)
    for match in comparison.matches:
        resources = tuple(plain(resource.raw) for resource in match.resources)
        adoption = InstanceAdoption(match.old.name, resources, match.old.servers, since=now)
        reservation = _reservation(match, ledger.framework_id, new_id)
        # The volumes have data, so the tasks that prepare an empty volume must not run.
        pod = for_start_on_data(
            ledger, Pod(match.spec.type, match.index, reservation, adoption=adoption)
        )
        holding = holding_of(pod, match.agent)
        if holding is not None:
            # Record the old tasks at once, or every instance would count as down.
            pod = replace(pod, adoption=with_observed_tasks(ledger, pod, holding, old_service, now))
        ledger.put_pod(pod)
    return Adoption(
        source, old_service.scheduler, old_service.framework_id, was_running=old_service.count > 0
    )


def _reservation(match: Match, framework_id: str, new_id: Callable[[], str]) -> Reservation:
    """Return Holdfast's record of the old instance's reservation, with new resource ids.

    The record is marked `confirmed` and `used`, because Holdfast may give up an unused reservation
    and start with empty volumes elsewhere.
    """
    agent, resources = match.agent, match.resources
    return Reservation(
        new_id(),
        match.old.agent_id,
        agent.hostname,
        agent.ip,
        agent.region,
        agent.zone,
        agent.attributes,
        cpus=amount_of(resources, "cpus"),
        memory_mb=amount_of(resources, "mem"),
        gpus=amount_of(resources, "gpus"),
        ports=match.ports,
        volumes=tuple(replace(volume, resource_id=new_id()) for volume in match.volumes),
        pre_reserved_role=match.spec.pre_reserved_role,
        framework_id=framework_id,
        confirmed=True,
        used=True,
        new_key=True,
    )


def undo(
    ledger: Ledger, command: cmd.UndoAdoption, old_service: OldService | str, now: float
) -> str:
    """Mark the named instance, or all, to be given back.

    `old_service` is the old scheduler's last response, or the error of the last request to it.
    """
    record = _require_adoption(ledger)
    if not (record.source or ledger.pods):
        return "no instance is adopted. To remove this service, type `holdfast uninstall`"
    if (
        command.force
        and record.source
        and all(pod.is_run_by_old_scheduler for pod in ledger.pods.values())
    ):
        forget_instances(ledger, now)
        return f"no longer waiting for {record.scheduler}. Check that it runs all instances"

    instances = instances_in_adoption(ledger)
    chosen = [(pod, adoption) for pod, adoption in instances if command.target in ("", pod.name)]
    if not chosen:
        raise NotFound(f"{command.target or 'no instance'} cannot be given back. {UNCHANGED}")
    if isinstance(old_service, OldService):
        for pod, adoption in chosen:
            why = why_old_scheduler_would_destroy(old_service, adoption.name, pod.local_volumes)
            if why and not pod.is_run_by_old_scheduler:
                raise Conflict(f"{pod.name} cannot be given back: {why}. {UNCHANGED}")

    # This also cancels the adoption of every instance that is not adopted yet.
    adopted = {pod.name for pod, adoption in instances if adoption.wanted and not pod.is_unadopted}
    _set_wanted(ledger, record, now, adopted - {pod.name for pod, _ in chosen})

    returning = [pod.name for pod, _ in chosen if not pod.is_run_by_old_scheduler]
    if not returning:
        return f"{record.scheduler} keeps {', '.join(pod.name for pod, _ in chosen)}"
    reply = f"giving {', '.join(returning)} back to {record.scheduler}"
    is_known_to_run = isinstance(old_service, OldService) and old_service.runs
    if record.scheduler is OldScheduler.DCOS_COMMONS and not is_known_to_run:
        reply += ". Start the old scheduler now: no instance stops before it runs"
    if not record.was_running:
        reply += ". The app is suspended, so nothing starts there"
    return reply + describe_unreturnable(ledger)


def finish(ledger: Ledger, twins: Sequence[Twin], now: float) -> str:
    """Close the way back, and say how to remove the old scheduler.

    `twins` are second copies of adopted instances that the old scheduler has started. They prevent
    the finish.
    """
    record = _require_adoption(ledger, may_be_finishing=True)
    if why := why_twins_prevent_finish(twins, record, ledger):
        raise Conflict(f"{why}. {UNCHANGED}")
    unadopted = [pod.name for pod, _ in instances_in_adoption(ledger) if pod.is_unadopted]
    if unadopted or not record.source:
        which = ", ".join(unadopted) or "the service"
        raise Conflict(f"{which} is not adopted. {UNCHANGED}. First type `holdfast adopt start`")
    _set_wanted(ledger, replace(record, finishing=True), now, ledger.pods)
    if record.scheduler is OldScheduler.MARATHON:
        return f"the instances stay with Holdfast. You can now delete the app {record.source}"
    return (
        "the instances stay with Holdfast. To remove the old scheduler, delete its Marathon app"
        " without uninstalling the package, because that uninstall would never end. Then tear down"
        f" the framework {record.framework_id}, and delete {record.source} in ZooKeeper"
    )


def _require_adoption(ledger: Ledger, may_be_finishing: bool = False) -> Adoption:
    """Return the record of the service's open adoption. Raises Conflict if there is none."""
    if ledger.adoption is None:
        raise Conflict(
            f"{ledger.service.name} has no open adoption. {UNCHANGED}. Only a new service can adopt"
            " instances: give --adopt to `holdfast service add`, or to its scheduler's first start"
        )
    if ledger.adoption.finishing and not may_be_finishing:
        raise Conflict(f"the adoption is being finished. {UNCHANGED}")
    return ledger.adoption


def _set_wanted(ledger: Ledger, record: Adoption, now: float, wanted: Container[str]) -> None:
    """Store that Holdfast must have the `wanted` instances, and the old scheduler all others."""
    ledger.put_adoption(replace(record, since=now))
    for pod, adoption in instances_in_adoption(ledger):
        is_wanted = pod.name in wanted
        if adoption.wanted != is_wanted:
            ledger.put_pod(replace(pod, adoption=replace(adoption, wanted=is_wanted)))


def forget_instances(ledger: Ledger, now: float) -> None:
    """Drop the records of all instances, which the old scheduler has back.

    The service then waits for another `adopt start`.
    """
    for name in list(ledger.pods):
        ledger.drop_pod(name)
    ledger.put_adoption(Adoption(since=now))
