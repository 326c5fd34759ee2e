"""`holdfast dns`: a DNS server for the names of tasks and endpoints."""

import socket
import time
from collections.abc import Sequence
from typing import TYPE_CHECKING, Any

import click

from holdfast_cli.connection import Connection
from holdfast_cli.dns_log import BadRequests
from holdfast_cli.errors import Failure, Trouble, Unreachable

if TYPE_CHECKING:
    from dnslib import DNSRecord

    from holdfast_cli.dns_answers import Known

EVERY_SECONDS = 1.0
IDLE_SECONDS = 5.0
"""The idle timeout of a TCP connection, which keeps a thread."""


class Names:
    """The names that the scheduler told last, for the server's threads."""

    def __init__(self, schedulers: Sequence[Connection], ttl: int) -> None:
        """`schedulers` are the leading one and its standbys, in any order."""
        self._schedulers = list(schedulers)
        self._ttl = ttl
        self._known: Known | None = None
        self._trouble = False

    def refresh(self) -> None:
        """Ask the scheduler. While it does not answer, the last names remain."""
        from holdfast_cli.dns_answers import Known

        problems = []
        for scheduler in self._schedulers:
            try:
                body = scheduler.get("names").data
            except (Unreachable, Trouble) as problem:
                problems.append(problem.message)
                continue
            self._schedulers.remove(scheduler)
            self._schedulers.insert(0, scheduler)  # it leads, so it is asked first from now on
            break
        else:
            if not self._trouble:
                kept = "The last names remain" if self._known else "There are no names yet"
                click.echo(f"{' '.join(problems)} {kept}. Retrying.", err=True)
            self._trouble = True
            return
        if self._trouble:
            click.echo("The scheduler answers again.", err=True)
        self._trouble = False
        self._known = Known.from_body(body, self._known)

    def resolve(self, request: "DNSRecord", handler: Any) -> "DNSRecord":
        """Return the answer; dnslib calls this."""
        from holdfast_cli.dns_answers import answer, fitting

        reply = answer(request, self._known, self._ttl)
        return fitting(reply, request) if handler.protocol == "udp" else reply


@click.command()
@click.option(
    "--listen",
    default="127.0.0.1:5353",
    show_default=True,
    metavar="ADDRESS:PORT",
    help="Where to answer, over UDP and TCP. An IPv6 address is in brackets.",
)
@click.option(
    "--ttl",
    type=click.IntRange(0, 3600),
    default=2,
    show_default=True,
    help="How many seconds resolvers may remember an answer.",
)
@click.option(
    "--standby",
    "standbys",
    multiple=True,
    metavar="URL",
    help="Another scheduler of the same services, which may lead later; repeatable.",
)
@click.pass_obj
def dns(api: Connection, listen: str, ttl: int, standbys: tuple[str, ...]) -> None:
    """Answer DNS for the names of tasks and endpoints, until Ctrl-C.

    Run it on as many machines as you like, and have their resolvers forward the domain to it. It
    asks the scheduler every second; while that is away, the last names remain.
    """
    from dnslib.server import DNSHandler, DNSLogger, DNSServer

    bad = BadRequests(lambda line: click.echo(line, err=True))

    class Logger(DNSLogger):  # type: ignore[misc]
        def log_error(self, handler: Any, error: object) -> None:
            bad.add(handler.client_address[0], error)

    class Handler(DNSHandler):  # type: ignore[misc]
        def handle(self) -> None:
            try:
                super().handle()
            except Exception as error:  # noqa: BLE001 - else socketserver prints a traceback
                bad.add(self.client_address[0], f"{type(error).__name__}: {error}")

        def setup(self) -> None:
            if isinstance(self.request, socket.socket):
                self.request.settimeout(IDLE_SECONDS)

    host, _, port = listen.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65535:
        raise click.UsageError(f"--listen {listen}: expected ADDRESS:PORT, such as 0.0.0.0:53")
    names = Names([api, *map(api.at, standbys)], ttl)
    names.refresh()
    try:
        for tcp in (False, True):
            server = DNSServer(names, host.strip("[]"), int(port), tcp, Logger("error"), Handler)
            server.start_thread()
    except OSError as error:
        raise Failure(f"Cannot listen on {listen}: {error.strerror or error}.") from None
    click.echo(f"Answering on {listen}, over UDP and TCP.", err=True)
    while True:
        time.sleep(EVERY_SECONDS)
        names.refresh()
        bad.flush()
