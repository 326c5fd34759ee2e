"""A pin stays with its definition: in launches, starts of schedulers, updates and a rebuild."""

import json
from dataclasses import replace

import pytest

from holdfast import __version__
from holdfast.core import events as ev
from holdfast.core.conditions.summary import of_service
from holdfast.core.records.pin_label import PIN_LABEL, pin_label
from holdfast.core.records.plan import PlanStatus
from holdfast.core.records.policy import PolicyInForce
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.starting import announced, hear
from holdfast.service.changes import executor_changed, pod_changed
from holdfast.service.encode import from_json, to_json
from holdfast.service.image_pins import CheckedImages, kept_pins, with_pins
from holdfast.service.model import ImagePin
from holdfast.service.one_off import work_changes
from holdfast.service.policy.images import ImageRules, Scanner, SigningKey
from holdfast.service.policy.model import SitePolicy
from tests.unit.core.placement.test_features import ABLE
from tests.unit.core.updates.test_update import OURS, THEIRS, Service, version
from tests.unit.core.world import ENDS
from tests.unit.rebuild.watched import SVC_YML, Watched, read, rebuilt

A, B = (ImagePin(f"sha256:{digit * 64}") for digit in "ab")
APP = "registry.invalid:5000/team/app"


def with_image(number=1, tag="1", pin=None):
    spec = version(number)
    return replace(spec, pods=(replace(spec.pods[0], image=f"{APP}:{tag}", pin=pin),))


def start(spec, pin=None, refused="", scheduler=OURS):
    type_ = spec.pods[0].type
    images = CheckedImages({type_: pin} if pin else {}, {type_: refused} if refused else {})
    return SchedulerStart(scheduler, spec, images=images)


@pytest.mark.parametrize(
    ("image", "pulled"),
    [
        ("app", f"app@{A.digest}"),
        (APP, f"{APP}@{A.digest}"),
        (f"{APP}:1.4", f"{APP}@{A.digest}"),
        (f"{APP}:1.4@{B.digest}", f"{APP}@{A.digest}"),
        (f"{APP}:1.4@{A.digest}", f"{APP}:1.4@{A.digest}"),
    ],
)
def test_agents_pull_the_digest(image, pulled):
    assert A.reference(image) == pulled


def test_only_another_digest_restarts_tasks():
    pod = with_image(pin=A).pods[0]
    checked = replace(pod, pin=replace(A, signed_by="key", scanned_by="scanner"))
    for same in (checked, with_image(tag="1.0", pin=A).pods[0]):
        assert not pod_changed(pod, same)
        assert not work_changes(pod, same, "node")
    other = replace(pod, pin=B)
    assert pod_changed(pod, other)
    assert work_changes(pod, other, "node") == ("image",)
    assert not executor_changed(pod, other)


def test_only_a_pin_needs_the_feature():
    assert "requires" not in to_json(with_image())
    record = to_json(with_image(pin=A))
    assert record["requires"] == ["pinned-images"]
    assert from_json(record) == with_image(pin=A)


def test_a_pin_is_kept_by_its_tag_or_by_its_digest():
    earlier = [with_image(pin=B), with_image(pin=A)]
    (pod,) = with_image().pods
    assert kept_pins(with_image(), earlier) == {pod.type: B}
    by_digest = replace(with_image(), pods=(replace(pod, image=f"{APP}@{A.digest}"),))
    assert kept_pins(by_digest, earlier) == {pod.type: A}
    assert kept_pins(with_image(tag="2"), earlier) == {}


def test_a_restart_of_the_scheduler_keeps_the_pin_and_warns_of_nothing():
    service = Service().lead(start(with_image(), A))
    service.lead(start(with_image()))
    assert (service.runs, service.warnings) == (with_image(pin=A), "")


@pytest.mark.parametrize("pin", [A, None])
def test_a_start_that_changes_something_else_keeps_the_image_as_it_runs(pin):
    service = Service().lead(start(with_image(), pin))
    service.lead(start(with_image(2), B))
    assert service.runs == with_image(2, pin=pin)
    service.lead(start(with_image(3), refused="the registry is away"))
    assert service.runs == with_image(3, pin=pin)


def test_a_start_with_a_refused_image_leads_and_changes_nothing():
    service = Service().lead(start(with_image(), A))
    service.lead(start(with_image(tag="2"), refused="it has no signature"))
    assert service.runs == with_image(pin=A)
    assert "image: it has no signature" in service.warnings


def test_a_standby_tells_the_leader_its_pins():
    service = Service().lead(start(with_image(), A, scheduler=THEIRS)).lead(start(with_image()))
    told = json.loads(json.dumps(announced(start(with_image(tag="2"), B, scheduler=THEIRS))))
    events = []
    hear(events.append, service.now + 1, {"version": __version__, "start": told})
    assert [type(event) for event in events] == [ev.SchedulerStarted]
    service.step(*events)
    assert service.runs == with_image(tag="2", pin=B)


def test_a_newer_digest_is_an_update_that_no_restart_undoes():
    service = Service().lead(start(with_image(), A))
    status, message = service.order(with_image(pin=B))
    assert (status, message.endswith(".image digest")) == (200, True)
    service.lead(start(with_image()))
    assert service.runs == with_image(pin=B)


def test_a_file_that_was_ordered_before_is_no_new_order():
    service = Service().lead(start(with_image(), A))
    service.order(with_image(2, pin=A))
    service.order(with_image(3, pin=A))
    service.lead(start(with_image(2)))
    assert service.runs == with_image(3, pin=A)


KEY, SCANNER = SigningKey("cosign.pub", b"key"), Scanner("scan", 60)
STRICT = SitePolicy(images=ImageRules(True, (KEY,), SCANNER))
PROVEN = replace(B, signed_by=KEY.fingerprint, scanned_by=SCANNER.id)


def under(policy):
    """Return a service that ran by its tag before it got the policy."""
    service = Service().lead(start(with_image()))
    service.step(ev.PolicyRead(PolicyInForce(policy)))
    return service


def broken(service):
    found = of_service(service.single.view(service.now))
    return sorted(each.subject.name for each in found if each.code == "guardrail-broken")


def test_a_stricter_policy_shows_as_conditions_and_allows_other_updates():
    service = under(STRICT)
    assert service.order(with_image(2))[0] == 200
    assert broken(service) == ["image-pinned", "image-scanned", "image-signed"]
    assert service.order(with_image(2, pin=PROVEN))[0] == 200
    assert broken(service) == []


@pytest.mark.parametrize(
    ("pin", "lacking"),
    [
        (None, "image-pinned, image-signed, image-scanned"),
        (replace(PROVEN, signed_by="another key"), "image-signed"),
        (replace(PROVEN, scanned_by="another scanner"), "image-scanned"),
    ],
)
def test_the_core_refuses_a_new_image_without_evidence(pin, lacking):
    service = under(STRICT)
    status, message = service.order(with_image(tag="2", pin=pin))
    assert (status, f"policy in force ({lacking})" in message) == (409, True)
    service.step(ev.SchedulerStarted(replace(start(with_image(tag="2"), pin), since=service.now)))
    assert service.runs == with_image()
    assert lacking in service.single.ledger.scheduler_starts[OURS].refused[0]


def test_no_new_image_is_accepted_while_the_policy_is_lost():
    service = under(SitePolicy(lost=True))
    assert service.order(with_image(tag="2", pin=B))[0] == 409
    assert service.runs == with_image()


def deployed(spec):
    world = Watched(spec, 2)
    world.behaviour["format"] = ENDS
    world.settle(rounds=3)
    for agent in world.agents.values():
        world.step(ev.AgentInspected(f"agent-{agent.number}", ABLE))
    world.until(lambda: world.status() is PlanStatus.COMPLETE)
    world.settle()
    return world


def running(world):
    return [task.info for agent in world.agents.values() for task in agent.tasks.values()]


def test_a_rebuild_finds_the_pin_and_restarts_nothing(tmp_path):
    spec = read(tmp_path, SVC_YML.replace("    count: 2", f"    count: 2\n    image: {APP}:1"))
    pinned = with_pins(spec, {"db": replace(A, signed_by="key")})
    world = deployed(pinned)
    rebuilt(world, spec)
    world.settle(after=60)
    assert (world.launched, world.killed, world.status()) == ([], [], PlanStatus.COMPLETE)
    assert world.core.ledger.service == pinned


def test_svc_yml_cannot_set_the_label_with_the_evidence(tmp_path):
    spec = read(tmp_path, SVC_YML.replace("    count: 2", f"    count: 2\n    image: {APP}:1"))
    (pod,) = spec.pods
    labels = {PIN_LABEL: pin_label(replace(pod, pin=A))}
    tasks = tuple(replace(task, labels=labels) for task in pod.tasks)
    spec = replace(spec, pods=(replace(pod, tasks=tasks),))
    world = deployed(spec)
    assert running(world)
    assert PIN_LABEL not in json.dumps([info["labels"] for info in running(world)])
