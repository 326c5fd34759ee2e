"""Tells the start of a scheduler that orders an update from one with an old or a copied file.

The records keep the definition each scheduler was last started with. A start is an order only when
its definition differs from that one. Who never led the service with the definition that it runs
gives no order by starting: that file may be meant for another service.
"""

from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from enum import Enum, auto
from typing import Any
from urllib.parse import quote

from holdfast.releases import REQUIRES
from holdfast.service.earlier_reading import with_earlier_reading
from holdfast.service.encode import config_id, from_json, to_json
from holdfast.service.image_pins import CheckedImages, without_pins
from holdfast.service.model import Constraint, Operator, ServiceSpec
from holdfast.service.settings.present import PresentSettings

STARTS = "starts/"
MOST_STARTS = 20
"""Schedulers that are remembered."""

MOST_ORDERED = 20
"""Definitions that are remembered of each."""


@dataclass(frozen=True, slots=True)
class SchedulerStart:
    """A scheduler as it was started.

    `scheduler` is the id of its Marathon app, or the host and port of its API. `version` is when
    that version of the app was made, 0 without Marathon, and `since` when the scheduler joined the
    queue of those that may lead, by ZooKeeper's clock; both in seconds since the epoch. `refused`
    says why the update that it ordered was refused. `ordered` has the ids of the definitions that
    operators gave the service by order since then, the last ones. `shipped` is NAME@DIGEST if the
    file is a ready-made service as Holdfast ships it; `held` says that it changed with Holdfast,
    and that the service was not updated to it. `settings` are those that the definition was read
    with, from `yaml` and `variables`, and `images` is what its scheduler found of new images.
    These four are not part of its record.

    A start that `stands_in` has the stored definition, because the scheduler has refused its own
    input. It orders nothing, allows no command, and is not stored.
    """

    scheduler: str
    definition: ServiceSpec
    version: float = 0.0
    since: float = 0.0
    refused: tuple[str, ...] = ()
    ordered: tuple[str, ...] = ()
    shipped: str = ""
    held: bool = False
    settings: PresentSettings | None = field(default=None, compare=False)
    images: CheckedImages = field(default_factory=CheckedImages, compare=False)
    yaml: str = field(default="", compare=False)
    variables: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    stands_in: bool = field(default=False, compare=False)

    def after_order(self, config: str) -> "SchedulerStart":
        """Return the start with another definition that was given to the service by order."""
        known = dict.fromkeys((*self.ordered, config))
        return replace(self, ordered=tuple(known)[-MOST_ORDERED:], held=False)


class StartMeaning(Enum):
    """What a start with some definition asks for."""

    NOTHING = auto()
    """The service has that definition."""

    UPDATE = auto()

    REPEATED = auto()
    """The scheduler or an operator's order had that definition before; the service has another one
    since."""

    UPGRADED = auto()
    """The definition is a ready-made one, and has changed with the release of Holdfast. To upgrade
    a scheduler must not restart the tasks."""

    OUTDATED = auto()
    """The same scheduler was started again later, or a later version of the same Marathon app."""

    UNKNOWN = auto()
    """The scheduler has never led the service with the definition that the service had."""


def meaning(
    start: SchedulerStart, last: SchedulerStart | None, target: ServiceSpec
) -> StartMeaning:
    """Judge a start by the `last` one of the same scheduler, and what the service is to be."""
    if last is not None and (start.version, start.since) < (last.version, last.since):
        return StartMeaning.OUTDATED
    if same(start.definition, target):
        return StartMeaning.NOTHING
    if last is None:
        return StartMeaning.UNKNOWN
    # Within one version of an app the definition can differ only by what the machine gives to it.
    same_version = start.version > 0 and start.version == last.version
    if same_version or same(start.definition, last.definition):
        return StartMeaning.REPEATED
    # The file was changed for an order, and the service has been given another one after that.
    if start.version == last.version and config_id(start.definition) in last.ordered:
        return StartMeaning.REPEATED
    if start.shipped and start.shipped != last.shipped:
        return StartMeaning.UPGRADED
    return StartMeaning.UPDATE


def same(one: ServiceSpec, other: ServiceSpec) -> bool:
    """Return whether both say the same, with all files they name.

    Comments do not count, nor which release has read the files, nor the digests of their images.
    """
    one, other = without_pins(one), without_pins(other)
    one, other = with_earlier_reading(one, other), with_earlier_reading(other, one)
    return one == other or config_id(one) == config_id(other)


def start_path(scheduler: str) -> str:
    return f"{STARTS}{quote(scheduler, safe='')}"


def start_to_json(start: SchedulerStart) -> dict[str, Any]:
    """Encode a start as its record; `start_from_json` is the inverse.

    SPREAD and `lost-majority` stand beside the definition. The ready-made services have them, and a
    start whose definition only waits must not keep the release before from reading the records.
    """
    pods = start.definition.pods
    spread = [
        [pod.type, number, rule.field]
        for pod in pods
        for number, rule in enumerate(pod.placement)
        if rule.operator is Operator.SPREAD
    ]
    advice = {pod.type: pod.lost_majority for pod in pods if pod.lost_majority}
    plain = tuple(replace(pod, placement=pod.requirements, lost_majority="") for pod in pods)
    definition = to_json(replace(start.definition, pods=plain))
    return {
        **({REQUIRES: definition[REQUIRES]} if REQUIRES in definition else {}),
        "scheduler": start.scheduler,
        "definition": definition,
        "version": start.version,
        "since": start.since,
        "refused": list(start.refused),
        "ordered": list(start.ordered),
        **({"shipped": start.shipped} if start.shipped else {}),
        **({"spread": spread} if spread else {}),
        **({"lost_majority": advice} if advice else {}),
        **({"held": True} if start.held else {}),
    }


def start_from_json(data: Mapping[str, Any]) -> SchedulerStart:
    """Raises KeyError, TypeError or ValueError when `data` is no such record."""
    return SchedulerStart(
        data["scheduler"],
        _whole_definition(data),
        data["version"],
        data["since"],
        tuple(data["refused"]),
        tuple(data["ordered"]),
        shipped=data.get("shipped", ""),
        held=data.get("held", False),
    )


def _whole_definition(data: Mapping[str, Any]) -> ServiceSpec:
    definition, advice = from_json(data["definition"]), dict(data.get("lost_majority", {}))
    pods = {p.type: replace(p, lost_majority=advice.get(p.type, "")) for p in definition.pods}
    for pod_type, number, field_ in data.get("spread", ()):
        rules = list(pods[pod_type].placement)
        rules.insert(number, Constraint(field_, Operator.SPREAD))
        pods[pod_type] = replace(pods[pod_type], placement=tuple(rules))
    return replace(definition, pods=tuple(pods.values()))
