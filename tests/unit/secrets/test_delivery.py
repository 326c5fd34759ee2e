"""Values put into launches on their way out, and the engine that sends them."""

import datetime
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, cast

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core.framework.scheduler import FrameworkScheduler
from holdfast.core.launch.secrets import SecretNeeds
from holdfast.core.shortage import PodSecrets, Shortage
from holdfast.engine.loop import Engine
from holdfast.mesos.channel import CallOutcome, CallResult
from holdfast.mesos.operations import as_labels
from holdfast.secrets import authority
from holdfast.secrets.delivery import NO_AUTHORITY, REPOSITORY, Delivery, RepositoryAccess
from holdfast.secrets.store import SecretStore, Unavailable
from holdfast.service.model import SecretSpec
from holdfast.state.memory import MemoryStore
from holdfast_executor.contract.confidential import Certificate, Secret
from holdfast_executor.contract.launch import TaskLaunch
from tests.made_up_master import MadeUpMaster
from tests.unit.containing import containing

NOW = datetime.datetime(2030, 1, 1, tzinfo=datetime.UTC)
BOTH = TaskLaunch(
    "run",
    {},
    secrets=(Secret("a", "A", "etc/a"),),
    certificates=(Certificate("n", "TLS", "cn", ("x",), NOW.timestamp() + 1000),),
)


def launch(task: TaskLaunch, service: str = "db") -> tuple[dict[str, Any], ...]:
    info = {"name": "t", "data": task.encode(), "labels": as_labels({"service": service})}
    return (
        {"type": "RESERVE", "reserve": {}},
        {"type": "LAUNCH", "launch": {"task_infos": [info]}},
    )


def sent(operations: Sequence[Mapping[str, Any]]) -> TaskLaunch:
    return TaskLaunch.decode(operations[-1]["launch"]["task_infos"][0]["data"])


def test_values_and_certificates_are_filled_in(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(b"value\n")
    delivery = Delivery(SecretStore(tmp_path, {}), authority.create("demo", NOW), lambda: NOW)
    before = launch(BOTH)
    after = delivery.filled(before)
    filled = sent(after)
    assert filled.certificates == ()
    assert [(s.variable, s.file) for s in filled.secrets] == [
        *(("", "etc/a"), ("A", "")),
        *(("", "n.crt"), ("", "n.key"), ("", "n.ca")),
    ]
    assert [s.content for s in filled.secrets[:2]] == [b"value\n", b"value"]
    assert sent(before) == BOTH, "what the core keeps is as it was"
    assert after[0] is before[0]
    plain = launch(TaskLaunch("run", {}))
    assert delivery.filled(plain) == plain


def test_tasks_that_share_the_files_of_a_certificate_share_its_key() -> None:
    """Otherwise a server can read the certificate of one task, and the key of the next."""
    delivery = Delivery(None, authority.create("demo", NOW), lambda: NOW)
    (shared,) = BOTH.certificates
    wanted = (shared, shared._replace(common_name="second"), shared._replace(name="other"))
    infos = [{"data": TaskLaunch("run", {}, certificates=(each,)).encode()} for each in wanted]
    operation = {"type": "LAUNCH", "launch": {"task_infos": infos}}
    keys = [
        secret.content
        for instance in delivery.filled([operation, operation])
        for info in instance["launch"]["task_infos"]
        for secret in TaskLaunch.decode(info["data"]).secrets
        if secret.file.endswith(".key")
    ]
    assert [keys.index(key) for key in keys] == [0, 0, 2, 3, 3, 5]


def test_what_cannot_be_filled_in(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(b"hid\0den")
    store = SecretStore(tmp_path, {})
    with pytest.raises(Unavailable) as caught:
        Delivery(store, None).filled(launch(BOTH))
    assert str(caught.value) == (containing("instead of the variable A"))
    with pytest.raises(Unavailable, match="for a certificate: the scheduler has no"):
        Delivery(store, None).filled(launch(BOTH._replace(secrets=())))
    with pytest.raises(Unavailable, match="references to secrets"):
        Delivery(None, None).filled(launch(BOTH))
    nameless = BOTH.certificates[0]._replace(common_name="")
    wrong = BOTH._replace(secrets=(), certificates=(nameless,))
    with pytest.raises(Unavailable, match="for certificate n: "):
        Delivery(store, authority.create("demo", NOW), lambda: NOW).filled(launch(wrong))


def test_only_a_backup_gets_the_credentials_of_its_repository() -> None:
    delivery = Delivery(None, None, repositories={"archive": RepositoryAccess(b"credentials")})
    backup = BOTH._replace(secrets=(), certificates=(), repository="archive")
    (secret,) = sent(delivery.filled(launch(backup))).secrets
    assert (secret.variable, secret.content) == (REPOSITORY, b"credentials")
    with pytest.raises(Unavailable, match="no repository 'other'"):
        delivery.filled(launch(backup._replace(repository="other")))
    assert sent(delivery.filled(launch(backup._replace(repository="")))).secrets == ()


def test_of_many_services_only_those_that_are_named_use_a_repository() -> None:
    access = RepositoryAccess(b"credentials", {"redis"})
    delivery = Delivery(None, None, repositories={"archive": access})
    backup = BOTH._replace(secrets=(), certificates=(), repository="archive")
    for service, may in (("redis", True), ("etcd", False)):
        operations = launch(backup, service)
        if may:
            assert sent(delivery.filled(operations)).secrets
        else:
            with pytest.raises(Unavailable, match="not for etcd"):
                delivery.filled(operations)


def test_what_is_short(tmp_path: Path) -> None:
    one, both = (PodSecrets(tuple(SecretSpec(n, n) for n in names), False) for names in ("a", "ab"))
    needs = SecretNeeds(frozenset({one, both}), True)
    (tmp_path / "a").touch()
    found = Delivery(SecretStore(tmp_path, {}), None).shortage(needs, 0.0)
    assert set(found.secrets) == {both}
    assert found.certificates == NO_AUTHORITY
    signer = authority.create("demo", NOW)
    assert Delivery(None, signer, lambda: NOW).shortage(needs, 0.0) == Shortage(
        signer=signer.signer
    )
    later = NOW + authority.LIFETIME
    assert (
        "expired on 2039-"
        in Delivery(None, signer, lambda: later).shortage(needs, 0.0).certificates
    )


def test_not_valid_yet() -> None:
    early = Delivery(None, authority.create("demo", NOW), lambda: NOW - authority.LIFETIME)
    found = early.shortage(SecretNeeds(certificates=True), 0.0).certificates
    assert "is not valid before 2029-12-31 00:00 UTC" in found


VARIABLE = SecretSpec("v", "a", env_key="A")
FILE = SecretSpec("f", "a", file="a")


@pytest.mark.parametrize(
    ("value", "wanted", "image", "fault"),
    [
        (b"a\0b", VARIABLE, False, "zero byte"),
        (b"a\0b", FILE, False, ""),
        (b"x" * 131_069 + b"\n", VARIABLE, False, ""),
        (
            b"x" * 131_070,
            VARIABLE,
            False,
            "variable on Linux",
        ),
        (b"x" * 200_000, FILE, False, ""),
        (b"gr\xfcn", VARIABLE, False, ""),
        (b"gr\xfcn", VARIABLE, True, "is not UTF-8"),
        (b"gr\xfcn", FILE, True, ""),
    ],
)
def test_a_value_is_looked_at_as_it_is_used(
    tmp_path: Path, value: bytes, wanted: SecretSpec, image: bool, fault: str
) -> None:
    """What is said to be there is what a launch can be sent with, and mended is mended."""
    (tmp_path / "a").write_bytes(value)
    delivery = Delivery(SecretStore(tmp_path, {}), None)
    pod = PodSecrets((wanted,), image)
    needs = SecretNeeds(frozenset({pod}))
    task = TaskLaunch("run", {}, secrets=pod.for_executor(), container={} if image else None)
    found = delivery.shortage(needs, 0.0).secrets.get(pod, "")
    assert fault in found
    assert bool(found) == bool(fault)
    if fault:
        with pytest.raises(Unavailable) as caught:
            delivery.filled(launch(task))
        assert str(caught.value) == found
        (tmp_path / "a").write_bytes(b"good")
        assert not delivery.shortage(needs, 0.0).secrets
    delivery.filled(launch(task))


def test_the_variables_of_a_pod_together(tmp_path: Path) -> None:
    (tmp_path / "a").write_bytes(b"x" * 130_000)
    pod = PodSecrets(tuple(replace(VARIABLE, env_key=f"A{n}") for n in range(8)), False)
    found = Delivery(SecretStore(tmp_path, {}), None).shortage(SecretNeeds(frozenset({pod})), 0.0)
    assert "the variables of one pod have 1040016 bytes" in found.secrets[pod]


def test_what_has_not_changed_is_not_read_again(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    (tmp_path / "a").write_bytes(b"a\0b")
    store = SecretStore(tmp_path, {})
    delivery, needs = (
        Delivery(store, None),
        SecretNeeds(frozenset({PodSecrets((VARIABLE,), False)})),
    )
    before = delivery.shortage(needs, 0.0)
    assert before.secrets
    with monkeypatch.context() as patch:
        patch.setattr(SecretStore, "read", None)
        assert delivery.shortage(needs, 0.0) == before
    (tmp_path / "new").write_bytes(b"a b")
    (tmp_path / "new").rename(tmp_path / "a")
    assert not delivery.shortage(needs, 0.0).secrets


class SameLaunch:
    """A core that launches the same again and again, and notes what it hears."""

    unfinished = False

    def __init__(self) -> None:
        self.heard: list[ev.Event] = []
        self.call = ef.Accept(("o1",), launch(BOTH._replace(certificates=())), 1.0)

    def step(self, events: Sequence[ev.Event], now: float) -> list[ef.Effect]:
        self.heard += events
        return [self.call]

    def journalled(self) -> Sequence[ef.Journalled]:
        return ()

    def view(self, now: float) -> Any:
        return type("View", (), {"definitions_token": 1, "services": {}, "hosted": {}})()


class Link(MadeUpMaster):
    def __init__(self) -> None:
        self.messages: list[Mapping[str, Any]] = []

    def call(self, message: Mapping[str, Any]) -> CallResult:
        self.messages.append(message)
        return CallResult(CallOutcome.SENT)

    def update_framework(self) -> CallResult:
        raise AssertionError("there is one service only")


def test_the_engine_sends_what_is_filled_in_and_keeps_what_is_not(tmp_path: Path) -> None:
    core, link = SameLaunch(), Link()
    engine = Engine(
        cast(FrameworkScheduler, core),
        MemoryStore(),
        link,
        lambda: "id",
        lambda ask: None,
        clock=lambda: 1.0,
        delivery=Delivery(SecretStore(tmp_path, {}), None),
    )
    engine.cycle([])
    assert link.messages == [], "without its secret nothing is launched"
    (tmp_path / "a").write_bytes(b"value")
    engine.cycle([])
    (failed,) = core.heard
    assert isinstance(failed, ev.CallFailed)
    assert (failed.call, failed.sent) == (core.call, False)
    assert "for secret a: neither" in failed.reason
    (message,) = link.messages
    assert sent(message["accept"]["operations"]).secrets[0].content == b"value"
