"""Stores which shell commands of a definition may run on the scheduler's own machine.

A definition (a version of svc.yml) can have shell commands that the scheduler runs itself, such as
a `disruption-check`, which approves the stop of an instance. Such a command is trusted if it came
from a file that an operator has started a scheduler with, and not only through the API.

But a definition does not say where it came from, and it outlives the file. A standby with another
file may take over, or the scheduler may restart with a file that is refused. So the ids of the
commands from files are stored in a record of their own.
"""

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.service.admission.commands import command_ids

FILE_COMMANDS_PATH = "file-commands"
"""The path of that record among the records of the service."""


def trusted_command_ids(trusted: frozenset[str], ledger: Ledger) -> frozenset[str]:
    """Return the ids of the commands that are trusted from now on.

    The candidates are the commands `trusted` so far, and those in the file of each scheduler's last
    start. A candidate only counts while a stored definition of the service has it. So a command
    loses its permission once it is removed from the file and no instance runs with it.
    """
    from_starts = command_ids(*(start.definition for start in ledger.scheduler_starts.values()))
    candidates = trusted | from_starts
    if not candidates:
        return trusted  # This is the usual case, and needs no search of the definitions.
    return candidates & command_ids(*ledger.configs.values())


def file_commands_to_json(ids: frozenset[str]) -> Record | None:
    """Return the record with these ids. None means that the record is to be deleted."""
    return {"ids": sorted(ids)} if ids else None


def stored_file_commands(stored: Stored) -> frozenset[str]:
    """Read the ids from the stored records of a service. Raise BadRecord if they are damaged."""
    ids = read_record(stored, FILE_COMMANDS_PATH, lambda record: frozenset(record["ids"]))
    return ids or frozenset()
