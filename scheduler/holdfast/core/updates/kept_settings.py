"""Stores the settings that the current definition of a service was made with.

svc.yml is a template, and *settings* are the values of its variables. They come from the
environment of a scheduler, or from an operator who types `holdfast update start -o NAME=VALUE`.
After such a command, later updates keep the settings that they do not name.

The finished definition does not say which settings went into it, and the leading scheduler may have
other variables. So the settings have their own record. This only matters for a scheduler with a
single service. A service among many is stored together with its svc.yml and its variables.

This module also protects the values of `-o`. A scheduler that starts with a changed svc.yml updates
the service with its own variables. For example, a scheduler has MEM=1024, and an operator sets
`-o MEM=2048`. If the scheduler later starts with a new file and still has MEM=1024, that update is
refused. If it has MEM=4096 by then, that is the newer decision, and wins.

Settings (`PresentSettings`) have two flags. `keep` says that `-o` is in effect. `at_hand` says that
the scheduler's own environment has the secret values, which are never stored.
"""

import shlex
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from typing import Annotated

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.core.effects import Write
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.core.records.scheduler_starts import SchedulerStart, is_same_definition
from holdfast.core.updates.undone import setting_assignments
from holdfast.core.updates.update import unpinned_target_id
from holdfast.releases import REQUIRES
from holdfast.service.encode import config_id
from holdfast.service.settings.present import PresentSettings

SETTINGS_PATH = "settings"
"""The path of the record among the records of the service."""

FEATURE = "kept-settings"
"""The feature that a release must know to read the record after `-o`. Earlier releases would drop
those settings in their next update, so they must refuse the record."""

_SCHEDULER_PREFIX = "FRAMEWORK_"
"""Variables with this prefix configure the scheduler, and are left out of comparisons."""


@dataclass(frozen=True, slots=True)
class SettingsRecord:
    """The stored settings of one definition."""

    config: str
    """The id of the definition. Earlier releases update a service without changing this record, so
    the record only counts while this is the id of the current definition."""
    start: str
    """The id of the definition that a scheduler was started with when the record was made. The flag
    `settings.at_hand` only holds for a scheduler that was started with the same definition."""
    settings: PresentSettings
    """The values of the variables, and their declarations in svc.yml."""
    replaced: Annotated[Mapping[str, str], OMIT_EMPTY] = field(default_factory=dict)
    """That scheduler's own value of each variable that has another value in `settings`, by name. It
    is empty unless `-o` is in effect."""


_RECORD_CODEC = Codec(SettingsRecord)
"""Converts the record to and from JSON."""


def settings_to_json(record: SettingsRecord) -> Record:
    """Encode the record. After `-o`, the result requires `FEATURE`."""
    encoded = _RECORD_CODEC.to_json(record)
    if record.settings.keep:
        return {**encoded, REQUIRES: [FEATURE]}
    return encoded


class KeptSettings:
    """The settings of the *target*, the current definition of a service, across its updates."""

    def __init__(
        self,
        ledger: Ledger,
        stored: Stored,
        start: SchedulerStart | None,
        from_history: PresentSettings | None = None,
    ) -> None:
        """Read the record from `stored`. Raise BadRecord if it is damaged."""
        self._ledger = ledger
        """The records of the service."""
        self._start = start
        """The file and variables that this scheduler was started with. None if it hosts many
        services, or if it has refused its own file or variables and runs the stored definition."""
        self._from_history = {ledger.target_id: from_history}
        """The settings in the latest entry of the service's history of updates, by the id of its
        definition. They are used if the scheduler has no settings of its own."""
        self._record = read_record(stored, SETTINGS_PATH, _RECORD_CODEC.from_json)
        """The record as it is to be stored. None if there is nothing to store."""
        self._written = self._record
        """The record as it is in ZooKeeper."""
        self._cached_start_id = ""
        """The result of `_start_id`, once it is computed."""
        self._compared_target_id = ""
        """The id of the target that `_target_is_own` is valid for."""
        self._target_is_own = False
        """Whether that target is the definition that this scheduler was started with."""

    def target_settings(self, held: bool = False) -> PresentSettings | None:
        """Return the settings of the target, or None if they are unknown.

        `held` is True if an upgrade of Holdfast has changed a svc.yml that comes with Holdfast, and
        the service has not been updated to the new file. The first source that applies counts:

        1. The record, if it belongs to the target.
        2. The history, if this scheduler has no settings of its own.
        3. This scheduler's settings, if the target is the definition that it was started with.
        4. This scheduler's settings, if the two definitions only differ because of that upgrade.
        """
        ledger = self._ledger
        record = self._record_of(ledger.target_id)
        if record is not None:
            has_secret_values = record.settings.at_hand and record.start == self._start_id()
            return replace(record.settings, at_hand=has_secret_values)
        start = self._start
        if start is None or start.settings is None:
            return self._from_history.get(ledger.target_id)

        if self._compared_target_id != ledger.target_id:
            self._target_is_own = is_same_definition(start.definition, ledger.service)
            self._compared_target_id = ledger.target_id
        if self._target_is_own:
            return start.settings
        stored_start = ledger.scheduler_starts.get(start.scheduler)
        if not held or stored_start is None:
            return None
        # `ordered` has the ids of the definitions that were not made with this scheduler's
        # variables, such as those from commands. These ids leave out the digests of images
        # ("unpinned").
        has_other_settings = unpinned_target_id(ledger) in stored_start.ordered
        return None if has_other_settings else start.settings

    def on_update_by_command(
        self, settings: PresentSettings | None, definition_changed: bool
    ) -> bool:
        """Store the settings of an accepted `holdfast update start`.

        Return True if `-o` is in effect, and a value has changed or the old values are unknown.
        """
        old_settings = self.target_settings()
        has_record = self._record_of(self._ledger.target_id) is not None
        is_kept = settings is not None and settings.keep
        # No record is needed if nothing has changed and the settings are known without one.
        if definition_changed or has_record or old_settings is None or is_kept:
            self._set_record(settings, self._start_id(), self._own_values_replaced_by(settings))
        if settings is None or not is_kept:
            return False
        return old_settings is None or bool(_differing_names(old_settings, settings))

    def refusals_of_start(self, start: SchedulerStart) -> tuple[str, ...]:
        """Return a refusal if an update by this scheduler start would undo a value of `-o`.

        That is the case if the scheduler still has the value that `-o` has replaced. If the value
        in the scheduler's environment has changed since, it is the newer decision, and wins.
        """
        record = self._record_of(self._ledger.target_id)
        new = start.settings
        if record is None or new is None:
            return ()
        kept = record.settings
        declared_before = {setting.name for setting in kept.declared}
        declared_now = {setting.name for setting in new.declared}
        # A variable that the new svc.yml no longer has cannot be undone.
        removed = declared_before - declared_now - new.names
        undone = []
        for name, replaced_value in sorted(record.replaced.items()):
            # `written` is the value as it was set. `filled_in` is what goes into svc.yml, which may
            # be the default.
            still_has_old_value = name not in removed and new.written(name) == replaced_value
            if still_has_old_value and new.filled_in(name) != kept.filled_in(name):
                undone.append(name)
        if not undone:
            return ()
        values = shlex.join(setting_assignments(kept, self._ledger.service, undone))
        return (
            f"settings: it would undo what `holdfast update start` has set: {', '.join(undone)}."
            f" Start the scheduler with {values or 'the values that `holdfast settings` shows'}",
        )

    def on_update_by_start(self, start: SchedulerStart, old_target_id: str) -> str:
        """Store the settings of a scheduler whose start has updated the service.

        Return a warning if they replace settings while `-o` is in effect. Otherwise return "".
        """
        old_record = self._record_of(old_target_id)
        is_kept = old_record is not None and old_record.settings.keep
        new = replace(start.settings, keep=is_kept) if start.settings is not None else None
        self._set_record(new, config_id(start.definition), replaced={})
        if old_record is None or not is_kept or new is None:
            return ""
        names = _differing_names(old_record.settings, new)
        if not names:
            return ""
        return (
            f"The variables of that scheduler replace all settings, also those of `holdfast update"
            f" start -o`. These change: {', '.join(names)}. `holdfast settings` shows their values"
        )

    def take_writes(self) -> Iterator[Write]:
        """Yield the write or the deletion of the record, if the record has changed."""
        record = self._record
        if record is not self._written and record != self._written:
            yield Write(SETTINGS_PATH, settings_to_json(record) if record else None)
        self._written = record

    def _own_values_replaced_by(self, settings: PresentSettings | None) -> dict[str, str]:
        """Return `SettingsRecord.replaced` for these settings. It is empty without `-o`."""
        own_settings = self._start.settings if self._start is not None else None
        if own_settings is None or settings is None or not settings.keep:
            return {}
        names = _differing_names(own_settings, settings)
        return {name: own_settings.written(name) for name in names}

    def _set_record(
        self, settings: PresentSettings | None, start_id: str, replaced: Mapping[str, str]
    ) -> None:
        """Set the record for the target. There is none without declared settings or `-o`."""
        self._record = None
        if settings is not None and (settings.declared or settings.keep):
            self._record = SettingsRecord(self._ledger.target_id, start_id, settings, replaced)

    def _record_of(self, definition_id: str) -> SettingsRecord | None:
        """Return the record if it belongs to that definition."""
        if self._record is not None and self._record.config == definition_id:
            return self._record
        return None

    def _start_id(self) -> str:
        """Return the id of the definition that this scheduler was started with, or ""."""
        if self._start is not None and not self._cached_start_id:
            self._cached_start_id = config_id(self._start.definition)
        return self._cached_start_id


def _differing_names(old: PresentSettings, new: PresentSettings) -> list[str]:
    """Return the variables that are known to differ. Two secret values count as equal."""
    names = []
    for name in sorted(old.names | new.names):
        if name.startswith(_SCHEDULER_PREFIX):
            continue
        is_set_in_both = name in old.names and name in new.names
        if not is_set_in_both or old.values.get(name) != new.values.get(name):
            names.append(name)
    return names
