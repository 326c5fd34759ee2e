"""The rails of a drill: what forbids it, by the snapshots. The gate has the last word."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from itertools import chain

from holdfast.core.disruption.disruption_budget import too_many, wanted
from holdfast.core.disruption.outage import Outage, Serving
from holdfast.core.drills import kinds
from holdfast.core.drills.obstacle import Kind, Obstacle
from holdfast.core.drills.open_conditions import open_conditions
from holdfast.core.drills.targets import Targets, in_zone, on_hosts, place_of
from holdfast.core.instances.activity import obstacle
from holdfast.core.instances.activity_table import Activity
from holdfast.core.instances.copies import only_copy, serving
from holdfast.core.launch.executor_release import lacks_in_words, release_of
from holdfast.core.records.drills import DrillRun
from holdfast.core.records.pods import Pod
from holdfast.core.view import View
from holdfast.service.admission.commands import drill_commands
from holdfast.service.admission.policy import needs_permission
from holdfast.service.model import DrillSpec, Fault, Hits, backup_task
from holdfast_executor.contract.features import DRILLS


def of_the_fault(view: View, spec: DrillSpec) -> str:
    """Return why this service or cluster cannot have the fault; "" if it can."""
    site, fault, pod = view.drill_site, spec.fault, view.service.pod(spec.pod)
    if fault in kinds.BY_PLAYGROUND:
        if site.playground is None:
            return (
                "only a playground can cause this fault. A `command` drill can use your own tools"
            )
        if why := site.playground.get(fault, "this playground cannot cause it"):
            return why
    for key, command in drill_commands(spec).items():
        if not view.policy.allows(command):
            return f"its `{key}` {needs_permission(command)}"
    if fault in (Fault.FAIL_OVER_SCHEDULER, Fault.LOSE_ZOOKEEPER) and not site.has_successor:
        return (
            "no scheduler would take over. Start a standby, or give this one --supervised if"
            " something restarts it"
        )
    if fault is Fault.FAIL_OVER_VOLUME and not pod.data_outlives_agent:
        return f"{spec.pod} has no replicated volume"
    if fault is Fault.LOSE_DISK and not pod.may_lose_data_with_agent:
        return f"{spec.pod} has no data on the disks of its agents"
    if fault is Fault.FILL_VOLUME and not pod.all_volumes:
        return f"{spec.pod} has no volume"
    if fault is Fault.RESTORE_BACKUP and backup_to_restore(view, spec) is None:
        if not view.service.backups:
            return "svc.yml has no `backups`"
        return "no backup was made yet. Type `holdfast backup now`"
    return ""


def backup_to_restore(view: View, spec: DrillSpec) -> str | None:
    """Return the name of a backup that was made, one of the drill's pod if there is any."""
    backups = sorted(view.service.backups.values(), key=lambda each: each[0].type != spec.pod)
    records = ((each.name, view.backups.get(backup_task(each.name))) for _, each in backups)
    return next((name for name, record in records if record and record.existing), None)


def of_the_moment(view: View) -> Iterator[Obstacle]:
    """Yield what is open or under way in a service."""
    name = view.service.name
    if found := open_conditions(view):
        more = f" (and {len(found) - 1} more)" if found[1:] else ""
        text = f"{name} has the condition {found[0].code}{more}: {found[0].text}"
        yield Obstacle(Kind.NOT_NOW, text)
    elif view.link.reconciling or view.link.never_told:
        yield Obstacle(Kind.NOT_NOW, f"Mesos has not reported all tasks of {name} yet")
    elif work := under_way(view, Activity.DRILL):
        yield Obstacle(Kind.NOT_NOW, work)


class Moments:
    """Keeps the result of `of_the_moment` for each service: it reads every instance."""

    def __init__(self, views: Mapping[str, View]) -> None:
        self._views = views
        self._known: dict[str, tuple[Obstacle, ...]] = {}

    def of(self, service: str) -> tuple[Obstacle, ...]:
        if service not in self._known:
            self._known[service] = tuple(of_the_moment(self._views[service]))
        return self._known[service]


def under_way(view: View, asker: Activity) -> str:
    """Return what holds up that stage of a drill. No condition may show it while all serve."""
    found = (obstacle(view, asker, name, subject=name) for name in sorted(view.pods))
    return next(filter(None, found), "")


def of_executors(view: View, names: Collection[str]) -> Iterator[Obstacle]:
    """Yield the first of the instances whose executor is of a release without drills."""
    pods = (view.pods[name] for name in names)
    old = next((pod for pod in pods if release_of(pod.executor).lacks([DRILLS])), None)
    if old is not None:
        yield Obstacle(Kind.IMPOSSIBLE, lacks_in_words(old, [DRILLS]))


def of_the_loss(
    view: View, spec: DrillSpec, targets: Targets, named: Collection[str]
) -> Iterator[Obstacle]:
    """Yield what the service cannot do without, even if all else is well."""
    names = [place.instance for place in targets.places]
    where = f"zone {targets.zone}" if targets.zone else ", ".join(targets.hosts)
    is_placement = kinds.reach(spec) in (Hits.HOST, Hits.ZONE) and spec.count == 1
    exceeded = too_many(view.service, lambda _: {}, names)
    shared = any(len(of_type) > 1 for of_type in wanted(view.service, names).values())
    why = exceeded or next((each.text for each in outages(view, names) if shared), None)
    if why and is_placement and shared:
        yield Obstacle(Kind.UNSAFE, f"{where} has {', '.join(names)}: {why}")
    elif exceeded:
        yield Obstacle(Kind.IMPOSSIBLE, str(exceeded))
    elif spec.fault is Fault.LOSE_DISK and (alone := only_copies(view, names, data=True)):
        name, because = next(iter(alone.items()))
        text = f"no drill takes the only copy of {name} away: {because}"
        yield Obstacle(_lack_of_copies(view, alone), text)
    elif unnamed := {n: why for n, why in only_copies(view, names).items() if n not in named}:
        name, because = next(iter(unnamed.items()))
        options = " ".join(f"--confirm {each}" for each in unnamed)
        text = f"{name} may be the only copy: {because}. To hit it all the same, add {options}"
        yield Obstacle(Kind.ONLY_COPY, text)


def outages(view: View, names: Sequence[str]) -> list[Outage]:
    """Return why clients are not served while these instances are down, and all others serve."""
    found = Serving(view.service, view.pods, {}, (), {}).without(names)
    return [each for each in found if each.service_down]


def only_copies(view: View, names: Sequence[str], data: bool = False) -> dict[str, str]:
    """Return why the others cannot stand in for each of these; with `data`, for its data alone."""
    found: dict[str, str] = {}
    for pod_type, of_type in wanted(view.service, names).items():
        spec = view.service.pod(pod_type)
        others = serving(spec, view.pods, of_type)
        why = only_copy(spec, others) if spec.may_lose_data_with_agent else None
        if not data:
            why = next((each.text for each in outages(view, of_type)), why)
        found |= dict.fromkeys(of_type, why) if why else {}
    return found


def _lack_of_copies(view: View, alone: Collection[str]) -> Kind:
    """Return NOT_NOW if these are the only copies only until the other instances serve."""
    hit = ((view.service.pod(t), len(names)) for t, names in wanted(view.service, alone).items())
    lasts = any(only_copy(spec, spec.count - number) for spec, number in hit)
    return Kind.IMPOSSIBLE if lasts else Kind.NOT_NOW


def bystanders(
    views: Mapping[str, View], service: str, spec: DrillSpec, hosts: Sequence[str], zone: str
) -> dict[str, list[str]]:
    """Return by service the instances of others that go down with those machines."""
    if not kinds.hits_machines(spec):
        return {}

    def there(view: View) -> list[Pod]:
        return in_zone(view, zone) if zone else on_hosts(view, hosts)

    found = {
        name: [p.name for p in there(view) if p.has_live_tasks] for name, view in views.items()
    }
    return {name: names for name, names in found.items() if names and name != service}


def of_other_services(
    views: Mapping[str, View], service: str, spec: DrillSpec, targets: Targets, moments: Moments
) -> Iterator[Obstacle]:
    """Yield what forbids it in the services that it would touch, too."""
    hit = bystanders(views, service, spec, targets.hosts, targets.zone)
    for name, names in hit.items():
        view = views[name]
        why, alone = too_many(view.service, lambda _: {}, names), only_copies(view, names)
        if text := why or next(iter(alone.values()), None):
            text = f"it would take {', '.join(names)} of the service {name} down, too: {text}"
            yield Obstacle(Kind.IMPOSSIBLE if why else _lack_of_copies(view, alone), text)
    for name in views if spec.fault in kinds.OF_THE_FRAMEWORK else hit:
        if name != service:
            yield from moments.of(name)


def of_the_order(views: Mapping[str, View], service: str, run: DrillRun) -> str:
    """Return what has come to forbid the fault since the drill began; "" if nothing has."""
    view, spec = views[service], run.spec
    targets = Targets(places=run.targets, hosts=run.hosts, zone=run.zone)
    others = of_other_services(views, service, spec, targets, Moments(views))
    for found in chain(of_the_moment(view), others):
        return found.text
    for trouble in view.drill_site.troubles:
        return f"the scheduler has the condition {trouble}"
    if kinds.reach(spec) in (Hits.HOST, Hits.ZONE):
        for pod in in_zone(view, run.zone) if run.zone else on_hosts(view, run.hosts):
            if pod.name not in run.instances and place_of(view, pod):
                return f"{pod.name} has come to {run.zone or ', '.join(run.hosts)}, too"
    return of_the_fault(view, spec)
