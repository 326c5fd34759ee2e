"""Remembers which commands for the scheduler's machine came from an operator's file.

A definition does not say where it came from, and it outlives the file: a standby with another file
takes over, or the scheduler is started with a file that is refused.
"""

from holdfast.core.records.ledger import Ledger
from holdfast.core.records.load import Record, Stored, read_record
from holdfast.service.admission.commands import command_ids

FILE_COMMANDS_PATH = "file-commands"


def still_used(known: frozenset[str], ledger: Ledger) -> frozenset[str]:
    """Return the ids of the commands from files that a definition of the service still has.

    Those are `known` ones, and those of the schedulers' last starts. So a command loses its
    permission once it is removed from the file and no instance runs with it.
    """
    started = command_ids(*(start.definition for start in ledger.starts.values()))
    if not known and not started:
        return known
    return (known | started) & command_ids(*ledger.configs.values())


def file_commands_to_json(ids: frozenset[str]) -> Record | None:
    """Return the record; None if there is nothing to store."""
    return {"ids": sorted(ids)} if ids else None


def stored_file_commands(stored: Stored) -> frozenset[str]:
    """Return the ids in the records of a service. Raises BadRecord."""
    ids = read_record(stored, FILE_COMMANDS_PATH, lambda record: frozenset(record["ids"]))
    return ids or frozenset()
