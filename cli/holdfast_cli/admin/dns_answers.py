"""Answers DNS questions from what the scheduler told last."""

import hashlib
import random
from collections.abc import Iterator, Mapping, Sequence
from copy import copy
from dataclasses import dataclass
from ipaddress import ip_address
from typing import Any, Self

from dnslib import (
    AAAA,
    CLASS,
    EDNS0,
    OPCODE,
    QTYPE,
    RCODE,
    RR,
    SOA,
    SRV,
    A,
    DNSBuffer,
    DNSError,
    DNSHeader,
    DNSLabelError,
    DNSRecord,
)

PLAIN_UDP_BYTES = 512
"""The longest answer over UDP for whoever does not offer more."""

MOST_UDP_BYTES = 8192
"""For whoever offers it. HAProxy never asks again over TCP; its manual advises at most this."""

MOST_TCP_BYTES = 65_535
LONGEST_LABEL = 63
OFFERED_BYTES = 1232
HEADER_BYTES, OPT_BYTES = 12, 11

POINTER_BYTES = 1 << 14
"""A compressed name can point only so far into a packet, which dnslib does not check."""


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
    def from_body(cls, body: Mapping[str, Any], before: Known | None = None) -> Self:
        """Return what `/v1/names` says. Of undecided names, what was known `before` remains.

        A name whose addresses are all invalid counts as undecided.
        """
        # A name without any record does not exist. HAProxy would keep a server that it still names.
        told = {_host(name): _ips(found) for name, found in body["addresses"].items() if found}
        addresses = {name: ips for name, ips in told.items() if ips}
        ports: dict[str, Sequence[tuple[int, str]]] = {
            name.lower(): list(dict.fromkeys((int(e["port"]), _host(e["host"])) for e in found))
            for name, found in body["ports"].items()
            if found
        }
        undecided = {name.lower() for name in body["undecided"]} | told.keys() - addresses.keys()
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


def _host(name: str) -> str:
    """Return a name that SRV records can have: a label that is too long ends in its digest."""
    label, dot, rest = name.lower().partition(".")
    if len(label) > LONGEST_LABEL:
        label = f"{label[: LONGEST_LABEL - 13]}-{hashlib.sha256(label.encode()).hexdigest()[:12]}"
    return label + dot + rest


def _ips(found: Sequence[str]) -> Sequence[str]:
    """Return each valid address once: instances may share an agent."""
    return [each for each in dict.fromkeys(found) if _is_ip(each)]


def _is_ip(text: str) -> bool:
    try:
        ip_address(str(text))
    except ValueError:
        return False
    return True


def _above(name: str) -> Iterator[str]:
    while "." in name:
        name = name.partition(".")[2]
        yield name


def respond(packet: bytes, tcp: bool, known: Known | None, ttl: int) -> bytes:
    """Return the answer to a packet. Raises DNSError if it is no question."""
    header = DNSHeader.parse(DNSBuffer(packet))
    if header.qr:  # two servers would answer each other for ever
        raise DNSError("it is an answer")
    try:
        request = DNSRecord.parse(packet)
    except DNSError:  # it gets FORMERR: a resolver would take silence for a server that is down
        request = DNSRecord(header)
    try:
        return bytes(fitting(answer(request, known, ttl), request, tcp).pack())
    except DNSLabelError, UnicodeError:  # the domain makes a name of the answer too long
        return bytes(answer(request, None, ttl).pack())


def _options(message: DNSRecord) -> list[RR]:
    return [each for each in message.ar if each.rtype == QTYPE.OPT]


def _begin(request: DNSRecord) -> tuple[DNSRecord, bool]:
    """Return an empty answer, and whether this kind of request is served."""
    asked, options = request.header, _options(request)
    header = DNSHeader(asked.id, bitmap=0, qr=1, opcode=asked.opcode, rd=asked.rd)
    reply = DNSRecord(header, request.questions[:1])
    bad_version = len(options) == 1 and options[0].edns_ver != 0
    if options:
        flags = "do" if options[0].edns_do else ""
        reply.add_ar(EDNS0(udp_len=OFFERED_BYTES, flags=flags, ext_rcode=int(bad_version)))
    if bad_version:
        return reply, False
    if asked.opcode != OPCODE.QUERY:
        header.rcode = RCODE.NOTIMP
    elif len(request.questions) != 1 or options[1:]:
        header.rcode = RCODE.FORMERR
    elif request.q.qclass not in (CLASS.IN, 255) or request.q.qtype in (QTYPE.AXFR, QTYPE.IXFR):
        header.rcode = RCODE.REFUSED
    return reply, header.rcode == RCODE.NOERROR


def answer(request: DNSRecord, known: Known | None, ttl: int) -> DNSRecord:
    """Return the answer to a question.

    SERVFAIL while nothing is known of the name, and REFUSED if it belongs to others.
    """
    reply, is_served = _begin(request)
    if not is_served:
        return reply
    name = str(request.q.qname).rstrip(".").lower()
    domain = known.domain_of(name) if known is not None else None
    if known is None or domain is None or name in known.undecided:
        reply.header.rcode = RCODE.REFUSED if known and domain is None else RCODE.SERVFAIL
        return reply
    reply.header.aa = 1
    # Nobody may remember for longer than a second that there is nothing: it may come soon.
    authority = SOA(f"ns.{domain}", f"hostmaster.{domain}", (1, 60, 60, 60, 1))
    # The answer repeats the name as it was asked: resolvers mix capital letters in, and compare.
    records = [_record(request.q.qname, data, ttl) for data in _data(known, name)]
    if name == domain:
        records.append(_record(request.q.qname, authority, 1))
    reply.add_answer(*(r for r in records if request.q.qtype in (r.rtype, QTYPE.ANY)))
    if not reply.rr:
        reply.add_auth(_record(domain, authority, 1))
        reply.header.rcode = RCODE.NOERROR if known.has(name) else RCODE.NXDOMAIN
    if request.q.qtype in (QTYPE.SRV, QTYPE.ANY):
        hosts = dict.fromkeys(host for _, host in known.ports.get(name, ()))
        reply.ar[:0] = [_record(host, data, ttl) for host in hosts for data in _data(known, host)]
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


def fitting(reply: DNSRecord, request: DNSRecord, tcp: bool = False) -> DNSRecord:
    """Return as much of the answer as the client can take.

    If it is too long, the additional records are left out (RFC 2181, section 9). If that is not
    enough, it is marked as truncated, so that resolvers ask again over TCP. It still has the
    records that fit, for clients that never do.
    """
    offered = next((each.edns_len for each in _options(request)), 0)
    most = MOST_TCP_BYTES if tcp else max(PLAIN_UDP_BYTES, min(offered, MOST_UDP_BYTES))
    options = _options(reply)
    room, packed = most - OPT_BYTES * len(options), DNSBuffer(bytes(HEADER_BYTES))
    short = DNSRecord(copy(reply.header), reply.questions, ar=options)
    for question in reply.questions:
        question.pack(packed)
    for records, add in ((reply.rr, short.add_answer), (reply.auth, short.add_auth)):
        for record in records:
            record.pack(packed)
            if len(packed) > room:
                short.header.tc = 1
                return short
            add(record)
    for record in (each for each in reply.ar if each.rtype != QTYPE.OPT):
        record.pack(packed)
        if len(packed) > min(room, POINTER_BYTES):
            return short
    return reply
