"""Carries out `adopt start`, `undo` and `finish`, and refuses what would close the way back."""

from collections.abc import Callable, Container, Iterator, Sequence
from dataclasses import replace

from holdfast.core import orders as od
from holdfast.core.adoption.compare import Match, compare, why_forgotten
from holdfast.core.adoption.labels import amount_of, holding_of
from holdfast.core.adoption.old_tasks import as_seen
from holdfast.core.adoption.twins import why_not_finished
from holdfast.core.errors import Conflict, NotFound
from holdfast.core.instances.availability import is_down
from holdfast.core.instances.ownership import is_way_back_open
from holdfast.core.placement.guardrails import forbidden_reservation
from holdfast.core.records.adoption import Adoption, OldScheduler
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Adopting, Pod, Reservation, Stage
from holdfast.core.records.preparation import on_data
from holdfast.core.records.stored_service import StoredService
from holdfast.core.records.survey import OldService, Survey
from holdfast.core.records.twins import Twin
from holdfast.inputs.problems import Problem
from holdfast.mesos.operations import plain
from holdfast.service.model import ServiceSpec

UNCHANGED = "Nothing was changed"
FIRST = "First type `holdfast adopt finish` or `holdfast adopt undo`"
ADOPT_IT = "To adopt it, type `holdfast adopt start`"

_CHANGE_VOLUMES = (
    *(od.MovePod, od.RestorePod, od.RestoreVolume, od.GrowVolume, od.ShrinkVolume),
    *(od.Recover, od.UninstallService),
)


def adopting(known: StoredService) -> list[tuple[Pod, Adopting]]:
    """Return the instances that take part in the adoption, in the order of the service."""
    pods = (known.pods.get(f"{spec.type}-{index}") for spec, index in known.service.instances())
    return [(pod, pod.adoption) for pod in pods if pod is not None and pod.adoption is not None]


def without_way_back(known: StoredService) -> str:
    """Return a further sentence on the instances that were replaced or rebuilt; "" without any."""
    names = sorted(name for name, pod in known.pods.items() if pod.adoption is None)
    return f". {', '.join(names)} cannot be given back" if names else ""


def refuse_meanwhile(ledger: Ledger, command: od.Command, is_there: Callable[[str], bool]) -> None:
    """Raise Conflict for a command that would close the way back, or needs an old scheduler's
    instance. `is_there` tells whether the volumes of an instance may be within reach."""
    record, name = ledger.adoption, command.target
    if record is None or not record.source:
        return
    pod = ledger.pods.get(name)
    if isinstance(command, od.ReplacePod) and pod is not None and pod.adoption is not None:
        if pod.is_foreign and is_there(name):
            raise Conflict(f"{record.scheduler} could still run {name}. {UNCHANGED}. {ADOPT_IT}")
        if not (command.force and name in command.empty):
            raise Conflict(
                f"{name} could not be given back to {record.scheduler} afterwards. {UNCHANGED}."
                f" {FIRST}. If its machine is lost for good, turn the machine off, and add --force"
                f" --confirm {name}:empty"
            )
    elif isinstance(command, _CHANGE_VOLUMES) or (
        isinstance(command, od.EmptyHost) and ledger.names_on_host(name)
    ):
        raise Conflict(f"`{command.verb}` cannot run during an adoption. {UNCHANGED}. {FIRST}")
    elif not isinstance(command, od.AdoptionCommand | od.EndMaintenance):
        names = ledger.names_on_host(name) if isinstance(command, od.StartMaintenance) else [name]
        if other := [
            each for each in names if each in ledger.pods and ledger.pods[each].is_foreign
        ]:
            raise Conflict(f"{other[0]} belongs to {record.scheduler}. {UNCHANGED}. {ADOPT_IT}")


def refused_update(known: StoredService, new: ServiceSpec) -> Iterator[Problem]:
    """Yield the pods whose instances would no longer fit the old scheduler."""

    def layout(service: ServiceSpec) -> dict[str, object]:
        return {
            pod.type: (
                *(pod.count, pod.all_volumes, pod.mounts),
                {(t.name, p.name, p.port) for t in pod.tasks for p in pod.resources(t).ports},
            )
            for pod in service.pods
        }

    if is_way_back_open(known):
        before, after = layout(known.service), layout(new)
        for name in sorted(each for each in before | after if before.get(each) != after.get(each)):
            why = f"count, volumes and ports cannot change during an adoption. {FIRST}"
            yield Problem(0, f"pods.{name}", why)


def start(ledger: Ledger, command: od.StartAdoption, new_id: Callable[[], str], now: float) -> str:
    """Store the instances of the old service, unless that is done, and order their adoption."""
    record = _record(ledger)
    if not record.source:
        record = _begin(ledger, command.target, command.survey, new_id, now)
    elif command.target not in ("", record.source):
        raise Conflict(f"the service is being adopted from {record.source}. {UNCHANGED}")
    found = adopting(ledger)
    names = [pod.name for pod, its in found if its.stage is not Stage.ADOPTED]
    if command.first:
        begun = [pod.name for pod, its in found if its.stage is not Stage.OLD]
        down = [pod.name for pod, _ in found if is_down(ledger, pod)]  # it would hold others up
        names = begun or (down or names)[:1]
    _require_allowed(ledger, [p for p, its in found if p.name in names and its.stage is Stage.OLD])
    _order(ledger, record, now, {*names, *(p.name for p, its in found if not p.is_foreign)})
    if not names:
        return "all instances are adopted. `holdfast adopt finish` ends the way back"
    then = ", and then the adoption pauses" if command.first else ", one after the other"
    return f"adopting {', '.join(names)} from {record.scheduler}{then}"


def _require_allowed(ledger: Ledger, pods: Sequence[Pod]) -> None:
    """Raise Conflict if the policy forbids a place. It may have changed since the first order."""
    for pod in pods:
        held = pod.reservation
        if held is not None and (breach := forbidden_reservation(ledger.guardrails, held)):
            raise Conflict(
                f"{pod.name} cannot be adopted on {held.hostname}: {breach}. {UNCHANGED}"
            )


def _begin(
    ledger: Ledger, source: str, survey: Survey | None, new_id: Callable[[], str], now: float
) -> Adoption:
    if survey is None or ledger.framework_id is None:
        raise Conflict(f"name the old service with --from, once Mesos is reached. {UNCHANGED}")
    found = compare(ledger.service, survey, ledger.pods, ledger.guardrails)
    if found.obstacles:
        raise Conflict("\n".join((*(f"{each}." for each in found.obstacles), UNCHANGED)))
    old = survey.old
    assert isinstance(old, OldService)
    for match in found.matches:
        resources = tuple(plain(each.raw) for each in match.resources)
        its = Adopting(match.old.name, resources, match.old.servers, since=now)
        held = _reservation(match, ledger.framework_id, new_id)
        pod = on_data(ledger, Pod(match.spec.type, match.index, held, adoption=its))
        if (there := holding_of(pod, match.agent)) is not None:  # or all would count as down
            pod = replace(pod, adoption=as_seen(ledger, pod, there, old, now))
        ledger.put_pod(pod)
    return Adoption(source, old.scheduler, old.framework_id, was_running=old.count > 0)


def _reservation(match: Match, framework_id: str, new_id: Callable[[], str]) -> Reservation:
    """It is `confirmed` and `used`, so that it is never given up for an empty one."""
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
        volumes=tuple(replace(each, resource_id=new_id()) for each in match.volumes),
        pre_reserved_role=match.spec.pre_reserved_role,
        framework_id=framework_id,
        confirmed=True,
        used=True,
        new_key=True,
    )


def undo(ledger: Ledger, command: od.UndoAdoption, old: OldService | str, now: float) -> str:
    """Order one instance, or all, to go back. `old` is what was last heard of the old service."""
    record, found = _record(ledger), adopting(ledger)
    if not (record.source or ledger.pods):
        return "no instance is adopted. To remove this service, type `holdfast uninstall`"
    if command.force and record.source and all(pod.is_old for pod in ledger.pods.values()):
        forget_instances(ledger, now)
        return f"no longer waiting for {record.scheduler}. Check that it runs all instances"
    chosen = [(pod, its) for pod, its in found if command.target in ("", pod.name)]
    if not chosen:
        raise NotFound(f"{command.target or 'no instance'} cannot be given back. {UNCHANGED}")
    for pod, its in chosen:
        why = isinstance(old, OldService) and why_forgotten(old, its.name, pod.local_volumes)
        if why and not pod.is_old:
            raise Conflict(f"{pod.name} cannot be given back: {why}. {UNCHANGED}")
    adopted = {pod.name for pod, its in found if its.wanted and not pod.is_foreign}
    _order(ledger, record, now, adopted - {pod.name for pod, _ in chosen})
    if not (names := [pod.name for pod, _ in chosen if not pod.is_old]):
        return f"{record.scheduler} keeps {', '.join(pod.name for pod, _ in chosen)}"
    text = f"giving {', '.join(names)} back to {record.scheduler}"
    if record.scheduler is OldScheduler.DCOS_COMMONS and (isinstance(old, str) or not old.runs):
        text += ". Start the old scheduler now: no instance stops before it runs"
    if not record.was_running:
        text += ". The app is suspended, so nothing starts there"
    return text + without_way_back(ledger)


def finish(ledger: Ledger, twins: Sequence[Twin], now: float) -> str:
    """Order the end of the way back, and say how to remove the old scheduler."""
    record = _record(ledger, finishing=True)
    if why := why_not_finished(twins, record, ledger):
        raise Conflict(f"{why}. {UNCHANGED}")
    left = [pod.name for pod, _ in adopting(ledger) if pod.is_foreign]
    if left or not record.source:
        which = ", ".join(left) or "the service"
        raise Conflict(f"{which} is not adopted. {UNCHANGED}. First type `holdfast adopt start`")
    _order(ledger, replace(record, finishing=True), now, ledger.pods)
    if record.scheduler is OldScheduler.MARATHON:
        return f"the instances stay with Holdfast. You can now delete the app {record.source}"
    return (
        "the instances stay with Holdfast. To remove the old scheduler, delete its Marathon app"
        " without uninstalling the package, because that uninstall would never end. Then tear down"
        f" the framework {record.framework_id}, and delete {record.source} in ZooKeeper"
    )


def _record(ledger: Ledger, finishing: bool = False) -> Adoption:
    if ledger.adoption is None:
        raise Conflict(
            f"{ledger.service.name} has no open adoption. {UNCHANGED}. Only a new service can adopt"
            " instances: give --adopt to `holdfast service add`, or to its scheduler's first start"
        )
    if ledger.adoption.finishing and not finishing:
        raise Conflict(f"the adoption is being finished. {UNCHANGED}")
    return ledger.adoption


def _order(ledger: Ledger, record: Adoption, now: float, wanted: Container[str]) -> None:
    ledger.put_adoption(replace(record, since=now))
    for pod, its in adopting(ledger):
        if its.wanted != (pod.name in wanted):
            ledger.put_pod(replace(pod, adoption=replace(its, wanted=not its.wanted)))


def forget_instances(ledger: Ledger, now: float) -> None:
    """The old scheduler has all instances again. The service waits for `adopt start`."""
    for name in list(ledger.pods):
        ledger.drop_pod(name)
    ledger.put_adoption(Adoption(since=now))
