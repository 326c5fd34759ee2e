"""Answers DNS questions from what the scheduler told last."""

import random
from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any, Self

from dnslib import AAAA, QTYPE, RCODE, RR, SOA, SRV, A, DNSRecord

PLAIN_UDP_BYTES = 512
"""The longest answer over UDP for whoever does not offer more."""

MOST_UDP_BYTES = 1232
"""Longer packets may be lost on their way (DNS flag day 2020)."""


@dataclass(frozen=True, slots=True)
class Known:
    """The names of services, in lower case and without the last dot.

    `parents` only have names below them: they exist, but have no address. Of the `undecided` ones
    nothing is known yet.
    """

    domains: frozenset[str]
    addresses: Mapping[str, Sequence[str]]
    ports: Mapping[str, Sequence[tuple[int, str]]]
    parents: frozenset[str]
    undecided: frozenset[str]

    @classmethod
    def from_body(cls, body: Mapping[str, Any], before: "Known | None" = None) -> Self:
        """Return what `/v1/names` says. Of undecided names, what was known `before` remains."""
        # A name without any record does not exist. HAProxy would keep a server that it still names.
        addresses = {name.lower(): found for name, found in body["addresses"].items() if found}
        ports: dict[str, Sequence[tuple[int, str]]] = {
            name.lower(): [(each["port"], each["host"]) for each in found]
            for name, found in body["ports"].items()
            if found
        }
        undecided = {name.lower() for name in body["undecided"]}
        if before is not None:
            addresses |= {n: ips for n, ips in before.addresses.items() if n in undecided}
            ports |= {n: found for n, found in before.ports.items() if n in undecided}
        names = {*addresses, *ports}
        domains = frozenset(domain.lower() for domain in body["domains"])
        parents = frozenset(parent for name in names for parent in _above(name))
        return cls(domains, addresses, ports, parents, frozenset(undecided - names))

    def domain_of(self, name: str) -> str | None:
        """Return the domain of a service that the name belongs to."""
        return next((each for each in (name, *_above(name)) if each in self.domains), None)

    def has(self, name: str) -> bool:
        known = self.domains, self.parents, self.addresses, self.ports
        return any(name in each for each in known)


def _above(name: str) -> Iterator[str]:
    while "." in name:
        name = name.partition(".")[2]
        yield name


def answer(request: DNSRecord, known: Known | None, ttl: int) -> DNSRecord:
    """Return the answer to a question.

    SERVFAIL while nothing is known of the name, and REFUSED if it belongs to others.
    """
    reply = request.reply(ra=0)
    name = str(request.q.qname).rstrip(".").lower()
    domain = known.domain_of(name) if known is not None else None
    if known is None or domain is None or name in known.undecided:
        reply.header.aa = 0
        reply.header.rcode = RCODE.REFUSED if known and domain is None else RCODE.SERVFAIL
        return reply
    # The answer repeats the name as it was asked: resolvers mix capital letters in, and compare.
    records = [_record(request.q.qname, data, ttl) for data in _data(known, name)]
    reply.add_answer(*(r for r in records if request.q.qtype in (r.rtype, QTYPE.ANY)))
    if not reply.rr:
        # Nobody may remember for longer than a second that there is nothing: it may come soon.
        times = (1, 60, 60, 60, 1)
        authority = SOA(f"ns.{domain}", f"hostmaster.{domain}", times)
        reply.add_auth(_record(domain, authority, 1))
        reply.header.rcode = RCODE.NOERROR if known.has(name) else RCODE.NXDOMAIN
    services = [record.rdata for record in reply.rr if record.rtype == QTYPE.SRV]
    for host in {str(each.target).rstrip(".") for each in services}:
        reply.add_ar(*(_record(host, data, ttl) for data in _data(known, host.lower())))
    return reply


def _data(known: Known, name: str) -> Iterator[A | AAAA | SRV]:
    """Yield what there is of a name, in any order, so that clients spread."""
    ips = known.addresses.get(name, ())
    for ip in random.sample(ips, len(ips)):
        yield A(ip) if ip_address(ip).version == 4 else AAAA(ip)
    for port, host in known.ports.get(name, ()):
        yield SRV(priority=0, weight=1, port=port, target=host)


def _record(name: Any, data: A | AAAA | SRV | SOA, ttl: int) -> RR:
    return RR(name, getattr(QTYPE, type(data).__name__), ttl=ttl, rdata=data)


def fitting(reply: DNSRecord, request: DNSRecord) -> DNSRecord:
    """Return the answer as it goes over UDP.

    If it is too long, the additional records are left out (RFC 2181, section 9). If that is not
    enough, all are, so that the resolver asks again over TCP.
    """
    offered = next((each.edns_len for each in request.ar if each.rtype == QTYPE.OPT), 0)
    most = max(PLAIN_UDP_BYTES, min(offered, MOST_UDP_BYTES))
    if len(reply.pack()) <= most:
        return reply
    bare = DNSRecord(copy(reply.header), reply.questions, reply.rr, reply.auth)
    if len(bare.pack()) <= most:
        return bare
    short = request.reply(ra=0)
    short.header.tc = 1
    return short
