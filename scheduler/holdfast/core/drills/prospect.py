"""Tells what a drill would do now, and what forbids it. It changes nothing and asks nobody."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass, replace

from holdfast.core.drills import kinds, rails
from holdfast.core.drills.obstacle import Kind, Obstacle
from holdfast.core.drills.targets import NoTarget, Targets, choose, place_of
from holdfast.core.drills.words import words
from holdfast.core.errors import Conflict, Invalid, NotFound
from holdfast.core.orders import RunDrill
from holdfast.core.records.drills import Place
from holdfast.core.view import View
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.units import SECONDS
from holdfast.service.drills.scenarios import longest
from holdfast.service.instance_names import type_of
from holdfast.service.model import DrillSpec, DrillsSpec, Fault, Hits

__all__ = ["Kind", "Obstacle", "Prospect", "prospect"]


@dataclass(frozen=True, slots=True)
class Prospect:
    """`words` say what `spec` would do. Its fault ends by itself after `seconds` at the latest; 0
    for one that is over at once, or is work that Holdfast completes. The first of the `obstacles`
    settles the matter, and `notes` forbid nothing. The rest is as in `DrillRun`."""

    spec: DrillSpec
    words: str
    targets: tuple[Place, ...] = ()
    hosts: tuple[str, ...] = ()
    zone: str = ""
    seconds: int = 0
    only_copy: bool = False
    expects_failure: bool = True
    obstacles: tuple[Obstacle, ...] = ()
    notes: tuple[str, ...] = ()


def prospect(
    views: Mapping[str, View], service: str, order: RunDrill, moments: rails.Moments | None = None
) -> Prospect:
    """Return what the order would lead to. Raises CommandRefused if it cannot be meant.

    Several calls with the same views can share their `moments`.
    """
    view = views[service]
    drills = view.service.drills
    if drills is None:
        raise Conflict(
            f"drills are off for {service}. Give its svc.yml a section `drills`; a ready-made"
            " service has the setting DRILLS"
        )
    spec = _ordered(view, drills, order)
    targets, found = Targets(), []
    if why := rails.of_the_fault(view, spec):
        found.append(Obstacle(Kind.IMPOSSIBLE, why))
    else:
        try:
            targets = choose(view, spec)
        except NoTarget as lack:
            found.append(Obstacle(Kind.NOT_NOW if lack.for_now else Kind.IMPOSSIBLE, str(lack)))
        named = {*order.only_copy, *drills.only_copy}
        found += _obstacles(views, service, spec, targets, named, moments or rails.Moments(views))
    names = [place.instance for place in targets.places]
    outages = rails.outages(view, names) if spec.fault is not Fault.CRASH_AGENT else []
    return Prospect(
        spec,
        words(spec, targets),
        targets.places,
        targets.hosts,
        targets.zone,
        kinds.seconds_of(spec),
        only_copy=bool(outages),
        expects_failure=kinds.expects_failure(spec),
        obstacles=tuple(sorted(found, key=lambda each: list(Kind).index(each.kind))),
        notes=tuple(_notes(view, drills, spec, [each.text for each in outages])),
    )


def _ordered(view: View, drills: DrillsSpec, order: RunDrill) -> DrillSpec:
    """Return the drill with what the order changes."""
    spec = drills.scenario(order.target)
    if spec is None:
        near = did_you_mean(order.target, [each.name for each in drills.scenarios])
        raise NotFound(f"there is no drill {order.target!r}{near}; `holdfast drill list` has all")
    instances = {f"{pod.type}-{index}" for pod, index in view.service.instances()}
    if unknown := sorted({*order.only_copy, *filter(None, [order.instance])} - instances):
        raise NotFound(f"{view.service.name} has no instance {unknown[0]!r}")
    if order.instance and kinds.reach(spec) is not Hits.NOTHING:
        if (pod := type_of(order.instance)) != spec.pod:
            spec = replace(spec, pod=pod, task="", volume="")
        spec = replace(spec, target=order.instance)
    most = longest(spec.fault)
    if not 0 <= order.seconds <= (SECONDS.convert(most) or 0):
        raise Invalid(f"the drill {spec.name} may last for {most} at most. Nothing was done")
    return replace(spec, seconds=order.seconds) if order.seconds and kinds.lasts(spec) else spec


def _obstacles(
    views: Mapping[str, View],
    service: str,
    spec: DrillSpec,
    targets: Targets,
    named: set[str],
    moments: rails.Moments,
) -> Iterator[Obstacle]:
    view = views[service]
    assert view.service.drills is not None
    for name, other in views.items():
        if other.drill is not None:
            text = f"the drill {other.drill.name} of {name} is under way, and one runs at a time"
            yield Obstacle(Kind.NOT_NOW, text)
    probe = view.service.drills.probe
    hosts = [
        n for n, p in view.pods.items() if p.type == probe.pod and place_of(view, p, probe.task)
    ]
    if not hosts:
        yield Obstacle(Kind.NOT_NOW, f"the probe needs an instance of {probe.pod} that runs")
    hit = [place.instance for place in targets.places] if spec.fault in kinds.BY_EXECUTOR else []
    yield from rails.of_executors(view, sorted({*hosts, *hit}))
    if view.uninstalling is not None:
        yield Obstacle(Kind.IMPOSSIBLE, f"{service} is being uninstalled")
    if spec.fault is Fault.WATCH:
        return
    for name, other in views.items():
        for stuck in (run for run in other.drills if run.awaits_undo_by_hand):
            text = f"the fault of the drill {stuck.name} of {name} is not undone (drill-not-undone)"
            yield Obstacle(Kind.NOT_NOW, text)
    yield from rails.of_the_loss(view, spec, targets, named)
    yield from moments.of(service)
    yield from rails.of_other_services(views, service, spec, targets, moments)
    for trouble in view.drill_site.troubles[:1]:
        yield Obstacle(Kind.NOT_NOW, f"the scheduler has the condition {trouble}")


def _notes(view: View, drills: DrillsSpec, spec: DrillSpec, outages: list[str]) -> Iterator[str]:
    for text in outages[:1]:
        yield f"Clients are not served meanwhile: {text}."
    is_told = view.service.name in view.drill_site.told
    if kinds.expects_failure(spec) and drills.notification and not is_told:
        yield (
            "It will fail, because no route of the scheduler's --notify gets the failures of this"
            " service. If you are alerted in another way, set `notification: optional`."
        )
    if spec.fault is Fault.LOSE_ZOOKEEPER:
        yield "No notification can leave without ZooKeeper: use the alert HoldfastNoScheduler."
