"""Decides whether the start of a scheduler with a different svc.yml means an update of the service.

As in dcos-commons, an operator may update a service by restarting its scheduler with a changed
file. But a scheduler may also start with an old file, after the service was updated through the
API. Such a start must not roll the service back.

So the records keep the definition (the parsed svc.yml) that each scheduler was last started with.
A start is an update only if its definition differs from that scheduler's previous one. Example: a
scheduler starts with A, and an operator updates the service to B through the API. A restart with A
then changes nothing, and a restart with C is an update.

A scheduler gets its first record when it leads the service with the service's own definition.
Without a record it cannot update the service by starting, because its file may be meant for another
service. `updates/update.py` acts on the result. This module also converts the record to JSON.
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

STARTS_FOLDER = "starts/"
"""The folder of the `SchedulerStart` records in ZooKeeper. Each is named after its scheduler."""

MOST_STARTS = 20
"""The largest number of schedulers whose last start is stored."""

MOST_COMMANDED_DEFINITIONS = 20
"""The largest number of config ids in `SchedulerStart.ordered`."""


@dataclass(frozen=True, slots=True)
class SchedulerStart:
    """One start of a scheduler, with the definition that the scheduler was given."""

    scheduler: str
    """The scheduler's name: the id of its Marathon app, or else the host and port of its API."""
    definition: ServiceSpec
    """The definition in the scheduler's svc.yml."""
    version: float = 0.0
    """When this version of the Marathon app was made, in seconds since the epoch; 0 without
    Marathon."""
    since: float = 0.0
    """When the scheduler joined the leader election, in seconds since the epoch by ZooKeeper's
    clock."""
    refused: tuple[str, ...] = ()
    """Why the update that this start asked for was refused; empty if it was not."""
    ordered: tuple[str, ...] = ()
    """The ids of the latest definitions that operators have given the service through the API
    since this start. The id of a definition, its config id, is a digest of its contents."""
    shipped: str = ""
    """NAME@DIGEST if the file is a ready-made service that comes with Holdfast; otherwise ""."""
    held: bool = False
    """Whether an update is held back: a release of Holdfast has changed that ready-made file, and
    no operator has updated the service to it yet."""

    # The remaining fields are not stored.
    settings: PresentSettings | None = field(default=None, compare=False)
    """The values of the service's settings with which the definition was read."""
    images: CheckedImages = field(default_factory=CheckedImages, compare=False)
    """The results of the scheduler's checks of new container images."""
    yaml: str = field(default="", compare=False)
    """The text of svc.yml."""
    variables: Mapping[str, str] = field(default_factory=dict, compare=False, repr=False)
    """The variables that were filled into that text, by name."""
    stands_in: bool = field(default=False, compare=False)
    """Whether the scheduler has refused its own svc.yml, so that `definition` is the stored one
    instead. Such a start is ignored: it updates nothing, and is not stored."""

    def after_update_command(self, new_config_id: str) -> SchedulerStart:
        """Return the record after an operator's command has given the service that definition."""
        unique_ids = tuple(dict.fromkeys((*self.ordered, new_config_id)))
        return replace(self, ordered=unique_ids[-MOST_COMMANDED_DEFINITIONS:], held=False)


class StartMeaning(Enum):
    """The meaning of a scheduler's start. Only UPDATE changes the service."""

    NOTHING = auto()
    """The service already has the start's definition."""

    UPDATE = auto()
    """The operator has changed the file, in order to update the service."""

    REPEATED = auto()
    """The definition is an old one. This scheduler's last start or an operator's command had it,
    and the service has got another definition since."""

    UPGRADED = auto()
    """The definition is a ready-made one, and has changed with the release of Holdfast. An upgrade
    of the scheduler must not restart the tasks."""

    OUTDATED = auto()
    """A later start of the same scheduler, or a later version of its Marathon app, is on record."""

    UNKNOWN = auto()
    """The scheduler has never led the service with the definition that the service had."""


def meaning_of_start(
    start: SchedulerStart, previous: SchedulerStart | None, target: ServiceSpec
) -> StartMeaning:
    """Return what a start means.

    `previous` is the stored start of the same scheduler, if there is one. `target` is the service's
    present definition.
    """
    if previous is not None and (start.version, start.since) < (previous.version, previous.since):
        return StartMeaning.OUTDATED
    if is_same_definition(start.definition, target):
        return StartMeaning.NOTHING
    if previous is None:
        return StartMeaning.UNKNOWN
    # Within one version of a Marathon app, the definition can differ only by values that come from
    # the machine on which the scheduler runs.
    is_same_app_version = start.version > 0 and start.version == previous.version
    if is_same_app_version or is_same_definition(start.definition, previous.definition):
        return StartMeaning.REPEATED
    # The operator edited the file to B and applied it through the API, and later updated to C. A
    # restart with the file B must not roll the service back.
    if start.version == previous.version and config_id(start.definition) in previous.ordered:
        return StartMeaning.REPEATED
    if start.shipped and start.shipped != previous.shipped:
        return StartMeaning.UPGRADED
    return StartMeaning.UPDATE


def is_same_definition(first: ServiceSpec, second: ServiceSpec) -> bool:
    """Return whether two definitions say the same, including all files that they name.

    Comments do not count. Neither do the digests to which the images are pinned, nor differences
    that come only from which release of Holdfast has read the files.
    """
    first_unpinned = without_pins(first)
    second_unpinned = without_pins(second)
    # Each side takes the other's values wherever only the reading release makes the difference.
    first_aligned = with_earlier_reading(first_unpinned, second_unpinned)
    second_aligned = with_earlier_reading(second_unpinned, first_unpinned)
    return first_aligned == second_aligned or config_id(first_aligned) == config_id(second_aligned)


def start_path(scheduler: str) -> str:
    """Return the path in ZooKeeper of the scheduler's last start."""
    return f"{STARTS_FOLDER}{quote(scheduler, safe='')}"


def start_to_json(start: SchedulerStart) -> dict[str, Any]:
    """Return the JSON to store. `start_from_json` reads it.

    Two newer options of svc.yml are taken out of the definition, and stored under their own keys:
    the placement constraint SPREAD, and `lost-majority`, a text that tells operators how to regain
    a quorum. An earlier release refuses to open records in which a definition has either option,
    but it ignores the two keys. The ready-made services use both options. So without this, merely
    starting a new release with its ready-made file would prevent a downgrade.
    """
    pods = start.definition.pods
    spread = _spread_constraints(start.definition)
    lost_majority = {pod.type: pod.lost_majority for pod in pods if pod.lost_majority}
    # `requirements` are all placement constraints except SPREAD.
    plain_pods = tuple(replace(pod, placement=pod.requirements, lost_majority="") for pod in pods)
    definition = to_json(replace(start.definition, pods=plain_pods))

    data: dict[str, Any] = {}
    if REQUIRES in definition:  # the features that a release must know to read the definition
        data[REQUIRES] = definition[REQUIRES]
    data |= {
        "scheduler": start.scheduler,
        "definition": definition,
        "version": start.version,
        "since": start.since,
        "refused": list(start.refused),
        "ordered": list(start.ordered),
    }
    if start.shipped:
        data["shipped"] = start.shipped
    if spread:
        data["spread"] = spread
    if lost_majority:
        data["lost_majority"] = lost_majority
    if start.held:
        data["held"] = True
    return data


def _spread_constraints(definition: ServiceSpec) -> list[list[str | int]]:
    """Return each SPREAD constraint as a list: pod type, position among its constraints, field."""
    entries: list[list[str | int]] = []
    for pod in definition.pods:
        for position, constraint in enumerate(pod.placement):
            if constraint.operator is Operator.SPREAD:
                entries.append([pod.type, position, constraint.field])
    return entries


def start_from_json(data: Mapping[str, Any]) -> SchedulerStart:
    """Read a stored start. Raises KeyError, TypeError or ValueError if the record is damaged."""
    return SchedulerStart(
        scheduler=data["scheduler"],
        definition=_complete_definition(data),
        version=data["version"],
        since=data["since"],
        refused=tuple(data["refused"]),
        ordered=tuple(data["ordered"]),
        shipped=data.get("shipped", ""),
        held=data.get("held", False),
    )


def _complete_definition(data: Mapping[str, Any]) -> ServiceSpec:
    """Return a stored start's definition, with the parts put back that are stored beside it."""
    definition = from_json(data["definition"])
    lost_majority = dict(data.get("lost_majority", {}))
    pod_by_type = {
        pod.type: replace(pod, lost_majority=lost_majority.get(pod.type, ""))
        for pod in definition.pods
    }
    for pod_type, position, constraint_field in data.get("spread", ()):
        constraints = list(pod_by_type[pod_type].placement)
        constraints.insert(position, Constraint(constraint_field, Operator.SPREAD))
        pod_by_type[pod_type] = replace(pod_by_type[pod_type], placement=tuple(constraints))
    return replace(definition, pods=tuple(pod_by_type.values()))
