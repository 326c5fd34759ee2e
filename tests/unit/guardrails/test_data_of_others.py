"""Data keeps its class in backups and clones, and pools are held to the rules on copies."""

from dataclasses import replace

import pytest
from immutables import Map

from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.agent.backup.rules.work import Mode
from holdfast.agent.ceph.rules.state import PoolState
from holdfast.core.backups.choice import choose_for_new_service, source_service_of
from holdfast.core.backups.guardrails import forbidden_copy, require_data_class
from holdfast.core.errors import CannotRestore
from holdfast.core.framework.guardrails import why_policy_forbids
from holdfast.core.records.load import open_ledger
from holdfast.core.records.replicated import ObservedStorage, Replicas
from holdfast.core.replicated.guardrails import pool_breaches
from holdfast.service.admission.policy import Policy
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import NO_POLICY
from tests.unit.core.backups.saved import listed, saved
from tests.unit.core.repository.fakes import Instance
from tests.unit.guardrails.made_up import REPLICATED, policy, service
from tests.unit.made_up_backups import backup_of

EU = {"regions": ["eu"], "storage-classes": ["fast"]}


@pytest.mark.parametrize(
    ("rules", "tags", "running", "refused"),
    [
        (policy(EU), (), "", False),
        (policy(EU), ("class=public",), "", False),
        (policy(EU), ("class=personal",), "", True),
        (policy(EU), ("class=renamed",), "", True),
        (policy(EU), ("class=public",), "personal", True),
        (policy(EU, **{"default-class": "personal"}), (), "", True),
        (policy(EU | {"services": ["shop"]}), ("class=public",), "", True),
        (policy(EU, classes={"public": {"services": ["shop"]}}), ("class=personal",), "", False),
    ],
)
def test_a_public_service_gets_no_backup_of_a_stricter_class(rules, tags, running, refused):
    arguments = Guardrails(rules, "copy", "public"), "shop", [backup_of("a", tags=tags)]
    if refused:
        with pytest.raises(CannotRestore, match="guardrail data-class"):
            require_data_class(*arguments, {"shop": running})
    else:
        assert require_data_class(*arguments, {"shop": running}) is None


@pytest.mark.parametrize("maker", ["team/db", "/team/db", "team/db/", "team__db", "/team__db"])
@pytest.mark.parametrize("is_listed", [True, False])
def test_a_backup_keeps_its_class_however_its_service_is_spelled(maker, is_listed):
    rules = policy(EU | {"services": ["team/db"] if is_listed else []})
    running = {} if is_listed else {"team/db": "personal"}
    copy = service({"count": 1}, backup={"new-identity": "rename"}, data_class="public")
    with pytest.raises(CannotRestore, match="has the class personal"):
        choose_for_new_service(copy, f"{maker}/01", "", listed(saved("01")), 3.0, rules, running)


@pytest.mark.parametrize("maker", ["/", "..", "team//db", "team/db\0", "team/db "])
def test_no_backup_is_looked_for_under_a_malformed_name(maker):
    with pytest.raises(CannotRestore, match="is not the name of a service"):
        source_service_of(service(), f"{maker}/01")


def test_a_later_default_class_leaves_a_service_its_own_backups_without_a_class():
    rules = policy(EU, **{"default-class": "personal"})
    own = service({"count": 1}, backup={"new-identity": "rename"}, data_class="public")
    assert choose_for_new_service(own, "01", "", listed(saved("01")), 3.0, rules).sources
    rails = Guardrails(rules, "/shop", "public")
    assert require_data_class(rails, "shop", [backup_of("a")], {}) is None
    with pytest.raises(CannotRestore, match="has the class personal"):
        require_data_class(rails, "shop", [backup_of("a", tags=("class=personal",))], {})


def test_a_scheduler_without_a_policy_restores_no_backup_that_has_a_class():
    backups = [backup_of("a", tags=("class=personal",))]
    with pytest.raises(CannotRestore, match="which the policy lacks"):
        require_data_class(Guardrails(NO_POLICY, "shop"), "shop", backups, {})


def test_the_agent_tests_no_backup_of_a_stricter_class():
    """A service that is added again under its name finds the backups of the former one."""
    db = Instance()
    db.do(data_class="personal")
    assert db.backups()[0].data_classes == ("personal",)
    weak, own = (Guardrails(policy(EU), "shop", name).readable for name in ("public", "personal"))
    with pytest.raises(Failed, match="has the class personal") as failed:
        db.do(Mode.VERIFY, readable=weak)
    assert failed.value.trouble is FailureCode.UNDECIDED
    assert "is good" in db.do(Mode.VERIFY, readable=own)


@pytest.mark.parametrize(
    ("source", "copy", "refused"),
    [
        ("personal", "public", True),
        ("personal", "personal", False),
        ("public", "personal", False),
        (None, "public", True),
        (None, "personal", False),
    ],
)
def test_a_clone_has_no_weaker_class_than_its_source_has_or_may_have(source, copy, refused):
    others = {"shop": open_ledger({}, service(data_class=source))} if source else {}
    volume = {"volume": REPLICATED | {"clone": {"service": "shop"}}}
    spec = service(volume, data_class=copy, name="copy")
    why = why_policy_forbids(spec, others, Policy(site=policy(EU)))
    assert ("has the class personal" in (why or "")) is refused
    assert (why is not None) is refused


@pytest.mark.parametrize(
    ("copies", "domain", "zones", "broken"),
    [
        (3, "zone", "abc", []),
        (2, "zone", "abc", ["min-copies"]),
        (3, "host", "abc", ["min-zones"]),
        (3, "rack", "a", ["min-zones"]),
    ],
)
def test_a_pool_must_keep_enough_copies_in_enough_zones(copies, domain, zones, broken):
    pool = PoolState("id", "pool", "user", (), copies, 2, domain, zones=dict.fromkeys(zones, 1.0))
    rails = Guardrails(policy({"min-copies": 3, "min-zones": 2}), "shop", "personal")
    known = Replicas(storages=Map({"fast": ObservedStorage(pool)}))
    assert [each.rule for each in pool_breaches(rails, known, "fast")] == broken


def test_a_backup_from_before_the_class_starts_no_service_of_a_weaker_one():
    old, new = saved("01", at=1.0), saved("02", at=2.0)
    new = replace(new, stored=new.stored._replace(tags=(*new.stored.tags, "class=personal")))
    copy = service({"count": 1}, backup={"new-identity": "rename"}, data_class="public")
    assert choose_for_new_service(copy, "db/01", "", listed(old), 3.0, policy(EU)).sources
    with pytest.raises(CannotRestore, match="has the class personal"):
        choose_for_new_service(copy, "db/01", "", listed(old, new), 3.0, policy(EU))


def test_the_keys_of_a_service_are_judged_by_its_own_class():
    records = {}
    for name, data_class in (("hr", "personal"), ("shop", "public")):
        records[f"{name}:target"] = {"id": "1"}
        records[f"{name}:configs/1"] = {"name": name, "data_class": data_class}
    why = {only: forbidden_copy(records, policy(EU), "us", only) for only in ("", "hr", "shop")}
    assert "class personal may not go to repository us" in why["hr"]
    assert (why[""], why["shop"]) == (why["hr"], "")


def test_without_a_policy_the_records_are_copied_also_during_an_update():
    records = {"shop:target": {"id": "1"}}
    assert forbidden_copy(records, NO_POLICY, "us") == ""
    assert "its class is not known" in forbidden_copy(records, policy(EU), "us")
