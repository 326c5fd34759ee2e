"""Finds damaged data files in the messages of pg_basebackup, and in a restored database.

It needs Python 3.8 or later and nothing else.
"""

import os
import re
import subprocess
import sys
import time
from pathlib import Path
from typing import Iterable

PAGE, SECTOR = 8192, 512  # bytes
UPPER = slice(14, 16)  # `pd_upper` in the header of a page: 0 marks a new one
WRITE_SECONDS = 1.0  # the write of a page takes less
RELATION = r"\d+(_[a-z]+)?(\.\d+)?"
"""The name of a file of a table or an index."""

MISMATCH = re.compile(r'checksum verification failed in file "(?:\./)?([^"]+)", block (\d+)')
PARTIAL = re.compile(rf'could not verify checksum in file "\./([^"]+/{RELATION})"')
SKIPPED = re.compile(
    rf'skipping special file "\./(base(/\d+(/{RELATION})?)?|global(/{RELATION})?'
    r'|pg_(xact|multixact|commit_ts|twophase)(/[^"]+)?)"'
)
"""Only files and folders with data: a socket, or a link to logs, is no loss."""


def in_backup(messages: Iterable[str], database: Path) -> str:
    """Return the first damage that pg_basebackup has told of; "" if there is none.

    It fails for a wrong checksum, but only warns of the rest.
    """
    for line in messages:
        if found := MISMATCH.search(line):
            return f"block {found[2]} of {found[1]} has a wrong checksum"
        if (found := PARTIAL.search(line)) and stays_partial(database / found[1]):
            return f"{found[1]} ends within a page"
        if found := SKIPPED.search(line):
            return f"{found[1]} is a link, which is not backed up"
    return ""


def stays_partial(file: Path) -> bool:
    """Return whether it ends within a page, and not because PostgreSQL changes its length."""
    try:
        size = file.stat().st_size
        if size % PAGE == 0 or has_unused_end(file):
            return False
        time.sleep(WRITE_SECONDS)
        return file.stat().st_size == size
    except FileNotFoundError:  # the table was dropped
        return False


def has_unused_end(file: Path) -> bool:
    """Return whether it ends with a part of an empty page. A full disk leaves that, and PostgreSQL
    ignores it."""
    with file.open("rb") as pages:
        pages.seek(pages.seek(0, os.SEEK_END) // PAGE * PAGE)
        end = pages.read(PAGE)
    return bool(end) and len(end) % SECTOR == 0 and not any(end)


def without_header(file: Path) -> str:
    """Return the first page that has data, but is marked as new; "" if there is none. No checksum
    is compared for it, and PostgreSQL refuses to read it."""
    with file.open("rb") as pages:
        for block, page in enumerate(iter(lambda: pages.read(PAGE), b"")):
            if page[UPPER] == bytes(2) and page.strip(b"\0"):
                return f"block {block} of {file} has lost its header"
    return ""


def in_copy(pg_checksums: str, database: Path) -> str:
    """Read all pages of a test restore. Return the first damage; "" if there is none.

    pg_basebackup misses some: it takes a page with a damaged header for one that is being written.
    """
    for file in (*database.glob("base/*/*"), *database.glob("global/*")):
        if re.fullmatch(RELATION, file.name) and has_unused_end(file):
            os.truncate(file, file.stat().st_size // PAGE * PAGE)  # pg_checksums would fail
        is_table = re.fullmatch(r"\d+(\.\d+)?", file.name)  # PostgreSQL mends its maps by itself
        if is_table and (found := without_header(file)):
            return found
    command, first = (pg_checksums, "--check", "--pgdata", str(database)), ""
    english = {**os.environ, "LC_ALL": "C"}
    with subprocess.Popen(
        command, stdout=subprocess.DEVNULL, stderr=subprocess.PIPE, text=True, env=english
    ) as check:
        assert check.stderr is not None
        for line in check.stderr:
            sys.stderr.write(line)
            first = first or line.strip()
    if not check.returncode or "checksums are not enabled" in first:
        return ""
    return first or f"pg_checksums ended with exit code {check.returncode}"
