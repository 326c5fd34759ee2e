"""Keeps restored data from acting on outside systems in the name of its original.

It needs Python 3.8 or later and nothing else.
"""

import csv
from pathlib import Path
from typing import Any, Dict, List, Mapping, Set

import alone
import patroni_settings
import wal
from database import DATABASE
from instance import say
from libraries import PRELOADED
from member import DISABLED
from patroni_settings import OWN_FILES, SETTING

PARAMETERS = (
    *("archive_mode", "archive_command", "archive_library", "archive_cleanup_command"),
    *("restore_command", "recovery_end_command", "primary_conninfo", "primary_slot_name"),
)
"""Settings of PostgreSQL that lead to an archive or to another server. member.py sets its own."""
OF_PATRONI = ("recovery_conf", "callbacks", "pre_promote", "before_stop", "create_replica_methods")
"""Keys below `postgresql` in Patroni's settings that run the operator's commands."""
WORKERS = ("pg_cron", "pglogical", "spock")
"""Extensions that run jobs or subscriptions by themselves. Tables are readable without them."""

FOUND = Path("subscriptions.csv")
LIST = """COPY (SELECT s.oid, subname, datname, subenabled, subslotname
  FROM pg_subscription s JOIN pg_database d ON d.oid = subdbid ORDER BY datname, subname)
  TO '{}' (FORMAT csv)"""
# All databases share this catalog, so it also reaches those that allow no connections.
DISABLE = "UPDATE pg_subscription SET subenabled = false WHERE subenabled"
NO_CONNECTION = "sslmode=detached_by_restore"
"""At the end of a connection string, this is valid syntax with which libpq connects nowhere."""
DETACH = f"""UPDATE pg_subscription SET subenabled = false, subslotname = NULL,
  subconninfo = subconninfo || CASE
    WHEN subconninfo ~ '{NO_CONNECTION}$' THEN ''
    WHEN subconninfo ~ '^postgres(ql)?://' THEN CASE
      WHEN regexp_replace(subconninfo, '^[a-z]+://[^@/]*@', '') !~ '[?]' THEN '?'
      WHEN subconninfo ~ '[?&]$' THEN '' ELSE '&' END || '{NO_CONNECTION}'
    -- A last key without a value takes the next word for one.
    WHEN subconninfo ~ '=[[:space:]]*$' OR right(subconninfo, 1) = chr(92)
      THEN ' {NO_CONNECTION} {NO_CONNECTION}'
    ELSE ' {NO_CONNECTION}' END"""


def disable_subscriptions(is_copy: bool) -> None:
    """Disable all subscriptions, and mark those that were enabled for survey.py.

    A publisher sends each change of a slot once. A copy would take changes from its original, and
    data that went back would miss some. A copy forgets the slots, and cannot connect:
    DROP SUBSCRIPTION would drop them, and also those of tables that were still being copied.
    """
    listing = LIST.format(str(FOUND.absolute()).replace("'", "''"))
    alone.execute((listing, DETACH if is_copy else DISABLE), exit_on_error="on")
    with FOUND.open(newline="", encoding="utf-8", errors="replace") as file:
        found = list(csv.reader(file))
    FOUND.unlink()
    for number, name, database, enabled, slot in found:
        if enabled == "t":
            DISABLED.mkdir(exist_ok=True)
            (DISABLED / number).touch()
        if not slot:
            continue
        why = (
            f"is detached from the slot {slot}, which belongs to the original"
            if is_copy
            else f"would miss the changes that its slot {slot} has sent since the restored time"
        )
        say(
            f"subscription {name} of database {database} is disabled, and {why}."
            ' See "Subscriptions after a restore" in the manual'
        )


def drop_settings() -> None:
    """Remove the settings with which a copy would use the original's archive or servers."""
    dropped: Set[str] = set()
    if settings := patroni_settings.saved(DATABASE):
        patroni_settings.save(DATABASE, _of_patroni(settings, dropped))
    for file in (DATABASE / name for name in OWN_FILES):
        if file.exists():
            lines = file.read_bytes().decode(errors="surrogateescape").split("\n")
            kept = "\n".join(_of_file(lines, dropped))
            wal.replace_file(file, kept.encode(errors="surrogateescape"))
    if dropped:
        say(
            "the copy starts without these settings of the original, which can act on other"
            f" systems: {', '.join(sorted(dropped))}"
        )


def _of_patroni(settings: Mapping[str, Any], dropped: Set[str]) -> Dict[str, Any]:
    def without(section: Mapping[str, Any], *names: str) -> Dict[str, Any]:
        dropped.update(name for name in section if name.lower() in names)
        return {name: value for name, value in section.items() if name.lower() not in names}

    parameters = without(patroni_settings.parameters(settings), *PARAMETERS)
    if parameters.get(PRELOADED):
        parameters[PRELOADED] = _without_workers(parameters[PRELOADED], dropped)
    postgresql = without(settings.get("postgresql") or {}, *OF_PATRONI)
    kept = without(settings, "standby_cluster")
    return {**kept, "postgresql": {**postgresql, "parameters": parameters}}


def _of_file(lines: List[str], dropped: Set[str]) -> List[str]:
    kept = []
    for line in lines:
        found = SETTING.match(line)
        name = found[1].lower() if found else ""
        if name in PARAMETERS:
            dropped.add(name)
        elif found and name == PRELOADED:
            kept.append(f"{name} = '{_without_workers(found[2] or found[3] or '', dropped)}'")
        else:
            kept.append(line)
    return kept


def _without_workers(libraries: str, dropped: Set[str]) -> str:
    kept = []
    for library in libraries.split(","):
        name = Path(library.strip(' "')).stem
        if name in WORKERS:
            dropped.add(f"{name} in {PRELOADED}")
        else:
            kept.append(library)
    return ",".join(kept).strip()
