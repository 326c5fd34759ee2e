"""Asking instances whether they lead, by URL and by command."""

import ssl
import threading
import time
from collections.abc import Iterator, Mapping
from dataclasses import replace
from datetime import UTC, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import pytest
from cryptography.hazmat.primitives import serialization

from holdfast.core.events import RoleAnswered
from holdfast.core.records.changes import InstanceChanges
from holdfast.core.roles.leaders import EndpointLeaders
from holdfast.core.view import View
from holdfast.discovery import leader_watch
from holdfast.discovery.basis import basis_of
from holdfast.discovery.leader_watch import LeaderWatch, Undecided
from holdfast.discovery.names import names_of
from holdfast.secrets import authority
from holdfast.service.extra_model import EndpointSpec, RoleCheck
from holdfast_executor.contract.confidential import Certificate
from tests.cluster.running_service import wait_until
from tests.unit.api.pictures import SERVICE, Source, pod, task, well
from tests.unit.api.serving import client_of
from tests.unit.service.admission.allowing import allowing
from tests.web_server import answering

NAME = SERVICE.name


def view(check: RoleCheck) -> View:
    """Two members run on this machine, and the third waits for an offer."""
    endpoint = EndpointSpec("primary", pod="etcd", port="peer", role=check)
    here = [replace(pod(n, task(id=f"task-{n}")), reservation=_here(pod(n))) for n in (0, 1)]
    service = replace(SERVICE, endpoints=(endpoint,))
    return replace(
        well(),
        service=service,
        pods={each.name: each for each in here},
        admission_policy=allowing(check.command),
    )


def _here(of: Any) -> Any:
    return replace(of.reservation, ip="127.0.0.1")


def until_known(watch: LeaderWatch) -> str | None:
    """The leader, once all were asked."""
    deadline = time.monotonic() + 20
    while True:
        watch.look()
        try:
            return watch.leader(NAME, "primary")
        except Undecided:
            assert time.monotonic() < deadline
            time.sleep(0.02)


def until(watch: LeaderWatch, leader: str | None) -> None:
    deadline = time.monotonic() + 20
    while until_known(watch) != leader:
        assert time.monotonic() < deadline, watch.leader(NAME, "primary")
        time.sleep(0.02)


@pytest.fixture
def watches() -> Iterator[list[LeaderWatch]]:
    started: list[LeaderWatch] = []
    yield started
    for watch in started:
        watch.stop()


def watching(watches: list[LeaderWatch], views: Mapping[str, View]) -> LeaderWatch:
    """The answers are decided on at once, as the engine would do."""
    nothing = {
        "uninstalling": None,
        "deployed_config_id": None,
        "switchovers": (),
        "changes": InstanceChanges(),
    }
    ledger = SimpleNamespace(service=views[NAME].service, pods=views[NAME].pods, **nothing)
    leaders, lock = EndpointLeaders(ledger, {}), threading.Lock()
    list(leaders.step(time.monotonic()))

    def post(event: RoleAnswered) -> None:
        with lock:
            leaders.on_answer(event.endpoint, event.answer, time.monotonic())
            list(leaders.step(time.monotonic()))

    watches.append(LeaderWatch(lambda: {NAME: replace(views[NAME], endpoint_roles=leaders.status)}))
    watches[-1].answers_to(post)
    return watches[-1]


def test_a_url_is_asked_of_each_instance(watches: list[LeaderWatch]) -> None:
    with answering() as server:
        server.status = 503
        server.pages = {"/primary/etcd-1/2380": b""}
        url = server.url.replace("127.0.0.1", "$POD_IP")
        check = RoleCheck(f"{url}/primary/${{POD_INSTANCE}}/$POD_PORT_PEER")
        watch = watching(watches, {NAME: view(check)})
        with pytest.raises(Undecided):
            watch.leader(NAME, "primary")
        assert until_known(watch) == "etcd-1"
        server.pages = {"/primary/etcd-0/2380": b""}
        until(watch, "etcd-0")


def test_only_if_lists_all_that_pass_and_is_undecided_at_first(watches):
    def listed():
        watch.look()
        ports = names_of([shown], basis_of([shown], watch)).ports
        found = [each for name, each in ports.items() if name.startswith("_readers.")]
        return [each.host[:6] for each in found[0]] if found else None

    with answering() as server:
        server.status = 503
        spec = EndpointSpec("readers", "etcd", port="peer", only_if=f"{server.url}/$POD_INSTANCE")
        shown = replace(view(RoleCheck()), service=replace(SERVICE, endpoints=(spec,)))
        watch = watching(watches, {NAME: shown})
        assert len(names_of([shown], basis_of([shown], watch)).undecided) == 2
        for passing in (["etcd-0", "etcd-1"], ["etcd-1"], []):
            server.pages = {f"/{name}": b"" for name in passing}
            wait_until("they are listed", lambda wanted=passing: listed() == wanted, 20, 0.02)


def test_a_command_tells_by_its_exit_code(watches: list[LeaderWatch], tmp_path: Path) -> None:
    leader = tmp_path / "leader"
    leader.write_text("etcd-0")
    command = f'leader=$(cat {leader}) || exit 2; test "$leader" = "$POD_INSTANCE"'
    watch = watching(watches, {NAME: view(RoleCheck(command=command))})
    assert until_known(watch) == "etcd-0"
    leader.rename(tmp_path / "away")
    for _ in range(3):
        watch.look()
    assert watch.leader(NAME, "primary") == "etcd-0", "no answer is not a no"
    leader.write_text("etcd-1")
    until(watch, "etcd-1")


def test_claims_may_overlap_in_a_change_of_leader(watches, tmp_path):
    (tmp_path / "etcd-0").touch()
    watch = watching(watches, {NAME: view(RoleCheck(command=f"test -e {tmp_path}/$POD_INSTANCE"))})
    assert until_known(watch) == "etcd-0"
    (tmp_path / "etcd-1").touch()
    deadline = time.monotonic() + 20
    while not watch._views()[NAME].endpoint_roles["primary"].withheld:
        assert time.monotonic() < deadline
        watch.look()
        time.sleep(0.02)
    (tmp_path / "etcd-0").unlink()
    until(watch, "etcd-1")


def test_an_instance_is_asked_again_after_its_answer_was_lost(watches):
    watch, lost = watching(watches, {NAME: view(RoleCheck(command="false"))}), set()
    post = watch._post

    def lose_the_first(event):
        if event.answer.instance not in lost:
            lost.add(event.answer.instance)
            raise RuntimeError
        post(event)

    watch.answers_to(lose_the_first)
    assert (until_known(watch), lost) == (None, {"etcd-0", "etcd-1"})


def test_a_command_that_waits_is_not_run(watches: list[LeaderWatch], tmp_path: Path) -> None:
    waiting = replace(view(RoleCheck(command=f"touch {tmp_path}/ran")), admission_policy=allowing())
    watch = watching(watches, {NAME: waiting})
    watch.look()
    api = client_of(Source(waiting), leaders=watch)
    answer = api.get("/v1/endpoints/primary")
    assert answer.status_code == 503
    assert "waits for permission" in answer.text
    others = api.get("/v1/endpoints?format=haproxy")
    assert others.status_code == 200
    assert "primary" not in others.text
    assert not (tmp_path / "ran").exists()


def test_a_hanging_instance_does_not_keep_others_waiting(
    watches: list[LeaderWatch], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(leader_watch, "ANSWER_SECONDS", 0.5)
    command = 'test "$POD_INSTANCE" = etcd-1 || sleep 1000'
    watch = watching(watches, {NAME: view(RoleCheck(command=command))})
    assert until_known(watch) == "etcd-1"


@pytest.mark.slow
def test_instances_with_certificates_of_the_scheduler_are_trusted(
    watches: list[LeaderWatch], tmp_path: Path
) -> None:
    own = authority.create("db", datetime.now(UTC))
    with _with_certificate(own, tmp_path) as server:
        url = f"{server.url}/".replace("127.0.0.1", "$POD_IP")
        watch = watching(watches, {NAME: view(RoleCheck(url))})
        assert until_known(watch) is None, "nobody vouches for it"
        watch.start(lambda: b"".join(map(authority.to_pem, own.roots)).decode())
        deadline = time.monotonic() + 20
        while not server.asked:
            assert time.monotonic() < deadline
            threading.Event().wait(0.02)


def test_the_authorities_of_the_machine_are_trusted_and_read_once(watches, tmp_path, monkeypatch):
    own, bundle = authority.create("db", datetime.now(UTC)), tmp_path / "bundle.pem"
    bundle.write_bytes(b"".join(map(authority.to_pem, own.roots)))
    monkeypatch.setenv("REQUESTS_CA_BUNDLE", str(bundle))
    watch = watching(watches, {NAME: view(RoleCheck())})
    for _server in range(2):
        with _with_certificate(own, tmp_path) as server:
            asked = SimpleNamespace(check=RoleCheck(server.url), variables={})
            assert watch.answer(asked) is not None
        bundle.write_text("no certificate")


def _with_certificate(own: authority.Authority, folder: Path) -> Any:
    wanted = Certificate("node", "PEM", "db-0", ("127.0.0.1",), time.time() + 10**6)
    issued = own.issue(wanted)
    file = folder / "server.pem"
    file.write_bytes(
        authority.to_pem(issued.certificate)
        + issued.key.private_bytes(
            serialization.Encoding.PEM,
            serialization.PrivateFormat.PKCS8,
            serialization.NoEncryption(),
        )
    )
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(file)
    return answering(context)
