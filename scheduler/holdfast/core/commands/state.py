"""Stores small files for operators, and checks that this scheduler still owns the records."""

from holdfast.core.errors import Conflict, Invalid
from holdfast.core.records.ledger import Ledger

FILE_BYTES = 1024
"""The most a file may have (dcos-commons, StateQueries): this is for marks, not for data."""

FILES = 100
"""How many there may be, so that they cannot fill ZooKeeper."""


def store_file(ledger: Ledger, name: str, content: str) -> str:
    """Keep a file of the service, in place of the one of that name. Raises CommandRefused."""
    size = len(content.encode())
    if size > FILE_BYTES:
        raise Invalid(f"{name} has {size} bytes; at most {FILE_BYTES} are allowed")
    if name not in ledger.files and len(ledger.files) >= FILES:
        raise Conflict(f"there are already {FILES} files, the maximum; {name} was not stored")
    ledger.put_file(name, content)
    return f"{name} was stored, {size} bytes"


def confirm_records(ledger: Ledger) -> str:
    """Write a record anew, which succeeds only while this scheduler is the one that may write.

    There is nothing else to refresh: what is in memory is what was stored.
    """
    ledger.touch()
    return "Received cmd: refresh. This scheduler alone writes the records, and has them all"
