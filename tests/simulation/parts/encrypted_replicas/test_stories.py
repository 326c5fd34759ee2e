"""Fixed scenarios of encrypted replicated volumes. Their instance db-0 is deployed before 30 s."""

import pytest

from tests.sampling import sample
from tests.simulation.parts.encrypted_replicas.stories import COPY, NEW_KEY, story
from tests.simulation.parts.replicated.stories import POWER_LOST
from tests.simulation.run import report


def sound(faults, service="single", patience=90.0):
    outcome = story(faults, service, patience)
    assert not outcome.violations, report(outcome)
    return outcome


def has(outcome, words):
    return any(words in line for line in outcome.trace)


@pytest.mark.slow
@pytest.mark.parametrize("by", sample(["own", "secret"]))
def test_the_key_follows_a_failover(by):
    assert sound(POWER_LOST, f"single by {by}", 200.0).counts["failovers"] == 1


@pytest.mark.slow
def test_without_its_key_an_instance_does_not_fail_over():
    outcome = sound(f"35:short_secret:0,{POWER_LOST}", "single by secret", 200.0)
    without_key = "\n".join(outcome.trace).partition("-- all faults end --")[0]
    assert "starts on another agent with its data" not in without_key


@pytest.mark.slow
def test_an_agent_without_the_ciphers_is_left():
    outcome = sound("35:cannot_encrypt:0,40:task_crash:0")
    assert has(outcome, "could not attach its volume: the kernel lacks AES-XTS")


@pytest.mark.parametrize("by", sample(["own", "secret"]))
def test_the_copy_of_a_snapshot_outlives_its_original_and_the_records(by):
    outcome = sound(f"{COPY},90:destroy_volume:0,150:task_crash:0,151:rebuild:1", f"single by {by}")
    assert outcome.counts["destroyed"] == 1
    assert "rebuilt records" in outcome.seen


@pytest.mark.slow
def test_a_key_is_shredded_only_after_its_clones():
    outcome = sound(f"{COPY},90:shred:0")
    assert "the key of a clone is kept" in outcome.seen
    assert "a shredded key" not in outcome.seen
    outcome = sound(f"{COPY},90:pod_replace_named:0,130:destroy_volume:1,130:shred:0")
    assert "a shredded key" in outcome.seen


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "by"),
    [
        (NEW_KEY, "own"),
        ("36:other_encryption:0,40:pod_convert:0", "nothing"),
        ("36:other_encryption:2,40:pod_convert:0", "own"),
        (f"{NEW_KEY},42:old_records:0", "own"),
    ],
)
def test_a_copy_within_the_class_changes_the_encryption(faults, by):
    assert "replicated to replicated" in sound(faults, f"converted replicated by {by}").seen


def test_a_failover_and_a_new_key():
    outcome = sound(f"{NEW_KEY},90:pod_failover_forced:0,100:shred:0", "converted replicated")
    assert {"replicated to replicated", "a shredded key"} <= outcome.seen
    assert outcome.counts["failovers"] == 1


@pytest.mark.slow
def test_the_plain_volume_of_another_installation_is_adopted_with_a_warning():
    outcome = sound("0.1:twin:1,30:restore_volume:1")
    assert has(outcome, "db-0 starts on volume twin-1. WARNING: it is NOT encrypted")
