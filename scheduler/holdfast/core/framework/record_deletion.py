"""Lists the ZooKeeper paths to delete for a removed service, in an order that survives a crash.

A large deletion takes several transactions, and the scheduler may die between them. So the record
with the service's svc.yml goes first: without that record, the next scheduler does not open the
service. The record that says that the service is being uninstalled goes last: it lets the next
scheduler delete the remaining records (see `load.py`).
"""

from collections.abc import Collection

from holdfast.core.records.load import Record
from holdfast.service.hosted import HOSTED_PATH
from holdfast.state.store import LAST_RECORD

RECORD_FOLDERS = (
    "configs",
    "files",
    "intents",
    "journal",
    "paused",
    "plans",
    "pods",
    "retired",
    "starts",
    "uninstall",
    "windows",
    "cordons",
    "backups",
    "moves",
    "evacuations",
    "replicated",
    "backup-runs",
    "backup-results",
    "triggers",
    "drills",
    "revisions",
)
"""The folders in which a service can have records. ZooKeeper keeps a folder's node after its last
record is deleted, so all folders are deleted by name."""


def record_deletions(prefix: str, stored_paths: Collection[str]) -> dict[str, Record | None]:
    """Return the writes that delete a service, in order. Each maps a full path to None.

    `stored_paths` are the paths of the service's records, without the service's `prefix`.
    """
    folders_in_use = {path.partition("/")[0] for path in stored_paths if "/" in path}
    paths = {*stored_paths, *RECORD_FOLDERS, *folders_in_use} - {HOSTED_PATH, LAST_RECORD}
    # The records inside folders sort before the folders, which have no slash.
    middle = sorted(paths, key=lambda path: ("/" not in path, path))
    return {f"{prefix}{path}": None for path in (HOSTED_PATH, *middle, LAST_RECORD)}
