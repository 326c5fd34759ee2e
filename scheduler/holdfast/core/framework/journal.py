"""The framework's journal: who added and removed each service, and who deleted its data.

The journal of a service is deleted with the service, so these commands are copied. Entry `number`
is at `commands/<number mod 500>`, which is no path of a service.
"""

from collections import deque
from collections.abc import Iterable

from holdfast.core.effects import Journalled
from holdfast.core.errors import Outcome
from holdfast.core.orders import Verb
from holdfast.core.records.journal import ENTRY, KEPT, STORED_STATUS, Entry
from holdfast.core.records.load import Record, Stored, read_folder

FOLDER = "commands/"

ADD_OR_REMOVE = (Verb.SERVICE_ADD, Verb.UNINSTALL)

DESTRUCTIVE = (
    Verb.BACKUP_DELETE,
    Verb.ORPHANS_KILL,
    Verb.PLAN_FORCE_COMPLETE,
    Verb.POD_REPLACE,
    Verb.POD_RESTORE,
    Verb.RECOVER,
    Verb.UPDATE_START,  # a lower count decommissions instances
    Verb.VOLUMES_DESTROY,
    Verb.VOLUMES_FORGET,
    Verb.VOLUMES_RESTORE,
    Verb.VOLUMES_SHRINK,
)

MOST_OF_A_VERB = 25
"""Per removed service, so that neither one service nor one kind of command displaces all others."""


class FrameworkJournal:
    """The last of those commands. Methods that add some return the records to store."""

    def __init__(self, stored: Stored) -> None:
        """Raises BadRecord."""
        found = dict(read_folder(stored, FOLDER, _numbered).values())
        self.commands = deque((found[number] for number in sorted(found)), maxlen=KEPT)
        self._next = max(found, default=-1) + 1

    def answered(self, command: Journalled) -> dict[str, Record]:
        """Keep the command if it added or removed a service."""
        return self._keep([command] if any(_did(command, v) for v in ADD_OR_REMOVE) else [])

    def removed(self, service: str, entries: Iterable[Entry]) -> dict[str, Record]:
        """Keep what must outlast the journal of a service, which has these entries."""
        commands = [entry.journalled(service) for entry in entries]
        kept = [
            command
            for verb in (*ADD_OR_REMOVE, *DESTRUCTIVE)
            for command in [each for each in commands if _did(each, verb)][-MOST_OF_A_VERB:]
        ]
        return self._keep(sorted(kept, key=lambda command: command.at))

    def _keep(self, commands: Iterable[Journalled]) -> dict[str, Record]:
        writes: dict[str, Record] = {}
        for each in [command for command in commands if command not in self.commands]:
            entry = Entry(self._next, each.at, each.by, each.what, each.status, each.text)
            path = f"{FOLDER}{entry.number % KEPT:03}"
            writes[path] = {**ENTRY.to_json(entry), "service": each.service}
            self.commands.append(each)
            self._next += 1
        return writes


def _did(command: Journalled, verb: Verb) -> bool:
    """Return whether it has this verb and was carried out."""
    done = command.status in (STORED_STATUS[Outcome.DONE], STORED_STATUS[Outcome.UNCHANGED])
    return done and f"{command.what} ".startswith(f"{verb} ")


def _numbered(record: Record) -> tuple[int, Journalled]:
    entry = ENTRY.from_json(record)
    return entry.number, entry.journalled(str(record["service"]))
