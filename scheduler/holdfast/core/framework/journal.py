"""The framework's journal: who added and removed each service, and who deleted its data.

A *journal* is the stored list of operators' commands. Each service has its own, but that journal is
deleted with the service. So a framework of many services copies the important commands into this
journal. Entry number N is stored at `commands/<N mod 500>`, so the newest entry overwrites the
oldest. No record of a service has such a path.
"""

from collections import deque
from collections.abc import Iterable

from holdfast.core.effects import Journalled
from holdfast.core.errors import CommandOutcome
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.journal import (
    JOURNAL_ENTRY_CODEC,
    JOURNAL_SIZE,
    STORED_STATUS,
    JournalEntry,
)
from holdfast.core.records.load import Record, Stored, read_folder

FOLDER = "commands/"
"""The prefix of the entries' paths in ZooKeeper."""

ADD_OR_REMOVE = (CommandVerb.SERVICE_ADD, CommandVerb.UNINSTALL)
"""The commands that are copied as soon as they are carried out."""

DESTRUCTIVE = (
    CommandVerb.BACKUP_DELETE,
    CommandVerb.ORPHANS_KILL,
    CommandVerb.PLAN_FORCE_COMPLETE,
    CommandVerb.POD_REPLACE,
    CommandVerb.POD_RESTORE,
    CommandVerb.RECOVER,
    CommandVerb.UPDATE_START,  # a lower count decommissions instances
    CommandVerb.VOLUMES_DESTROY,
    CommandVerb.VOLUMES_FORGET,
    CommandVerb.VOLUMES_RESTORE,
    CommandVerb.VOLUMES_SHRINK,
)
"""The commands that can lose data. They are copied when their service is removed."""

MAX_COPIED_PER_VERB = 25
"""How many commands of one kind are copied from a removed service. The limit keeps one service, or
one kind of command, from displacing all other entries."""


class FrameworkJournal:
    """The copied commands. Each method that adds commands returns the records to store, by path."""

    def __init__(self, stored: Stored) -> None:
        """Read the journal from the framework's records. Raises BadRecord."""
        by_number = dict(read_folder(stored, FOLDER, _decode_entry).values())
        self.commands = deque(
            (by_number[number] for number in sorted(by_number)), maxlen=JOURNAL_SIZE
        )
        """The latest commands, in the order in which they were copied."""
        self._next_number = max(by_number, default=-1) + 1
        """The number of the next entry."""

    def on_command_answered(self, command: Journalled) -> dict[str, Record]:
        """Copy the command if it has added or removed a service."""
        if any(_is_successful(command, verb) for verb in ADD_OR_REMOVE):
            return self._append([command])
        return {}

    def on_service_removed(
        self, service: str, entries: Iterable[JournalEntry]
    ) -> dict[str, Record]:
        """Copy the important commands among `entries`, the journal of the removed service."""
        commands = [entry.as_effect(service) for entry in entries]
        to_copy: list[Journalled] = []
        for verb in (*ADD_OR_REMOVE, *DESTRUCTIVE):
            matching = [command for command in commands if _is_successful(command, verb)]
            to_copy += matching[-MAX_COPIED_PER_VERB:]
        return self._append(sorted(to_copy, key=lambda command: command.at))

    def _append(self, commands: Iterable[Journalled]) -> dict[str, Record]:
        """Add the commands that the journal does not have yet."""
        new_commands = [command for command in commands if command not in self.commands]
        writes: dict[str, Record] = {}
        for command in new_commands:
            number = self._next_number
            entry = JournalEntry(
                number, command.at, command.by, command.what, command.status, command.text
            )
            path = f"{FOLDER}{number % JOURNAL_SIZE:03}"
            writes[path] = {**JOURNAL_ENTRY_CODEC.to_json(entry), "service": command.service}
            self.commands.append(command)
            self._next_number += 1
        return writes


def _is_successful(command: Journalled, verb: CommandVerb) -> bool:
    """Return whether the command has this verb, such as `pod replace`, and was not refused."""
    succeeded = command.status in (
        STORED_STATUS[CommandOutcome.DONE],
        STORED_STATUS[CommandOutcome.UNCHANGED],
    )
    # `what` is the verb followed by the arguments. The spaces make only complete words match.
    return succeeded and f"{command.what} ".startswith(f"{verb} ")


def _decode_entry(record: Record) -> tuple[int, Journalled]:
    """Return the number and the command of a stored entry."""
    entry = JOURNAL_ENTRY_CODEC.from_json(record)
    return entry.number, entry.as_effect(str(record["service"]))
