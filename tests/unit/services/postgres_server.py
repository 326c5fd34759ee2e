"""A plain PostgreSQL for the tests of services/postgres. It listens on a socket in its folder."""

import os
import shutil
import subprocess
import tempfile
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import pytest

FOLDERS = sorted(Path("/usr/lib/postgresql").glob("*/bin"))
USER = "postgres" if os.geteuid() == 0 else None


class Server:
    def __init__(self, folder):
        self.bin, self.folder, self.data = FOLDERS[-1], folder, folder / "data"
        self.connection = f"host={folder} port=5432 dbname=postgres user=postgres"

    def run(self, program, *words, check=True):
        command = (self.bin / program, *words)
        return subprocess.run(
            command, user=USER, cwd=self.folder, check=check, stdout=subprocess.PIPE, text=True
        ).stdout.strip()

    def sql(self, *statements):
        return self.run("psql", "-XqAt", self.connection, *(f"-c{each}" for each in statements))

    def start(self):
        options = f"-h '' -p 5432 -k {self.folder} -F -N 8"
        self.run("pg_ctl", "start", "-D", "data", "-l", "log", "-o", options)

    def stop(self):
        self.run("pg_ctl", "stop", "-D", "data", check=False)


@cache
def _new_database():
    """Return a tar archive of what initdb makes, which takes it a second."""
    with _in_new_folder() as server:
        server.run("initdb", "-kN", "-Atrust", "-Upostgres", "--locale=C", "data")
        return subprocess.check_output(["tar", "-c", "data"], cwd=server.folder)


@contextmanager
def _in_new_folder():
    with tempfile.TemporaryDirectory() as folder:
        if USER:
            shutil.chown(folder, USER)
        yield Server(Path(folder))


@contextmanager
def running():
    if not FOLDERS:
        pytest.skip("needs PostgreSQL")
    with _in_new_folder() as server:
        subprocess.run(["tar", "-x"], input=_new_database(), cwd=server.folder, check=True)
        server.start()
        try:
            server.sql("CREATE ROLE replication LOGIN REPLICATION")  # as Patroni does
            yield server
        finally:
            server.stop()
