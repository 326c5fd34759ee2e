"""Carries out `state store-file` and `state refresh`, two commands that dcos-commons also has.

Both change the *ledger*, the service's records in memory. The engine writes the changed records to
ZooKeeper after the step, before the operator gets the reply.
"""

from holdfast.core.errors import Conflict, Invalid
from holdfast.core.records.ledger import Ledger

MAX_FILE_BYTES = 1024
"""The largest size of a stored file, as in dcos-commons' StateQueries. The files are meant for
small markers, not for data."""

MAX_FILE_COUNT = 100
"""The largest number of stored files of one service, so that they cannot fill ZooKeeper."""


def store_file(ledger: Ledger, name: str, content: str) -> str:
    """Store an operator's file, in place of any file of that name. Return the reply.

    Raises CommandRefused if the file is too large, or if there are too many files.
    """
    size = len(content.encode())
    if size > MAX_FILE_BYTES:
        raise Invalid(f"{name} has {size} bytes; at most {MAX_FILE_BYTES} are allowed")
    if name not in ledger.files and len(ledger.files) >= MAX_FILE_COUNT:
        raise Conflict(
            f"there are already {MAX_FILE_COUNT} files, the maximum; {name} was not stored"
        )
    ledger.put_file(name, content)
    return f"{name} was stored, {size} bytes"


def confirm_write_access(ledger: Ledger) -> str:
    """Carry out `state refresh`: write one record again, unchanged. Return the reply.

    There is no cache to refresh, because only the leading scheduler writes the records, and it has
    them all in memory. The write succeeds only while this scheduler still leads.
    """
    ledger.force_write()
    return "Received cmd: refresh. This scheduler alone writes the records, and has them all"
