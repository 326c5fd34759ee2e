"""A class that requires encryption, and replicated volumes that have it or lack it."""

from dataclasses import replace

import pytest

from holdfast.core.backups.guardrails import forbidden_restore
from holdfast.core.records.encryption import Encryption
from holdfast.core.replicated.guardrails import pod_volumes_breach, volume_return_breach
from holdfast.service.policy.breach import Rule
from tests.unit.core.backups.test_replicated import deployed, volume
from tests.unit.guardrails.made_up import REPLICATED, policy, service


@pytest.mark.parametrize("is_encrypted", [False, True])
def test_only_an_encrypted_volume_is_created_returned_to_or_tests_a_backup(is_encrypted):
    world = deployed()
    ledger, its = world.core.ledger, Encryption() if is_encrypted else None
    site = policy({"encryption-at-rest": "required"}, **{"default-class": "personal"})
    ledger.policy = replace(ledger.policy, site=site)
    record = replace(ledger.replicas.volumes[volume(world)], encryption=its)
    ledger.replicated.put(record)
    (asked,) = service({"volume": {**REPLICATED, "encryption": is_encrypted}}).pods
    found = (
        pod_volumes_breach(ledger, asked),
        volume_return_breach(ledger, record),
        forbidden_restore(ledger, "db-0"),
    )
    assert [each and each.rule for each in found] == [None if its else Rule.ENCRYPTION_AT_REST] * 3
