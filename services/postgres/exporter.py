"""Runs postgres_exporter beside a member, as a role that can read statistics and no rows.

Usage: python3 exporter.py

It needs Python 3.8 or later and nothing else.
"""

import os
import shutil
import subprocess
import time
from typing import List, NoReturn, Optional

from alert_rules import Alert
from database import here, psql_command
from instance import HOST, NAME

PROGRAMS = ("prometheus-postgres-exporter", "postgres_exporter")  # of Debian, and of its makers
ROLE = "holdfast_metrics"
ROUND_SECONDS = 15.0
CREATE = f"""
SET synchronous_commit = local;
SELECT 'CREATE ROLE {ROLE} LOGIN CONNECTION LIMIT 5 IN ROLE pg_monitor'
  WHERE NOT pg_is_in_recovery() AND to_regrole('{ROLE}') IS NULL \\gexec
SELECT to_regrole('{ROLE}');
"""


def installed() -> Optional[str]:
    return next(filter(None, map(shutil.which, PROGRAMS)), None)


def alerts() -> List[Alert]:
    if "METRICS_PORT" not in os.environ or installed():
        return []
    text = f"there are no metrics. Install the package {PROGRAMS[0]} on the agent of {NAME}"
    return [Alert("no exporter", 0, text)]


def has_role() -> bool:
    """A leader makes the role. PostgreSQL logs it if that fails."""
    done = subprocess.run(psql_command(here()), input=CREATE.encode(), capture_output=True)
    return bool(done.stdout.strip())


def main() -> NoReturn:
    while not (has_role() and (program := installed())):
        time.sleep(ROUND_SECONDS)
    command = (program, f"--web.listen-address={HOST}:{os.environ['METRICS_PORT']}")
    # It gets none of the member's passwords.
    os.execve(program, command, {"DATA_SOURCE_NAME": here().replace("=patroni", f"={ROLE}")})


if __name__ == "__main__":
    main()
