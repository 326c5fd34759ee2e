"""Remembers which settings the definition of a single service was read with.

A definition does not say that, and the scheduler that leads may have other variables. One of many
services needs no such record: it has its svc.yml and its variables.
"""

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.core.effects import Write
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.records.starts import SchedulerStart, same
from holdfast.core.updates.undone import assignments
from holdfast.core.updates.update import file_id
from holdfast.releases import REQUIRES
from holdfast.service.encode import config_id
from holdfast.service.settings.present import PresentSettings

SETTINGS_PATH = "settings"
FEATURE = "kept-settings"
_OF_THE_SCHEDULER = "FRAMEWORK_"


@dataclass(frozen=True, slots=True)
class SettingsRecord:
    """The `settings` of the configuration `config`.

    Earlier releases ignore the record, so it counts only while that configuration is the target.
    `start` is the id of the definition of the scheduler that `settings.at_hand` speaks of.
    `replaced` has the values of that scheduler's variables that updates have replaced since `-o`.
    """

    config: str
    start: str
    settings: PresentSettings
    replaced: Annotated[Mapping[str, str], OMIT_EMPTY] = field(default_factory=dict)


_RECORD = Codec(SettingsRecord)


def settings_to_json(record: SettingsRecord) -> Record:
    """Return the record. After `-o` it requires a release whose updates keep the settings."""
    return {**_RECORD.to_json(record), **({REQUIRES: [FEATURE]} if record.settings.keep else {})}


class KeptSettings:
    """The settings of a service's target, update after update."""

    def __init__(
        self,
        ledger: Ledger,
        stored: Stored,
        start: SchedulerStart | None,
        known: PresentSettings | None = None,
    ) -> None:
        """`start` is that of the scheduler that leads. If it has refused its own input, the
        settings of the target may be `known` from the history. Raises BadRecord."""
        self._ledger, self._start = ledger, start
        self._known = {ledger.target_id: known}
        self._record = read_record(stored, SETTINGS_PATH, _RECORD.from_json)
        self._written = self._record
        self._own_id = ""
        self._compared: tuple[str, bool] = ("", False)

    def present(self, held: bool = False) -> PresentSettings | None:
        """Return the settings; None if they are not known.

        Without a record they are the scheduler's own, if the service has its definition or that is
        `held` after an upgrade, unless the service had got other ones before.
        """
        if record := self._record_of(self._ledger.target_id):
            at_hand = record.settings.at_hand and record.start == self._id_of_start()
            return replace(record.settings, at_hand=at_hand)
        if self._start is None or self._start.settings is None:
            return self._known.get(self._ledger.target_id)
        if self._compared[0] != self._ledger.target_id:
            is_own = same(self._start.definition, self._ledger.service)
            self._compared = self._ledger.target_id, is_own
        last = self._ledger.starts.get(self._start.scheduler)
        waits = held and last is not None and file_id(self._ledger) not in last.ordered
        return self._start.settings if waits or self._compared[1] else None

    def ordered(self, settings: PresentSettings | None, changed: bool) -> bool:
        """Take the settings of an accepted order; return whether a value differs now.

        `changed` says that the order has given the service another definition.
        """
        before = self.present()
        has_record = self._record_of(self._ledger.target_id) is not None
        if changed or has_record or before is None or (settings and settings.keep):
            self._put(settings, self._id_of_start(), self._replaced_by(settings))
        return bool(settings and settings.keep and (before is None or differing(before, settings)))

    def refusals(self, start: SchedulerStart) -> tuple[str, ...]:
        """Return why the start must not update the service: it would undo what `-o` has set.

        That is so for each variable that the scheduler has as before. One that has changed there
        is a newer order.
        """
        record, new = self._record_of(self._ledger.target_id), start.settings
        if record is None or new is None:
            return ()
        kept = record.settings
        removed = {s.name for s in kept.declared} - {s.name for s in new.declared} - new.names
        undone = [
            name
            for name, former in sorted(record.replaced.items())
            if name not in removed and new.written(name) == former
            if new.filled_in(name) != kept.filled_in(name)
        ]
        if not undone:
            return ()
        values = shlex.join(assignments(kept, self._ledger.service, undone))
        return (
            f"settings: it would undo what `holdfast update start` has set: {', '.join(undone)}."
            f" Start the scheduler with {values or 'the values that `holdfast settings` shows'}",
        )

    def started(self, start: SchedulerStart, former: str) -> str:
        """Take the settings of a start that has replaced the configuration `former`.

        Return a warning if they replace what an operator has set with `-o`; else "".
        """
        before, settings = self._record_of(former), start.settings
        keep = before is not None and before.settings.keep
        self._put(settings and replace(settings, keep=keep), config_id(start.definition), {})
        names = differing(before.settings, settings) if before and keep and settings else ()
        if not names:
            return ""
        return (
            f"The variables of that scheduler replace all settings, also those of `holdfast update"
            f" start -o`. These change: {', '.join(names)}. `holdfast settings` shows their values"
        )

    def writes(self) -> Iterator[Write]:
        """Yield what is to be stored."""
        record = self._record
        if record is not self._written and record != self._written:
            yield Write(SETTINGS_PATH, settings_to_json(record) if record else None)
        self._written = record

    def _replaced_by(self, settings: PresentSettings | None) -> dict[str, str]:
        own = self._start.settings if self._start else None
        if own is None or settings is None or not settings.keep:
            return {}
        return {name: own.written(name) for name in differing(own, settings)}

    def _put(
        self, settings: PresentSettings | None, start: str, replaced: Mapping[str, str]
    ) -> None:
        self._record = None
        if settings is not None and (settings.declared or settings.keep):
            self._record = SettingsRecord(self._ledger.target_id, start, settings, replaced)

    def _record_of(self, config: str) -> SettingsRecord | None:
        return self._record if self._record and self._record.config == config else None

    def _id_of_start(self) -> str:
        if self._start is not None and not self._own_id:
            self._own_id = config_id(self._start.definition)
        return self._own_id


def differing(old: PresentSettings, new: PresentSettings) -> list[str]:
    """Return the variables whose values are known to differ, without those of the framework."""
    return [
        name
        for name in sorted(old.names | new.names)
        if not name.startswith(_OF_THE_SCHEDULER)
        if (name in old.names, old.values.get(name)) != (name in new.names, new.values.get(name))
    ]
