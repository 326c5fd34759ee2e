"""`holdfast dns`: a DNS server for the names of tasks and endpoints."""

import time
from collections.abc import Sequence
from typing import TYPE_CHECKING

import click

from holdfast.inputs.arguments import Amount
from holdfast.inputs.units import SECONDS
from holdfast_cli.admin.dns_log import BadRequests
from holdfast_cli.client.connection import Connection
from holdfast_cli.client.outage import Outage, reading
from holdfast_cli.errors import Failure, Trouble, Unreachable

if TYPE_CHECKING:
    from holdfast_cli.admin.dns_answers import Known

EVERY_SECONDS = 1.0
ANSWER_SECONDS = 5.0
"""After so long a silence the next scheduler is asked."""


class Names:
    """The names that the scheduler told last, for the server's threads."""

    def __init__(self, schedulers: Sequence[Connection], ttl: int) -> None:
        """`schedulers` are the leading one and its standbys, in any order."""
        self._schedulers = list(schedulers)
        self._ttl = ttl
        self._known: Known | None = None
        self._outage = Outage()
        for scheduler in schedulers:
            scheduler.read_seconds = ANSWER_SECONDS

    def refresh(self, *, first: bool = False) -> None:
        """Ask the scheduler. Whatever goes wrong, the last names remain.

        Raises Failure only if all refuse the `first` request: then the command line is wrong.
        """
        from holdfast_cli.admin.dns_answers import Known

        problems = []
        for scheduler in self._schedulers:
            try:
                with reading():
                    self._known = Known.from_body(scheduler.get("names").data, self._known)
            except Failure as problem:
                problems.append(problem)
                continue
            self._schedulers.remove(scheduler)
            self._schedulers.insert(0, scheduler)  # it leads, so it is asked first from now on
            self._outage.over()
            return
        if first and not any(isinstance(each, Unreachable | Trouble) for each in problems):
            raise problems[0]
        kept = "The last names remain" if self._known else "There are no names yet"
        self._outage.failed(f"{' '.join(each.message for each in problems)} {kept}. Retrying.")

    def respond(self, packet: bytes, tcp: bool) -> bytes:
        """Return the answer to a packet. Raises DNSError if it is no question."""
        from holdfast_cli.admin.dns_answers import respond

        return respond(packet, tcp, self._known, self._ttl)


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
    type=Amount(SECONDS, 0, 3600),
    default=2,
    show_default=True,
    help="How long resolvers may remember an answer, 1h at most.",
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
    asks the scheduler every second; while that fails, the last names remain.
    """
    from holdfast_cli.admin.dns_server import Server

    bad = BadRequests(lambda line: click.echo(line, err=True))
    host, _, port = listen.rpartition(":")
    if not host or not port.isdecimal() or int(port) > 65535:
        raise click.UsageError(f"--listen {listen}: expected ADDRESS:PORT, such as 0.0.0.0:53")
    names = Names([api, *map(api.at, standbys)], ttl)
    names.refresh(first=True)
    try:
        Server(names.respond, bad).listen(host.strip("[]"), int(port))
    except OSError as error:
        raise Failure(f"Cannot listen on {listen}: {error.strerror or error}.") from None
    click.echo(f"Answering on {listen}, over UDP and TCP.", err=True)
    while True:
        time.sleep(EVERY_SECONDS)
        names.refresh()
        bad.flush()
