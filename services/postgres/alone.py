"""Runs a restored database without Patroni and without a network port.

It needs Python 3.8 or later and nothing else.
"""

import signal
import subprocess
import sys
import threading
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Callable, Iterator, List, Mapping, Sequence

import libraries
import patroni_settings
import programs
from backrest import archives
from database import DATABASE, program
from instance import end_with_parent

PORT = "5432"  # only names the socket, which is in the folder of the database
ACCESS = Path("alone_hba.conf")
READY = "database system is ready to accept connections"
NEWER = {"archive_library": (15, ""), "transaction_timeout": (17, "0")}
"""Options that earlier versions refuse: the first version that has one, and its value."""


def options(changed: Mapping[str, str]) -> List[str]:
    """Return the options of PostgreSQL. They override what ALTER SYSTEM has left in the backup."""
    usual = {
        # That of Patroni has recovery settings of its own, and paths of another sandbox.
        "config_file": str((DATABASE / "postgresql.base.conf").absolute()),
        **patroni_settings.for_recovery(DATABASE),
        **libraries.for_recovery(DATABASE),
        **{"listen_addresses": "", "unix_socket_directories": ".", "port": PORT, "ssl": "off"},
        "hba_file": str(ACCESS.absolute()),
        "hot_standby": "off",  # otherwise it asks for as many connections as the leader had
        # Notes what is to be archived later. `always` would keep all replayed WAL until then.
        **{"archive_mode": "on" if archives.ENABLED else "off", "archive_command": ""},
        **{"archive_cleanup_command": "", "recovery_end_command": ""},
        "shared_buffers": "64MB",  # it shares the backup's `memory` with barman-cloud
        # Replayed WAL is removed after each restartpoint, so make those early and quickly.
        **{"max_wal_size": "64MB", "min_wal_size": "32MB", "checkpoint_completion_target": "0"},
        **{"wal_keep_size": "0", "log_checkpoints": "off", "checkpoint_warning": "0"},
        **{"synchronous_standby_names": "", "max_logical_replication_workers": "0"},
        **{"autovacuum": "off", "restart_after_crash": "off"},
        **{"logging_collector": "off", "log_destination": "stderr", "log_min_messages": "warning"},
        **{"lc_messages": "C", "log_timezone": "UTC"},
    }
    version = programs.of_data(DATABASE)
    newer = {name: value for name, (since, value) in NEWER.items() if version >= since}
    chosen = {**usual, **newer, **changed}
    return ["-D", str(DATABASE), *(f"--{name}={value}" for name, value in chosen.items())]


@contextmanager
def running(changed: Mapping[str, str], read: Callable[[str], None]) -> Iterator[bool]:
    """Start PostgreSQL. Yield True when recovery is over, or False if it has ended before that.

    `read` gets each line of its log. It is stopped as by a crash, because a shutdown would end the
    first WAL segment of the new timeline: `finish` must write the time there.
    """
    ACCESS.write_text("local all patroni trust\n")  # only the owner can enter the socket's folder
    decided, ready = threading.Event(), threading.Event()
    server = subprocess.Popen(
        # Without workers no subscription and no job of an extension runs.
        (program("postgres"), *options({**changed, "max_worker_processes": "0"})),
        stdin=subprocess.DEVNULL,
        stderr=subprocess.PIPE,
        errors="replace",
        preexec_fn=end_with_parent,
    )

    def listen() -> None:
        assert server.stderr is not None
        try:
            with server.stderr as lines:
                for line in lines:
                    with suppress(OSError):  # a log that takes nothing must not stop the server
                        sys.stderr.write(line)
                    read(line)
                    if READY in line:
                        ready.set()
                        decided.set()
        finally:
            decided.set()

    listener = threading.Thread(target=listen, daemon=True)
    listener.start()
    try:
        decided.wait()
        yield ready.is_set()
    finally:
        server.send_signal(signal.SIGQUIT)
        server.wait()
        listener.join()


def finish(password: str) -> None:
    """Write the time to the log, set the password of the role postgres, and shut down cleanly."""
    quoted = password.replace("'", "''")
    execute(("SELECT pg_current_xact_id()", f"ALTER ROLE postgres PASSWORD '{quoted}'"))


def execute(statements: Sequence[str], **changed: str) -> None:
    """Run statements in single-user mode, which has no workers, and shut down cleanly."""
    for_this_session = {
        **{"default_transaction_read_only": "off", "statement_timeout": "0"},
        **{"password_encryption": "scram-sha-256", "log_min_duration_statement": "-1"},
        **{"log_statement": "none", "log_min_error_statement": "panic"},
        "shared_preload_libraries": "",  # such as pgaudit, which would log the password
        **{"search_path": "pg_catalog", **changed},
    }
    done = subprocess.run(
        (program("postgres"), "--single", "-j", *options(for_this_session), "postgres"),
        input=";\n\n".join(statements) + "\n",
        stdout=subprocess.DEVNULL,
        text=True,
    )
    if done.returncode:
        sys.exit("nothing was restored: PostgreSQL fails after its recovery, and tells why")
