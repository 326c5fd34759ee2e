"""The settings that all members share: Patroni has them in ZooKeeper, and a copy in the database's
folder. It uses that copy if ZooKeeper has none, as after a restore.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import subprocess
from contextlib import closing
from pathlib import Path
from typing import Any, Dict, List, Mapping

import wal
from zookeeper_client import ZooKeeper

FILE = "patroni.dynamic.json"

FOR_RECOVERY = (
    # PostgreSQL notes these in its control file, and Patroni starts it with no less than that.
    *("max_connections", "max_locks_per_transaction", "max_wal_senders", "max_worker_processes"),
    # Without these it drops commit times, or cannot read the WAL of an extension.
    *("track_commit_timestamp", "wal_level", "shared_preload_libraries"),
)
PREPARED = re.compile(r"max_prepared_xacts setting: *(\d+)")


def saved(database: Path) -> Dict[str, Any]:
    """Return the copy; nothing if Patroni could not read it either."""
    try:
        return dict(json.loads((database / FILE).read_text()))
    except (FileNotFoundError, ValueError):
        return {}


def in_zookeeper() -> Dict[str, Any]:
    """Return the settings in force; nothing if there are none. Raises OSError."""
    hosts, slash, root = os.environ["ZOOKEEPER"].partition("/")
    with closing(ZooKeeper(hosts)) as store:
        below = f"{slash}{root}".rstrip("/")
        node = store.read(f"{below}/service/{os.environ['FRAMEWORK_NAME']}/config")
    return dict(json.loads(node.data)) if node and node.data else {}


def parameters(settings: Mapping[str, Any]) -> Dict[str, Any]:
    """Return the settings of PostgreSQL among those of Patroni."""
    return dict((settings.get("postgresql") or {}).get("parameters") or {})


def save(database: Path, settings: Mapping[str, Any]) -> None:
    """Write the copy for data that starts without records in ZooKeeper.

    It has the service's MAX_CONNECTIONS, and no pause: Patroni would not start PostgreSQL, and
    `patronictl resume` ends only a pause that is in ZooKeeper.
    """
    limited = {**parameters(settings), "max_connections": int(os.environ["MAX_CONNECTIONS"])}
    postgresql = {**(settings.get("postgresql") or {}), "parameters": limited}
    kept = {name: value for name, value in settings.items() if name != "pause"}
    wal.replace_file(database / FILE, json.dumps({**kept, "postgresql": postgresql}).encode())


def differences(one: Mapping[str, Any], other: Mapping[str, Any]) -> List[str]:
    """Return the names of the settings that differ. Their values may have passwords."""
    found = []
    for name in sorted({*one, *other}):
        first, second = one.get(name), other.get(name)
        if isinstance(first, dict) and isinstance(second, dict):
            found += differences(first, second)
        elif first != second:
            found.append(name)
    return found


def _control_data(database: Path) -> str:
    """Return what pg_controldata prints."""
    command = (f"{os.environ['POSTGRES_BIN']}/pg_controldata", str(database))
    return subprocess.check_output(command, text=True, env={**os.environ, "LC_ALL": "C"})


def for_recovery(database: Path) -> Dict[str, str]:
    """Return the settings of PostgreSQL that must be in force while it replays WAL."""
    wanted = parameters(saved(database))
    # Recovery fails at a prepared transaction for which it has no room.
    rooms = (
        *PREPARED.findall(_control_data(database)),
        wanted.get("max_prepared_transactions") or 0,
    )
    return {
        **{name: str(wanted[name]) for name in FOR_RECOVERY if wanted.get(name) is not None},
        "max_prepared_transactions": str(max(map(int, rooms))),
    }
