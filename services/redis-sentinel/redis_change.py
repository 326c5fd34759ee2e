"""Checks, before a server stops, that the programs of the service's definition can read its data.

The URL of the disruption check names them. The instance itself answers: they are on its agent.

It needs Python 3.8 or later and nothing else but Redis.
"""

import json
import os
import subprocess
from http.client import HTTPConnection, HTTPException
from typing import List
from urllib.parse import urlencode

import instance
from redis_client import PROGRAMS, client

LAST_IN_COMMON = "REDIS0011"
"""The format of Redis 7.2. Valkey reads no later one of Redis."""
FIRST_OF_VALKEY = 80
"""From this version on, RDB files begin with another word."""


def unreadable(programs: str, *formats: str) -> str:
    """Return why these programs cannot read the volume, or RDB files of the formats; or ""."""
    done = subprocess.run(
        ["sh", "readable.sh", *formats],
        env={**os.environ, "REDIS_PROGRAMS": programs},
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
    )
    return (done.stdout.strip() or "readable.sh has failed") if done.returncode else ""


def written_formats() -> List[str]:
    """Return the format that the running server writes, which its volume may not have yet."""
    command = (*client(instance.HOST, "REDIS_PORT"), "--raw", "function", "dump")
    try:
        dump = subprocess.check_output(command, timeout=instance.SECONDS / 2)
    except subprocess.SubprocessError:
        return []  # a server that does not serve may stop, if its volume can be read
    version = int.from_bytes(dump[-11:-9], "little")  # before a checksum and the end of the line
    return [f"REDIS{version:04}" if version < FIRST_OF_VALKEY else f"VALKEY{version:03}"]


def foreign_to_valkey() -> str:
    """Return why a runtime, which is not on the agent yet, could not read this server's data."""
    for written in written_formats():
        if written.startswith("REDIS") and written > LAST_IN_COMMON:
            return f"Valkey cannot read the data's format {written}. See 'Valkey' in the README"
    return ""


def obstacle(question: instance.Question) -> str:
    """Return why the instance must not restart with the definition's programs. Raises OSError."""
    if question.action == "restart" and "valkey" in question.query:
        return foreign_to_valkey()
    wanted = question.query.get("programs")
    if not wanted or question.action != "restart" or question.pod not in question.hosts:
        return ""
    if question.pod != instance.NAME:
        return ask_instance(question.hosts[question.pod], question.pod, wanted)
    why = "" if wanted == PROGRAMS else unreadable(wanted, *written_formats())
    return f"{instance.NAME} would not start: {why}. See 'Valkey' in the README" if why else ""


def ask_instance(host: str, pod: str, programs: str) -> str:
    """Return the obstacle that the watch there finds. One of an earlier release finds none."""
    connection = HTTPConnection(host, int(os.environ["WATCH_PORT"]), timeout=instance.SECONDS)
    try:
        page = f"/may-stop?{urlencode({'programs': programs, 'only': 'programs'})}"
        connection.request("POST", page, json.dumps({"pod": pod, "action": "restart"}))
        return str(json.load(connection.getresponse())["reason"])
    except HTTPException as error:
        raise ConnectionError(f"{pod} does not answer: {error!r}") from None
    finally:
        connection.close()
