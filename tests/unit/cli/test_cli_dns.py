"""`holdfast dns`: what resolvers and their users have suffered from other servers, too."""

import os
import re
import shutil
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest
from dnslib import EDNS0, RCODE, DNSRecord

from holdfast_cli.admin.dns_answers import (
    MOST_UDP_BYTES,
    PLAIN_UDP_BYTES,
    Known,
    answer,
    fitting,
    respond,
)
from holdfast_cli.admin.dns_log import QUIET_SECONDS, BadRequests
from tests.ports import free_port
from tests.unit.api.pictures import Source
from tests.unit.api.serving import app_of, serving

DOCS = Path(__file__).parents[3] / "docs"
DOMAIN = "db.autoip.dcos.thisdcos.directory"
BODY: Mapping[str, Any] = {
    "domains": [DOMAIN],
    "addresses": {
        f"db-0-node.{DOMAIN}": ["10.0.0.1"],
        f"db-1-node.{DOMAIN}": ["fd00::1"],
        f"web.{DOMAIN}": ["10.0.0.1", "10.0.0.2"],
        f"primary.{DOMAIN}": [],
        f"a.b.{DOMAIN}": ["10.0.0.3"],
    },
    "ports": {f"_web._tcp.{DOMAIN}": [{"port": 8080, "host": f"db-0-node.{DOMAIN}"}]},
    "undecided": [],
}
KNOWN = Known.from_body(BODY)


def ask(name: str, kind: str = "A", known: Known | None = KNOWN) -> DNSRecord:
    """The answer as it arrives."""
    question = DNSRecord.parse(DNSRecord.question(name, kind).pack())
    return DNSRecord.parse(answer(question, known, 2).pack())


def code(reply: DNSRecord) -> str:
    return str(RCODE[reply.header.rcode])


def data(reply: DNSRecord) -> list[str]:
    return sorted(str(record.rdata) for record in reply.rr)


def test_addresses() -> None:
    reply = ask(f"web.{DOMAIN}")
    assert (code(reply), data(reply)) == ("NOERROR", ["10.0.0.1", "10.0.0.2"])
    assert {record.ttl for record in reply.rr} == {2}
    assert data(ask(f"db-1-node.{DOMAIN}", "AAAA")) == ["fd00::1"]


def test_a_name_without_ipv6_exists_all_the_same() -> None:
    """Mesos-DNS said NXDOMAIN to AAAA, and musl then believes that there is no such name."""
    reply = ask(f"db-0-node.{DOMAIN}", "AAAA")
    assert (code(reply), data(reply)) == ("NOERROR", [])


def test_nobody_remembers_for_long_that_a_name_is_missing() -> None:
    """Otherwise an instance is not found for minutes after its start."""
    for name in (f"db-7-node.{DOMAIN}", f"primary.{DOMAIN}"):
        reply = ask(name)
        assert (code(reply), data(reply)) == ("NXDOMAIN", [])
        (authority,) = reply.auth
        assert (authority.ttl, authority.rdata.times[-1]) == (1, 1)


def test_names_above_others_exist() -> None:
    """Resolvers that ask for one label after the other stop at NXDOMAIN (RFC 8020)."""
    for name in (f"b.{DOMAIN}", f"_tcp.{DOMAIN}", f"_web._tcp.{DOMAIN}", DOMAIN):
        assert code(ask(name)) == "NOERROR"


def test_capital_letters_are_kept_and_do_not_matter() -> None:
    """Unbound and others mix them in, and drop answers that spell the name otherwise."""
    mixed = f"wEb.{DOMAIN}".replace("dcos", "DcOs")
    reply = ask(mixed)
    assert len(reply.rr) == 2
    assert {str(each) for each in (reply.q.qname, reply.rr[0].rname)} == {f"{mixed}."}


def test_ports_come_with_the_addresses_of_their_hosts() -> None:
    reply = ask(f"_web._tcp.{DOMAIN}", "SRV")
    assert data(reply) == [f"0 1 8080 db-0-node.{DOMAIN}."]
    assert [str(record.rdata) for record in reply.ar] == ["10.0.0.1"]


def test_names_of_others_are_refused() -> None:
    """So a resolver with several servers asks the next one."""
    for name in ("example.org", "other.autoip.dcos.thisdcos.directory"):
        assert code(ask(name)) == "REFUSED"


def test_nothing_is_denied_before_it_is_known() -> None:
    assert code(ask(f"web.{DOMAIN}", known=None)) == "SERVFAIL"
    body = {**BODY, "addresses": {}, "undecided": [f"primary.{DOMAIN}"]}
    assert code(ask(f"primary.{DOMAIN}", known=Known.from_body(body))) == "SERVFAIL"
    before = Known.from_body({**BODY, "addresses": {f"primary.{DOMAIN}": ["10.0.0.9"]}})
    after = Known.from_body(body, before)
    assert data(ask(f"primary.{DOMAIN}", known=after)) == ["10.0.0.9"]


@pytest.mark.parametrize(("offered", "most"), [(0, PLAIN_UDP_BYTES), (65_535, MOST_UDP_BYTES)])
def test_long_answers_are_asked_for_again_over_tcp(offered: int, most: int) -> None:
    """As when a service has hundreds of instances."""
    ips = [f"10.0.{n // 250}.{n % 250}" for n in range(600)]
    known = Known.from_body({**BODY, "addresses": {f"web.{DOMAIN}": ips}})
    question = DNSRecord.question(f"web.{DOMAIN}")
    if offered:
        question.add_ar(EDNS0(udp_len=offered))
    whole = answer(question, known, 2)
    short = fitting(whole, question)
    assert (short.header.tc, str(short.q.qname)) == (1, f"web.{DOMAIN}.")
    assert most - 16 < len(short.pack()) <= most
    few = answer(question, KNOWN, 2)
    assert fitting(few, question) is few


def test_additional_records_are_left_out_before_the_answer_is():
    hosts = [f"db-{n}-node.{DOMAIN}" for n in range(6)]
    ports = {f"_db._tcp.{DOMAIN}": [{"port": 5432, "host": host} for host in hosts]}
    known = Known.from_body({**BODY, "addresses": {h: ["10.0.0.1"] for h in hosts}, "ports": ports})
    question = DNSRecord.question(f"_db._tcp.{DOMAIN}", "SRV")
    reply = DNSRecord.parse(fitting(answer(question, known, 2), question).pack())
    assert (reply.header.tc, len(reply.rr), reply.ar) == (0, 6, [])


def test_bad_requests_are_counted_in_one_line_a_minute():
    lines, now = [], 0.0
    bad = BadRequests(lines.append, lambda: now)
    for _ in range(100):
        bad.add("10.0.0.9", "\x1b[2J\n" + "a" * 5000)
    assert len(lines) == 1
    for _ in range(2):
        now += QUIET_SECONDS
        bad.flush()
    assert len(lines) == 2
    assert "99 requests, the last from 10.0.0.9" in lines[1]
    assert all(line.isprintable() and len(line) < 300 for line in lines)


def test_the_program_logs_one_line_for_many_bad_requests():
    log = []
    with serving(app_of(Source(), names=())) as url, server(url, log=log) as where:
        for _ in range(5):
            with socket.create_connection(where) as reset:
                reset.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, 0))
        with socket.socket(type=socket.SOCK_DGRAM) as udp:
            for packet in (b"", b"\x1b]0;x\x07", bytes(5) + b"\1" + bytes(6) + b"\xc0\x0c") * 20:
                udp.sendto(packet, where)
        for tcp in (False, True):
            reply = DNSRecord.question("example.org").send(*where, tcp=tcp, timeout=10)
            assert code(DNSRecord.parse(reply)) == "REFUSED"
    (line,) = log
    assert line.startswith("Could not answer a request from 127.0.0.1")


@contextmanager
def server(url: str, *options: str, log: list[str] | None = None) -> Iterator[tuple[str, int]]:
    """`holdfast dns` as an operator starts it."""
    port = free_port()
    command = [sys.executable, "-m", "holdfast_cli.main", f"--url={url}", "dns"]
    process = subprocess.Popen(
        [*command, f"--listen=127.0.0.1:{port}", *options], stderr=subprocess.PIPE, text=True
    )
    try:
        assert process.stderr is not None
        assert "Answering" in process.stderr.readline()
        yield "127.0.0.1", port
    finally:
        process.kill()
        rest = process.stderr.read()
        process.communicate()
        if log is not None:
            log += rest.splitlines()


def test_the_program_answers_over_udp_and_tcp_and_keeps_the_last_names() -> None:
    name = "etcd-0-member.teametcd-prod.autoip.dcos.thisdcos.directory"
    question = DNSRecord.question(name)
    with ExitStack() as stack:
        with serving(app_of(Source(), names=())) as url:
            nobody = f"http://127.0.0.1:{free_port()}"
            where = stack.enter_context(server(nobody, f"--standby={url}"))
        for tcp in (False, True):
            reply = DNSRecord.parse(question.send(*where, tcp=tcp, timeout=10))
            assert data(reply) == ["10.0.0.1"]


def documented(name: str) -> str:
    """A file in the documentation."""
    text = "".join(page.read_text() for page in DOCS.rglob("endpoints.md"))
    blocks = re.findall(r"^```\w*\n(.*?)^```$", text, re.DOTALL | re.MULTILINE)
    (block,) = (block for block in blocks if block.startswith(f"# {name}\n"))
    return str(block)


UNBOUND = """
server:
    interface: 127.0.0.1
    port: {port}
    username: ""
    chroot: ""
    pidfile: ""
    use-syslog: no
    directory: "."
    use-caps-for-id: yes
"""


@pytest.mark.parametrize(
    ("program", "options"),
    [
        (
            "dnsmasq",
            "--keep-in-foreground --conf-file=dnsmasq.conf --no-resolv --stop-dns-rebind --user="
            " --port={port} --listen-address=127.0.0.1 --bind-interfaces",
        ),
        ("unbound", "-d -c unbound.conf"),
    ],
)
def test_resolvers_forward_the_domain_as_documented(
    program: str, options: str, tmp_path: Path
) -> None:
    path = shutil.which(program, path=f"{os.environ['PATH']}:/usr/sbin")
    if path is None:
        pytest.skip(f"needs {program}")
    name = f"{program}.conf"
    question = DNSRecord.question("etcd-0-member.teametcd-prod.autoip.dcos.thisdcos.directory")
    missing = DNSRecord.question("etcd-9-member.teametcd-prod.autoip.dcos.thisdcos.directory")
    with serving(app_of(Source(), names=())) as url, server(url) as (host, ours):
        port = free_port()
        text = documented(name).replace("5353", str(ours))
        text += UNBOUND.format(port=port) if program == "unbound" else ""
        (tmp_path / name).write_text(text)
        command = [path, *options.format(port=port).split()]
        with (tmp_path / "log").open("wb") as log:
            process = subprocess.Popen(command, cwd=tmp_path, stdout=log, stderr=log)
        try:
            reply = resolved(question, host, port)
            assert data(reply) == ["10.0.0.1"], (tmp_path / "log").read_text()
            assert code(resolved(missing, host, port)) == "NXDOMAIN"
        finally:
            process.kill()
            process.wait()


def resolved(question: DNSRecord, host: str, port: int) -> DNSRecord:
    """The answer of a resolver that may be starting."""
    deadline = time.monotonic() + 20
    while True:
        try:
            return DNSRecord.parse(question.send(host, port, timeout=2))
        except OSError:
            assert time.monotonic() < deadline
            time.sleep(0.05)


def test_a_host_whose_name_is_too_long_for_dns_is_still_found() -> None:
    def reply_with(host):
        ports = {f"_web._tcp.{DOMAIN}": [{"port": 80, "host": host}]}
        known = Known.from_body({**BODY, "addresses": {host: ["10.0.0.9"]}, "ports": ports})
        question = DNSRecord.question(f"_web._tcp.{DOMAIN}", "SRV").pack()
        return DNSRecord.parse(respond(question, True, known, 2)), known

    reply, known = reply_with(f"{'a' * 70}.{DOMAIN}")
    assert data(ask(str(reply.a.rdata.target), known=known)) == ["10.0.0.9"]
    assert code(reply_with("a." * 130 + DOMAIN)[0]) == "SERVFAIL"
