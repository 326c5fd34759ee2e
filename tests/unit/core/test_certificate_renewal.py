"""Certificates that are about to end, and those of another authority, are made anew."""

from dataclasses import replace
from typing import Any

import pytest

from holdfast.core import effects as ef
from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.certificate_renewal import instances_with_outdated_certificates, renewal_reason
from holdfast.core.launch.secrets import VALIDITY_SECONDS
from holdfast.core.operator_commands import CommandVerb
from holdfast.core.records.encode import pod_from_json, pod_to_json
from holdfast.core.records.task_records import TaskCertificates
from holdfast.core.settings import CoreSettings
from holdfast.core.shortage import RotationStage, Shortage, Signer
from holdfast.core.tasks.echo import asks_for_echo
from holdfast.mesos.messages import TaskState
from holdfast.service.disruption_model import DisruptionCheck
from holdfast.service.model import EncryptionType, Goal, ServiceSpec, TransportEncryptionSpec
from tests.commands import status_of
from tests.made_up_master import answer
from tests.unit.core.test_plan_engine import build, plan, task, with_pod
from tests.unit.core.world import World

DAY = 86400.0
OURS = Signer("ours", 1e12)
TLS = (TransportEncryptionSpec("n", EncryptionType.TLS),)


def signed_by(signer: Signer) -> ev.ShortageChanged:
    return ev.ShortageChanged(Shortage(signer=signer))


def spec(**changes: Any) -> ServiceSpec:
    return with_pod(build(task("a", transport_encryption=TLS)), count=3, **changes)


class Renewing(World):
    """Three instances with certificates, and a scheduler that renews these 30 days ahead."""

    def __init__(self, before: float | None = 30 * DAY, **changes: Any) -> None:
        super().__init__(spec(**changes), agents=3)
        self.before = before
        self.again(OURS)
        self.until(self.well)
        self.forget()

    def again(self, signer: Signer) -> None:
        """The scheduler starts once more, with that authority."""
        self.core_settings = CoreSettings(renew_before=self.before)
        self.start(self.core.ledger.service, signed_by(signer))

    def well(self) -> bool:
        view = self.core.view(self.now)
        running = [t.running for pod in view.pods.values() for t in pod.tasks]
        return len(running) == 3 and all(running)

    def ends(self) -> list[float]:
        pods = self.core.view(self.now).pods.values()
        return [t.certificates.ends for pod in pods for t in pod.tasks if t.certificates]


def test_it_is_noted_what_a_task_was_given() -> None:
    world = Renewing()
    pod = world.core.view(world.now).pods["db-0"]
    (held,) = pod.tasks
    assert held.certificates == TaskCertificates(held.launched_at + VALIDITY_SECONDS, "ours")
    assert pod_from_json(pod_to_json(pod)) == pod
    world.again(Signer("ours", world.now + 40 * DAY))
    world.order(CommandVerb.POD_RESTART, "db-0")
    world.until(world.well)
    assert min(world.ends()) == pytest.approx(world.now + 40 * DAY, abs=3600), "no longer than ours"


def test_nothing_is_restarted_early_or_without_being_asked_to() -> None:
    for world in (Renewing(), Renewing(before=None)):
        world.now += 300 * DAY if world.before else 400 * DAY
        world.settle(30)
        assert world.launched == []
        assert world.killed == []


def test_a_renewal_waits_for_the_echo_and_no_longer(monkeypatch):
    world = Renewing()
    world.echoes_at_once = False
    world.start(world.core.ledger.service, signed_by(OURS))
    world.settle(20)
    monkeypatch.setattr(world, "_call_the_roll", list)  # it would answer at once
    (question,) = filter(asks_for_echo, world.step(after=336 * DAY))
    assert world.killed == []
    ((task_id, _),) = question.tasks
    world.step(answer(task_id), after=0.01)
    assert world.killed == ["db-0-a"]


def test_one_is_restarted_after_the_other_and_then_nobody() -> None:
    world = Renewing()
    world.now += 336 * DAY
    for _ in range(200):
        world.round()
        running = [t for a in world.agents.values() for t in a.tasks]
        assert len(running) >= 2, "max-unavailable is 1"
    assert sorted(world.names_launched()) == ["db-0-a", "db-1-a", "db-2-a"]
    assert all(ends > world.now + 360 * DAY for ends in world.ends())
    (first, *_) = [text for text in world.decisions if "restarted on its volumes" in text]
    assert first.startswith(
        "db-0 is being restarted on its volumes: the certificate of a expires on "
    )


def test_those_of_another_authority_are_renewed_too() -> None:
    world = Renewing()
    world.again(Signer("theirs", 1e12))
    assert instances_with_outdated_certificates(world.core.ledger, Signer("theirs", 1e12)) == [
        "db-0",
        "db-1",
        "db-2",
    ]
    world.settle(100)
    assert sorted(world.names_launched()) == ["db-0-a", "db-1-a", "db-2-a"]
    assert instances_with_outdated_certificates(world.core.ledger, Signer("theirs", 1e12)) == []


def test_one_that_was_made_by_a_clock_years_ahead_is_renewed_once_that_is_right() -> None:
    """It is not valid yet."""
    world = Renewing(before=DAY)
    world.now += 200 * DAY
    world.again(OURS)
    world.order(CommandVerb.POD_RESTART, "db-0")
    world.until(world.well)
    world.now -= 200 * DAY
    world.again(OURS)
    world.forget()
    world.settle(30)
    assert [name for name, _ in world.launched] == ["db-0-a"]


def test_an_authority_that_ends_itself_is_no_reason_for_restarts() -> None:
    world = Renewing(before=180 * DAY)
    short = Signer("ours", world.now + 20 * DAY)
    world.again(short)
    world.order(CommandVerb.POD_RESTART, "db-0")
    world.until(world.well)
    world.forget()
    world.settle(50)
    assert world.launched == []


def test_it_stops_nothing_that_a_paused_recovery_would_not_start() -> None:
    world = Renewing()
    assert world.order(CommandVerb.PLAN_INTERRUPT, "recovery") == 200
    world.now += 336 * DAY
    world.settle(30)
    assert world.killed == []
    assert world.order(CommandVerb.PLAN_CONTINUE, "recovery") == 200
    world.until(lambda: bool(world.launched))


def test_it_waits_while_another_is_down_or_a_change_is_under_way() -> None:
    world = Renewing()
    lost = next(a for a in world.agents.values() if any("db-2" in id_ for id_ in a.tasks))
    world.lose(lost.number)
    world.now += 336 * DAY
    world.settle(30)
    assert world.killed == []


def test_a_disruption_check_is_asked_first() -> None:
    world = Renewing(disruption_check=DisruptionCheck("http://somewhere/"))
    world.now += 336 * DAY
    world.settle(30)
    assert world.killed == []


def test_who_is_paused_is_left_alone() -> None:
    world = Renewing(max_unavailable=2)
    assert world.order(CommandVerb.POD_PAUSE, "db-1") == 200
    world.settle(20)
    world.forget()
    world.again(Signer("theirs", 1e12))
    world.settle(100)
    assert set(world.names_launched()) == {"db-0-a", "db-2-a"}


def test_what_is_dead_or_has_no_certificate_is_not_due() -> None:
    world = Renewing()
    pod = world.core.view(world.now).pods["db-0"]
    later = world.now + 360 * DAY
    assert renewal_reason(pod, OURS, 30 * DAY, later)
    bare = replace(pod, tasks=tuple(replace(t, certificates=None) for t in pod.tasks))
    assert renewal_reason(bare, OURS, 30 * DAY, later) == ""


# -- another authority ------------------------------------------------------------------------


def rotating(world: Renewing, **parts: Any) -> list[object]:
    effects = world.step(od.RotateCertificates("own", id="c", **parts))
    (reply,) = [e for e in effects if isinstance(e, ef.Reply)]
    world.answer = str(reply.body["message"])
    return [status_of(reply), *(e for e in effects if isinstance(e, ef.RotateAuthority))]


def test_each_step_waits_until_all_are_of_the_one_before() -> None:
    world = Renewing(before=None)
    world.again(Signer("1", 1e12, RotationStage.ALONE))
    assert rotating(world) == [409]
    assert "db-0, db-1, db-2 have certificates from before the last step" in world.answer
    assert rotating(world, force=True) == [200, ef.RotateAuthority("1")]
    for name in ("db-0", "db-1", "db-2"):
        assert rotating(world) == [409]
        assert world.order(CommandVerb.POD_RESTART, name) == 200
        world.until(world.well)
    assert rotating(world) == [200, ef.RotateAuthority("1")]
    assert "step 1 of 3" in world.answer
    world.step(signed_by(Signer("2", 1e12, RotationStage.COMING)))
    assert rotating(world) == [409]


def test_who_cannot_be_reached_counts() -> None:
    world = Renewing(before=None)
    world.again(Signer("1", 1e12, RotationStage.COMING))
    for name in ("db-0", "db-1"):
        world.order(CommandVerb.POD_RESTART, name)
        world.until(world.well)
    lost = next(a for a in world.agents.values() if any("db-2" in id_ for id_ in a.tasks))
    world.lose(lost.number)
    assert rotating(world) == [409]
    assert "db-2 has a certificate from before" in world.answer


def test_an_authority_of_the_operators_is_not_rotated() -> None:
    world = Renewing()
    assert rotating(world) == [409]
    assert "--tls-ca-certificate" in world.answer
    bare = World(build(task("a")))
    assert bare.order(CommandVerb.AUTHORITY_ROTATE, "own") == 409


def test_nothing_is_renewed_before_mesos_has_reported_all_instances():
    world = Renewing()
    world.now += 336 * DAY
    for agent in world.agents.values():
        agent.reachable = False  # any of them may have failed while no scheduler ran
    world.again(OURS)
    world.step(after=10.0)
    assert world.killed == []
    assert not any("is being restarted" in text for text in world.decisions)


@pytest.mark.parametrize("hangs", [False, True])
def test_a_renewal_waits_for_a_one_off_task_until_half_of_its_time_is_over(hangs) -> None:
    tasks = task("a", transport_encryption=TLS), task("repair", Goal.FINISH)
    service = build(*tasks, deploy=(("a",),), plans=(plan("repair", "repair"),))
    world = World(service)
    world.core_settings = CoreSettings(renew_before=30 * DAY)
    world.start(service, signed_by(OURS))
    world.settle().order(CommandVerb.PLAN_START, "repair")
    world.until(lambda: "db-0-repair" in world.running())
    world.settle().now += 336 * DAY
    assert world.settle(30).killed == []
    if hangs:
        world.now += 15 * DAY
    else:
        world.end("db-0-repair", TaskState.FINISHED)
    assert "db-0-a" in world.settle(30).killed
