"""Decides whether the start of a scheduler updates or uninstalls an existing service.

Starting a scheduler with a changed svc.yml requests an update, even while another one leads.
"""

import json
import math
from collections.abc import Callable, Mapping
from dataclasses import replace
from typing import Any

import structlog

from holdfast import __version__
from holdfast.codec import Codec
from holdfast.core import events as ev
from holdfast.core.framework.load import LEADERS_PATH, stored_leader_names
from holdfast.core.records.adoption import ADOPTION_PATH
from holdfast.core.records.ledger import TARGET_PATH, config_path
from holdfast.core.records.load import is_being_uninstalled
from holdfast.core.records.pin_label import OPTIONAL_PIN_KEYS
from holdfast.core.records.scheduler_starts import (
    SchedulerStart,
    StartMeaning,
    meaning_of_start,
    start_from_json,
    start_path,
    start_to_json,
)
from holdfast.core.updates.update import describe_differences, warning_of_other_definition
from holdfast.engine.exit import EXIT_BAD_INPUT, EXIT_UNINSTALLING, Fatal
from holdfast.service.encode import config_id, from_json
from holdfast.service.hosted import record_path, split_path
from holdfast.service.image_pins import CheckedImages
from holdfast.service.model import ServiceSpec
from holdfast.service.settings.present import PresentSettings
from holdfast.state.store import Record, StoreError

log = structlog.get_logger("holdfast")

_SETTINGS = Codec(PresentSettings)
_IMAGES = Codec(CheckedImages, optional=(*OPTIONAL_PIN_KEYS, "unchecked"))


def announced(start: SchedulerStart) -> Record:
    """Return what a scheduler in the queue tells the leader about its start.

    It has no key `id`: with that, a leader of 0.2.0 would take the start as its own release's.
    """
    settings = {"settings": _SETTINGS.to_json(start.settings)} if start.settings else {}
    images = {"images": _IMAGES.to_json(start.images)} if start.images != CheckedImages() else {}
    source = json.dumps([start.yaml, dict(start.variables)])  # a variable may be invalid UTF-8
    beside = {"config": config_id(start.definition), "source": source, **settings, **images}
    return {**start_to_json(start), **beside}


def hear(post: Callable[[ev.Event], None], since: float, standby: Mapping[str, Any]) -> None:
    """Pass the start of a standby to the engine, with the time when it joined the queue.

    `standby` is its node in the queue. Another version of Holdfast may read svc.yml differently, so
    its start is judged when that scheduler leads.
    """
    if "version" not in standby:
        log.warning(
            "a standby runs Holdfast 0.2.0 or older, which cannot read the records: it would exit"
            f" with code 14 instead of taking over. Upgrade it to {__version__}",
            scheduler=standby["address"],
        )
        return
    if standby["start"] is None:
        return
    start = _start_of(standby["start"], since) if standby["version"] == __version__ else None
    if start is not None:
        post(ev.SchedulerStarted(start))
        return
    log.warning(
        "a standby with another version of Holdfast started; if its svc.yml has changed, the "
        "update begins when it leads",
        scheduler=standby["address"],
        version=standby["version"],
    )


def _start_of(announcement: Mapping[str, Any], since: float) -> SchedulerStart | None:
    """Return the announced start; None if this scheduler reads it differently."""
    try:
        start = start_from_json({**announcement, "since": since})
        if "settings" in announcement:
            start = replace(start, settings=_SETTINGS.from_json(announcement["settings"]))
        if "source" in announcement:
            yaml, variables = json.loads(announcement["source"])
            start = replace(start, yaml=yaml, variables=variables)
        if "images" in announcement:
            start = replace(start, images=_IMAGES.from_json(announcement["images"]))
    except KeyError, TypeError, ValueError:
        return None
    return start if config_id(start.definition) == announcement.get("config") else None


def check_uninstall(
    service: str, scheduler: str, stored: Mapping[str, Record], ordered: bool
) -> None:
    """Raise Fatal if the service is being uninstalled and this start does not ask for that.

    Also if it does but the scheduler never led the service, because an uninstall cannot be undone.
    Release 0.1.0 did not store who led, so the first scheduler after it may uninstall.
    """
    begun = is_being_uninstalled(stored)
    if begun and not ordered:
        raise Fatal(
            f"{service} is being uninstalled, which cannot be undone: its volumes are being "
            "destroyed. This scheduler stops; it changed nothing. To complete the uninstall, "
            "start it with SDK_UNINSTALL=true.",
            EXIT_UNINSTALLING,
        )
    adoptions = (data for path, data in stored.items() if split_path(path)[1] == ADOPTION_PATH)
    if ordered and any(each["source"] for each in adoptions):
        raise Fatal(
            f"SDK_UNINSTALL is set, but {service} has an open adoption, and would destroy adopted"
            " volumes. Nothing was changed. Start the scheduler without SDK_UNINSTALL, and first"
            " type `holdfast adopt undo` or `holdfast adopt finish`",
            EXIT_BAD_INPUT,
        )
    is_first = LEADERS_PATH in stored and not stored_leader_names(stored)
    if ordered and not begun and not is_first and scheduler not in stored_leader_names(stored):
        raise Fatal(
            f"SDK_UNINSTALL is set, but {scheduler} has never led {service}, so it may be meant "
            "for another service of that name. Nothing was changed; all data is kept. To "
            f"uninstall {service}, type `holdfast uninstall` while its scheduler runs, or start "
            "the scheduler that led it last with SDK_UNINSTALL=true",
            EXIT_BAD_INPUT,
        )


class StandbyLines:
    """Builds the log lines of a standby: who leads, and what its own start changes."""

    def __init__(
        self,
        peek: Callable[[str], Record | None],
        start: SchedulerStart | None,
        tell: Callable[[str], None],
    ) -> None:
        """`peek` reads a stored record, `tell` logs a line."""
        self._tell = tell
        # Read now, before the leading scheduler hears of this start.
        self._outlook = outlook(peek, start) if start else None

    def __call__(self, line: str) -> None:
        self._tell(line)
        if self._outlook is not None:
            self._tell(self._outlook)
            self._outlook = None


def stored_service(
    peek: Callable[[str], Record | None], name: str, scheduler: str
) -> tuple[ServiceSpec, SchedulerStart | None] | None:
    """Return the definition of the service, and the last start of that scheduler.

    None without records, or with damaged ones, which the leader reports. Raises StoreError.
    """

    def read(path: str) -> Record | None:
        return peek(record_path(name, path))

    try:
        target = read(TARGET_PATH)
        stored = read(config_path(target["id"])) if target else None
        if stored is None:
            return None
        record = read(start_path(scheduler))
        return from_json(stored), start_from_json(record) if record else None
    except KeyError, TypeError, ValueError:
        return None


def outlook(peek: Callable[[str], Record | None], start: SchedulerStart) -> str | None:
    """Return what this start changes while another scheduler leads; None for nothing.

    `peek` reads a stored record. Unreadable records are reported by the leading scheduler.
    """
    try:
        stored = stored_service(peek, start.definition.name, start.scheduler)
    except StoreError:
        return None
    if stored is None:
        return None
    service, last = stored
    if meaning_of_start(replace(start, since=math.inf), last, service) is StartMeaning.UPDATE:
        return (
            f"Its svc.yml has changed ({describe_differences(service, start.definition)}),"
            " which starts an"
            f" update of {service.name}. The leading scheduler begins it now; `holdfast update"
            " status` shows the progress."
        )
    return warning_of_other_definition(service, last, start)
