"""Takes over the database of a source that is no service of Holdfast.

Functions raise Refused or OSError.
"""

import json
import os
from pathlib import Path
from typing import Optional

import patroni_settings
import wal
from database import leader
from wal_rules import Refused

from standby import checks, source, source_rules
from standby.rules import Server, Settings
from standby.source_facts import RECOVERY, SESSION

WRITING = f"""{SESSION} SET default_transaction_read_only = off; SET synchronous_commit = local;
SET log_statement = none; SET log_min_error_statement = panic; SET log_min_duration_statement = -1;
SET standard_conforming_strings = on;
SET pg_stat_statements.track_utility = off;
"""
DROP_SLOT = f"""SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots
  WHERE slot_name = '{source.SLOT}';"""


def host() -> str:
    if len(source.HOSTS) != 1:
        raise Refused("an import follows one server. Name only the primary in SOURCE_HOSTS")
    return source.HOSTS[0]


def prepare() -> str:
    """Create the missing roles, without passwords, and return a new slot that keeps all WAL."""
    roles = "".join(
        f"SELECT 'CREATE ROLE {role} LOGIN {right}' WHERE to_regrole('{role}') IS NULL \\gexec\n"
        for role, right in source_rules.ROLES.items()
    )
    slot = f"SELECT pg_create_physical_replication_slot('{source.SLOT}', true)"
    source.sql(host(), WRITING + roles + DROP_SLOT + slot)
    return source.SLOT


def adopt(copy: Path, parameters: Settings) -> Settings:
    """Empty the files of parameters in a copy, and return Patroni's settings with the kept ones.

    Patroni needs these files, and Debian has them outside the data directory.
    """
    for name in (*patroni_settings.ALL_FILES, "pg_hba.conf", "pg_ident.conf"):
        wal.replace_file(copy / name, b"")
    return {"postgresql": {"parameters": parameters}}


def stopped() -> Optional[Server]:
    """Return the source with the proven end of its WAL; None while it still replays that WAL.

    A server in standby mode refuses the writes of superusers and background workers, too, and
    keeps that mode when it restarts.
    """
    try:
        before = source.server(host())
        recovery = json.loads(source.sql(host(), SESSION + RECOVERY))
        after = source.server(host())
    except OSError as error:
        raise OSError(
            f"the source does not answer ({error}), so it may have more commits. Start it in"
            " standby mode. If it is lost, `promote --force SERVICE` gives those commits up"
        ) from None
    checks.require_none(source_rules.of_cutover(recovery))
    return after if recovery["at_end"] and before == after else None


def finish() -> None:
    """After the promotion, give the role postgres a password if it has none, and drop the slot."""
    password = os.environ["SUPERUSER_PASSWORD"].replace("'", "''")
    source.run(
        leader(),
        f"{WRITING} SELECT format('ALTER ROLE postgres PASSWORD %L', '{password}')"
        " FROM pg_authid WHERE rolname = 'postgres' AND rolpassword IS NULL \\gexec",
    )
    try:
        source.sql(host(), SESSION + DROP_SLOT)
    except OSError as error:
        print(f"Drop the slot {source.SLOT} if you use the source again. That has failed: {error}")
