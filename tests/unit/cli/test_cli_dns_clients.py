"""`holdfast dns` on the wire: what the RFCs ask for, and the real HAProxy."""

import csv
import json
import shutil
import socket
import subprocess
from contextlib import ExitStack, contextmanager

import pytest
from dnslib import CLASS, EDNS0, OPCODE, QTYPE, DNSError, DNSRecord

from holdfast_cli.admin.dns_answers import Known, respond
from holdfast_cli.admin.dns_server import MOST_CONNECTIONS
from tests.cluster.running_service import wait_until
from tests.ports import free_port
from tests.unit.cli.test_cli_dns import code, data, documented, server
from tests.web_server import answering

DOMAIN = "redis.autoip.dcos.thisdcos.directory"
ALL, FIRST = f"_redis._tcp.{DOMAIN}", f"redis-0-server.{DOMAIN}"


def places(count):
    """Two instances share each agent."""
    return [(f"127.0.9.{n // 2 % 250 + 1}", 20_000 + n) for n in range(count)]


def names(count):
    hosts = {f"redis-{n}-server.{DOMAIN}": place for n, place in enumerate(places(count))}
    addresses = {host: [ip] for host, (ip, _) in hosts.items()}
    return {
        "domains": [DOMAIN],
        "addresses": {**addresses, f"redis.{DOMAIN}": [ip for ip, _ in hosts.values()]},
        "ports": {ALL: [{"port": port, "host": host} for host, (_, port) in hosts.items()]},
        "undecided": [],
    }


def reply_to(question, count=2, tcp=False):
    return DNSRecord.parse(respond(question.pack(), tcp, Known.from_body(names(count)), 2))


@contextmanager
def served(count, *options):
    with answering() as scheduler:
        scheduler.body = json.dumps(names(count)).encode()
        with server(scheduler.url, *options) as where:
            yield scheduler, where


@pytest.mark.parametrize("count", [0, 2, 12, 200])
@pytest.mark.parametrize("version", [0, 1])
def test_a_question_with_opt_gets_an_answer_with_opt(count, version):
    """RFC 6891, 6.1.1. An unknown version gets BADVERS."""
    question = DNSRecord.question(ALL, "SRV")
    question.add_ar(EDNS0(udp_len=1232, version=version, flags="do"))
    reply = reply_to(question, count)
    last = reply.ar[-1]
    assert (last.rtype, last.edns_ver, last.edns_do, last.edns_rcode) == (QTYPE.OPT, 0, 1, version)
    assert len(reply.pack()) <= 1232
    assert bool(reply.rr) == (count > 0 and version == 0)


def test_no_answer_claims_to_be_signed():
    """RFC 4035, 3.1.6: AD is only for authentic data."""
    question = DNSRecord.question(FIRST)
    question.header.ad = question.header.tc = question.header.z = 1
    header = reply_to(question).header
    assert (header.ad, header.tc, header.z, header.aa, header.rd) == (0, 0, 0, 1, 1)


def test_the_domain_has_the_soa_that_its_denials_name():
    """RFC 2308, 3: a denial has the SOA of its zone in the authority section."""
    (soa,) = reply_to(DNSRecord.question(DOMAIN, "SOA")).rr
    assert reply_to(DNSRecord.question(FIRST, "SOA")).auth == [soa]


def test_an_address_that_instances_share_is_listed_once():
    assert data(reply_to(DNSRecord.question(f"redis.{DOMAIN}"))) == ["127.0.9.1"]


def test_other_requests_get_an_error_and_answers_get_nothing():
    update, chaos, transfer = (DNSRecord.question(FIRST, kind) for kind in ("A", "A", "AXFR"))
    update.header.opcode, chaos.q.qclass = OPCODE.UPDATE, CLASS.CH
    codes = [code(reply_to(each)) for each in (update, chaos, transfer, DNSRecord())]
    assert codes == ["NOTIMP", "REFUSED", "REFUSED", "FORMERR"]
    assert code(DNSRecord.parse(respond(chaos.pack()[:20], False, None, 2))) == "FORMERR"
    with pytest.raises(DNSError):
        reply_to(chaos.reply())


def test_an_answer_over_tcp_has_what_fits():
    """hashicorp/consul issue 3850: with thousands of instances there was no answer at all."""
    reply = reply_to(DNSRecord.question(ALL, "SRV"), 1000, tcp=True)
    assert (reply.header.tc, len(reply.rr) > 850, len(reply.pack()) < 1 << 16) == (1, True, True)
    reply = reply_to(DNSRecord.question(ALL.upper(), "SRV"), 300, tcp=True)
    assert (reply.header.tc, len(reply.rr), reply.ar) == (0, 300, [])


@pytest.mark.parametrize("everywhere", ["0.0.0.0", "[::]"])
@pytest.mark.slow
def test_the_answer_comes_from_the_address_that_was_asked(everywhere):
    """RFC 2181, 4.1. A connected socket takes no other."""
    if ":" in everywhere and not socket.has_dualstack_ipv6():
        pytest.skip("needs IPv6")
    port = free_port()
    with served(1, f"--listen={everywhere}:{port}"), socket.socket(type=socket.SOCK_DGRAM) as udp:
        udp.settimeout(10)
        udp.bind(("127.0.0.1", 0))
        udp.connect(("127.0.0.2", port))
        udp.send(DNSRecord.question(FIRST).pack())
        assert data(DNSRecord.parse(udp.recv(512))) == ["127.0.9.1"]


def test_a_connection_takes_many_questions_however_many_others_are_idle():
    """RFC 7766, 6.2.1. HAProxy's manual, `nameserver`: it sends four at once."""
    packet = DNSRecord.question(FIRST).pack()
    with served(1) as (_, where), ExitStack() as stack:
        first, *_, last = (
            stack.enter_context(socket.create_connection(where, 10))
            for _ in range(MOST_CONNECTIONS + 1)
        )
        last.sendall((len(packet).to_bytes(2) + packet) * 4)
        stream = stack.enter_context(last.makefile("rb"))
        for _ in range(4):
            reply = DNSRecord.parse(stream.read(int.from_bytes(stream.read(2))))
            assert data(reply) == ["127.0.9.1"]
        assert first.recv(1) == b""


@pytest.mark.skipif(not shutil.which("haproxy"), reason="needs haproxy")
@pytest.mark.parametrize(
    ("changes", "count", "expected"),
    [
        ({}, 20, 20),
        pytest.param({"accepted_payload_size 8192": ""}, 20, 6, marks=pytest.mark.slow),
        pytest.param({"redis 20": "redis 100"}, 100, 100, marks=pytest.mark.slow),
        pytest.param(
            {"redis 20": "redis 200", "local ": "local tcp@", "size 8192": "size 65535"},
            200,
            200,
            marks=pytest.mark.slow,
        ),
    ],
)
def test_haproxy_gets_its_servers_as_documented(tmp_path, changes, count, expected):
    """HAProxy's manual, `accepted_payload_size`: 512 by default. It uses a truncated SRV answer
    as it is (haproxy/haproxy issue 341)."""
    stats = free_port()

    def servers():
        with socket.socket() as asking:
            if asking.connect_ex(("127.0.0.1", stats)):
                return None
            asking.sendall(b"show stat\n")
            with asking.makefile() as lines:
                rows = list(csv.DictReader(lines))
        return {row["addr"] for row in rows if row["addr"] and "MAINT" not in row["status"]}

    def has(number):
        return servers() == {f"{ip}:{port}" for ip, port in places(number)}

    with served(count) as (scheduler, (_, port)):
        text = documented("haproxy-dns.cfg")
        here = {"bind :": "bind unix@port-", ":5353": f":{port}"}
        for old, new in (changes | here).items():
            assert old in text
            text = text.replace(old, new)
        (tmp_path / "cfg").write_text(f"global\n stats socket 127.0.0.1:{stats}\n{text}")
        with subprocess.Popen(["haproxy", "-db", "-f", "cfg"], cwd=tmp_path) as haproxy:
            try:
                wait_until("it has the servers", lambda: has(expected), seconds=30)
                scheduler.body = json.dumps(names(3)).encode()
                wait_until("it has those that remain", lambda: has(3), seconds=30)
            finally:
                haproxy.kill()
