"""Each obstacle to an adoption is told with its remedy."""

import re
from dataclasses import replace

import pytest

from holdfast.core.adoption.compare import compare
from holdfast.core.adoption.labels import Holding, calls_to_adopt
from holdfast.core.placement.owner import ReservationOwner
from holdfast.core.records.adoption import OldScheduler
from holdfast.core.records.reservations import Reservation
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import DataClass, SitePolicy
from tests.unit.core.adoption.made_up import DATA, reserved, service, survey

USUAL = survey()
COMMONS = {
    "scheduler": OldScheduler.DCOS_COMMONS,
    "instances": {f"db-{n}": each for n, each in enumerate(USUAL.old.instances.values())},
}


def test_instances_get_indexes_in_the_order_of_their_ids_and_keep_their_ports():
    found = compare(service(), USUAL, {}, Guardrails())
    assert not found.obstacles
    assert [(each.name, each.old.name) for each in found.matches] == [("db-0", "a"), ("db-1", "b")]
    assert [(port.name, port.number) for port in found.matches[0].ports] == [("sql", 5432)]


@pytest.mark.parametrize(
    ("found", "words"),
    [
        (replace(USUAL, old="Marathon does not answer"), "Marathon does not answer"),
        (survey(old={"instances": {}, "obstacles": ("no app",)}), "no app"),
        (survey(master_version=(1, 9, 1)), "master has Mesos 1.9.1.*Upgrade to 1.10.*copy"),
        (survey(agent={"version": (1, 9)}), "agent host-a has Mesos 1.9.*Upgrade to 1.10.*copy"),
        (survey(agents=USUAL.agents | {"agent-a": "down"}), "a is out of reach.*Bring its agent"),
        (
            survey({"stopped": True}, old={"count": 1}),
            "run 1 .* volumes for 2, of which 1 are stop",
        ),
        (survey(old={"count": 3}), "run 3 instances, and has volumes for 2"),
        (survey({"doomed": "is being replaced"}), "a is being replaced. Let Marathon complete"),
        (survey({"volumes": frozenset({"a#0", "x"})}), "does not show x of a.*view_roles"),
        (survey({"user": "root"}), "belong to root. Set `user`"),
        (survey({"mounts": {"/db": "data"}}), "finds data at /db. Add `mounts: {/db: data}`"),
        (survey({"outside": frozenset({"/srv"})}), "also writes to /srv. Add it to `host-volumes`"),
        (survey(agent={"resources": reserved("a", service="x")}), "the service x.*Use that one"),
        (survey(agent={"resources": reserved("a", ["data"] * 2)}), "at one path. Rename"),
        (survey(old=COMMONS, logs_in=True), "principal theirs.*old service's credentials"),
    ],
)
def test_an_obstacle_of_the_old_service(found, words):
    (obstacle,) = compare(service(), found, {}, Guardrails()).obstacles
    assert re.search(words, obstacle)


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        ({"count": 3}, "has a, b, but svc.yml has 3 of db.*set `count` to 2"),
        ({"role": "other"}, "cannot change.*Set `role: slave_public`"),
        ({"pre-reserved-role": "x"}, "Set `pre-reserved-role`"),
        ({"volume": DATA | {"path": "db"}}, "Give svc.yml the same paths"),
        ({"volume": DATA | {"size": 101}}, "ROOT with 100 MB.*at most that size"),
        ({"volume": DATA | {"type": "MOUNT"}}, "ROOT with 100 MB. Give it that type"),
        ({"volume": DATA | {"encryption": True}}, "Turn that off until"),
        ({"port": 5000}, "does not have the port 5000.*`port: 0`"),
    ],
)
def test_an_obstacle_of_the_definition(keys, words):
    obstacles = compare(service(**keys), USUAL, {}, Guardrails()).obstacles
    assert obstacles
    assert all(re.search(words, each) for each in obstacles), obstacles


def test_a_host_path_that_the_definition_has_is_no_obstacle():
    mounted = {"host-volumes": {"srv": {"host-path": "/srv/", "container-path": "srv"}}}
    assert not compare(
        service(**mounted), survey({"outside": frozenset({"/srv"})}), {}, Guardrails()
    ).obstacles


def test_another_image_is_a_difference_and_no_obstacle():
    found = compare(service(), survey({"image": "postgres"}), {}, Guardrails())
    assert (found.obstacles, found.differences) == (
        [],
        ["db has the image postgres, and gets none"],
    )


def test_no_call_changes_the_role_even_if_the_comparison_was_skipped():
    held = Reservation("id", "agent-a", "host-a", "10.0.0.1", None, None, {}, 0.5, 0, 0, (), ())
    there = Holding(held, reserved("a"), reserved("a"), (), ())
    with pytest.raises(ValueError, match="would delete data"):
        list(calls_to_adopt(there, ReservationOwner(service(role="other"), ""), "db-0"))


def test_it_is_told_that_a_suspended_app_starts():
    found = compare(service(), survey(old={"count": 0}), {}, Guardrails())
    assert not found.obstacles
    assert found.differences == [
        "the app is suspended, but each instance starts when it is adopted"
    ]


@pytest.mark.parametrize(
    ("rules", "words"),
    [
        ({"regions": ("eu",)}, "a on agent host-a: the agent is in region us.*guardrail regions"),
        ({"min_zones": 2}, "a on agent host-a: .* in 2 zones.*guardrail min-zones"),
        (None, "a on agent host-a: the scheduler knows no class personal"),
    ],
)
def test_the_policy_judges_each_agent_as_a_new_place(rules, words):
    policy = SitePolicy({"personal": DataClass("personal", **rules)} if rules else {})
    found = compare(
        service(), survey(agent={"region": "us"}), {}, Guardrails(policy, "db", "personal")
    )
    assert re.search(words, found.obstacles[0])


def test_instances_that_are_spread_as_the_policy_asks_can_be_adopted():
    policy = SitePolicy({"personal": DataClass("personal", min_copies=2)})
    assert not compare(service(), USUAL, {}, Guardrails(policy, "db", "personal")).obstacles
