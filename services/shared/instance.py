"""The pod instance of a program: its peers, settings and watch. For Python 3.8."""

import ctypes
import json
import os
import re
import shlex
import shutil
import signal
import socket
import ssl
import sys
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from types import MappingProxyType
from typing import Any, Callable, Dict, Mapping, NamedTuple, NoReturn, Optional, Sequence, Tuple
from urllib.error import URLError
from urllib.parse import parse_qs, urlsplit

NAME = os.environ["POD_INSTANCE"]
INDEX = int(os.environ["POD_INSTANCE_INDEX"])
HOST = os.environ["MESOS_CONTAINER_IP"]
JOIN_SECONDS = float(os.environ.get("JOIN_WAIT_S", "120"))
PR_SET_PDEATHSIG = 1
SECONDS = 2.0
"""For each answer. The scheduler waits 5 s for that of the disruption check."""

CHECKS = ("ready", "alive", "healthy", "serves")
"""The commands that are checks. They ask a server before it listens, at each start."""

WAS_READY = Path("was-ready")
"""The readiness check has passed since the start, and may now ask for more, such as a quorum.
`run` removes the file, because a task that is restarted alone keeps its sandbox."""


def peers() -> Dict[str, str]:
    """Return the addresses that the other instances had at this launch."""
    pairs = (each.partition("=") for each in os.environ["POD_PEERS"].split(",") if each)
    return {name: host for name, _, host in pairs if host}


def settings() -> Dict[str, str]:
    """Return the operator's lines for the server."""
    text = re.sub("[\r\n]", " ", os.environ["SETTINGS"])
    pairs = (each.partition("=") for each in shlex.split(text))
    return {name: value for name, _, value in pairs}


def words(variable: str) -> Sequence[str]:
    """Split a variable at spaces, except in a quoted value."""
    word = r"""(|\S*?=)('[^'\s]*\s[^']*'|"[^"\s]*\s[^"]*")(?!\S)|\S+"""
    found = re.finditer(word, os.environ.get(variable, ""))
    return [it[1] + it[2][1:-1] if it[2] else it[0] for it in found]


def say(text: str) -> None:
    print(f"{NAME}: {text}", file=sys.stderr, flush=True)


def fail(text: str) -> NoReturn:
    say(text)
    sys.exit(1)


def require(package: str, *programs: str) -> None:
    for program in programs:
        if not shutil.which(program):
            fail(f"this agent has no program {program}. Install {package} there")


def wait_until_allowed(obstacle: Callable[[], str], seconds: float = JOIN_SECONDS) -> None:
    """Return as soon as `obstacle` returns "". End the program if that takes longer.

    It returns why this instance must not start yet, and may raise OSError.
    """
    deadline, told = time.monotonic() + seconds, ""
    while True:
        try:
            why = obstacle()
        except OSError as error:
            why = f"No answer: {error}."
        if not why:
            return
        if why != told:
            say(f"waiting: {why}")
            told = why
        if time.monotonic() > deadline:
            fail(f"{why} Nothing was started, and no data was changed.")
        time.sleep(1)


def get(
    url: str,
    authority: Optional[str] = None,
    certificate: Optional[Tuple[str, str]] = None,
    **headers: str,
) -> str:
    """Return the text at the URL. Raises OSError."""
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    if authority:
        trust.load_verify_locations(authority)
    if certificate:
        trust.load_cert_chain(*certificate)
    opener = urllib.request.build_opener(
        urllib.request.ProxyHandler({}), urllib.request.HTTPSHandler(context=trust)
    )
    request = urllib.request.Request(url)
    request.unredirected_hdrs.update(headers)  # a login must not follow a redirect
    with opener.open(request, timeout=SECONDS) as answer:
        return str(answer.read().decode())


def get_json(url: str, *tls: Any, **headers: Any) -> Any:
    return json.loads(get(url, *tls, **headers))


class Question(NamedTuple):
    """The scheduler asks whether it may stop the instance `pod` for an `action`.

    `hosts` has the addresses of all placed instances by name. `pod` itself is missing if it does
    not answer. `query` has the parameters of the check's URL.
    """

    pod: str
    action: str
    hosts: Mapping[str, str]
    query: Mapping[str, str] = MappingProxyType({})

    @property
    def others(self) -> Mapping[str, str]:
        return {name: host for name, host in self.hosts.items() if name != self.pod}


def placed(pod: str, hosts: Sequence[str]) -> Mapping[str, str]:
    """Return the addresses by name. Raises OSError if an instance besides `pod` does not answer."""
    found, silent = {NAME: HOST}, []
    for host in hosts:
        if host != HOST:
            try:
                found[get_json(f"http://{host}:{os.environ['WATCH_PORT']}/instance")] = host
            except OSError:
                silent.append(host)
    if len(silent) > (0 if pod in found else 1):
        raise ConnectionError(f"another instance does not answer: {', '.join(silent)}")
    return found


def watch(
    may_stop: Callable[[Question], str],
    pages: Optional[Mapping[str, Callable[[], str]]] = None,
) -> None:
    """Answer the disruption check, and GET requests for `pages`, for ever.

    `may_stop` returns why the instance must not be stopped, "" if it may, and may raise OSError.
    The URL of the check has the addresses of all instances in `placed`, if `may_stop` needs them.
    """
    texts = {"/instance": lambda: json.dumps(NAME), **(pages or {})}

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            text = texts.get(self.path)
            try:
                self._send(200, text()) if text else self._send(404, f"There is {', '.join(texts)}")
            except OSError as error:
                self._send(503, f"{NAME} has no answer: {error}")

        def do_POST(self) -> None:
            asked = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
            query = {name: given[0] for name, given in parse_qs(urlsplit(self.path).query).items()}
            hosts = query.get("placed", HOST).split(",")
            try:
                found = placed(asked["pod"], hosts)
                why = may_stop(Question(asked["pod"], asked["action"], found, query))
            except OSError as error:
                why = str(error)
            self._send(200, json.dumps({"allow": not why, "reason": why}))

        def log_message(self, *_arguments: object) -> None:
            """Log nothing: the scheduler logs each no."""

        def _send(self, status: int, text: str) -> None:
            body = f"{text}\n".encode()
            self.send_response(status)
            self.send_header("Content-Type", "text/plain; version=0.0.4")
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    ThreadingHTTPServer((HOST, int(os.environ["WATCH_PORT"])), Handler).serve_forever()


def in_own_group() -> None:
    """Keep the executor's signal, which is for the parent alone, but end with the parent."""
    os.setpgrp()
    end_with_parent()


def end_with_parent() -> None:
    ctypes.CDLL(None).prctl(PR_SET_PDEATHSIG, signal.SIGKILL, 0, 0, 0)


def run_command(program: str, commands: Mapping[str, Callable[[], None]]) -> None:
    if len(sys.argv) != 2 or sys.argv[1] not in commands:
        sys.exit(f"usage: python3 {program} {'|'.join(commands)}")
    try:
        if sys.argv[1] == "run":
            WAS_READY.unlink(missing_ok=True)
        commands[sys.argv[1]]()
    except FileNotFoundError as error:
        fail(f"{error.filename} is missing on this agent")
    except (ConnectionError, socket.timeout, URLError) as error:
        refused = isinstance(getattr(error, "reason", error), ConnectionRefusedError)
        if refused and sys.argv[1] in CHECKS:
            fail("the server takes no connections: it is starting, or has stopped")
        fail(f"no answer: {error}")
    except OSError as error:
        fail(str(error))
