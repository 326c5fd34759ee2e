"""The scheduler or the driver is broken on purpose, in one way at a time. A judge must find it."""

from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.agent.ceph.rules import attach, fence
from holdfast.core.records.ledger import Ledger
from holdfast.core.recovery import decision, policy
from holdfast.core.replicated import (
    changes,
    foreign_volumes,
    lost_restores,
    near_copy,
    runner,
    supply,
    uninstall,
)
from holdfast.core.tasks import cause
from holdfast.core.volumes import from_storage
from tests.simulation.parts.moves.stories import assert_is_found, one_in
from tests.simulation.parts.replicated.storage import Pool
from tests.simulation.parts.replicated.stories import POWER_LOST, story


def mounts_without_a_fence(patch):
    patch.setattr(attach, "fence", lambda *arguments: None)


def trusts_a_short_block(patch):
    patch.setattr(fence, "LEAST_BLOCK_SECONDS", 0.0)


def leaves_an_osd_its_old_map(patch):
    patch.setattr(Pool, "after_fence", lambda *arguments: None)


def enters_a_later_claim(patch):
    """An attach that has stalled does not notice that another one has come since."""
    patch.setattr(attach, "with_client", lambda claim, _, new: replace(claim, clients=(new,)))


def blocks_for_an_hour(patch):
    trusts_a_short_block(patch)
    patch.setattr(fence, "BLOCK_SECONDS", 3600.0)


def lifts_the_block(patch):
    attaches = attach.attach

    def and_tidy_up(wanted, pool, host):
        yield from attaches(wanted, pool, host)
        pool._cluster.blocklist.clear()

    patch.setattr(attach, "attach", and_tidy_up)


def formats_again(patch):
    patch.setattr(attach, "needs_format", lambda *arguments: True)


def goes_by_the_name(patch):
    patch.setattr(attach, "is_another", lambda *arguments: False)


def stays_in_the_claim(patch):
    patch.setattr(attach, "leave_claim", lambda *arguments: None)


def _after_failover(patch, change):
    fails_over = policy.fail_over

    def fail_over(ledger, name, *arguments):
        text = fails_over(ledger, name, *arguments)
        ledger.put_pod(change(ledger.pods[name]))
        return text

    patch.setattr(policy, "fail_over", fail_over)


def fails_over_to_a_new_volume(patch):
    _after_failover(patch, lambda pod: replace(pod, replicated_volume_ids=()))


def forgets_what_has_finished(patch):
    _after_failover(patch, lambda pod: replace(pod, tasks=()))


def runs_the_replace_hook(patch):
    _after_failover(patch, lambda pod: replace(pod, pending_hook="replace"))


def does_not_look_for_lost_volumes(patch):
    patch.setattr(supply, "is_rebuilt", lambda pod: False)
    patch.setattr(supply, "_newest_if_found", lambda *arguments: None)


def goes_by_old_records(patch):
    patch.setattr(supply, "_newest_if_found", lambda *arguments: None)


def holds_nothing_back(patch):
    patch.setattr(runner, "hold_doubtful_volumes", lambda ledger: ())


def trusts_a_restore(patch):
    for module in (lost_restores, supply):
        patch.setattr(module, "was_restore_target", lambda *arguments: False)


def forgets_only_in_the_records(patch):
    patch.setattr(changes, "_forget_request", lambda *arguments: None)


def goes_back_from_a_forgotten_volume(patch):
    patch.setattr(lost_restores, "_forgotten_newest_volume", lambda *arguments: None)


def overlooks_a_deleted_image(patch):
    patch.setattr(runner, "is_relevant_image", lambda ledger, id_, image: image.size_mb is not None)


def recommends_any_foreign_volume(patch):
    patch.setattr(foreign_volumes, "_recency", lambda claim: 0)


def spares_all_after_a_snapshot(patch):
    patch.setattr(from_storage, "_work_done_so_far", lambda *arguments: None)


def lets_a_replay_hide_the_damage(patch):
    patch.setattr(cause, "_is_still_damaged", lambda *arguments: False)


def destroys_what_is_left(patch):
    updated = runner.refreshed_record

    def brought_up_to_date(ledger: Ledger, volume, now):
        return replace(updated(ledger, volume, now), destroy=volume.left is not None)

    patch.setattr(runner, "refreshed_record", brought_up_to_date)


def thins_out_all_snapshots(patch):
    patch.setattr(changes, "SCHEDULED_PREFIX", "")


def takes_no_snapshots(patch):
    patch.setattr(changes, "next_time", lambda *arguments: float("inf"))


def takes_snapshots_of_damage(patch):
    patch.setattr(changes, "is_known_good", lambda *arguments: True)


def _decides(patch, change):
    decided = decision._decide_with_replicas
    patch.setattr(
        decision, "_decide_with_replicas", lambda name, *more: decided(name, *change(*more))
    )


def does_not_wait(patch):
    _decides(
        patch, lambda spec, now: (replace(spec, failover=replace(spec.failover, after=0)), now)
    )


def ignores_the_disaster(patch):
    _decides(patch, lambda spec, situation: (spec, replace(situation, disaster=None)))


def prefers_distance(patch):
    distance = near_copy.distance
    patch.setattr(near_copy, "distance", lambda *of: near_copy.Distance(2 - distance(*of)))


def forgets_volumes_in_an_uninstall(patch):
    patch.setattr(uninstall, "remaining_volumes", lambda ledger: [])
    patch.setattr(uninstall, "untouched_images", lambda ledger: ())


FROZEN = "40:on/frozen:900"
STALLED = "0.1:fenced/attach_stalls:900,0.1:fenced/cut_from_master:900"
LATER = "300:grow:1"
"""The faults go on until then."""
SLOW_AND_DAMAGED = "59:slow_replays:0,60:file_system_damaged:0"
REPLACED = "40:pod_replace_named:0"

PLANTED = [
    (mounts_without_a_fence, "FENCE", FROZEN, "near"),
    (trusts_a_short_block, "FENCE", f"39:on/short_block:900,{FROZEN}", "near"),
    (blocks_for_an_hour, "FENCE", FROZEN, "near"),
    (leaves_an_osd_its_old_map, "FENCE", FROZEN, "near"),
    (enters_a_later_claim, "FENCE", f"{STALLED},{LATER}", "near"),
    (lifts_the_block, "ONE", f"{FROZEN},{LATER}", "near"),
    (formats_again, "FORMAT", POWER_LOST, "near"),
    (goes_by_the_name, "WRITES", f"39:stopped/image_replaced:0,40:pod_move:0,{LATER}", "near"),
    (stays_in_the_claim, "CLEAN", "40:pod_move:0", "near"),
    (fails_over_to_a_new_volume, "EMPTY", POWER_LOST, "near"),
    (does_not_look_for_lost_volumes, "EMPTY", "40:rebuild:1", "near"),
    (goes_by_old_records, "WRITES", f"35:old_records:0,{REPLACED}", "near"),
    (holds_nothing_back, "GUESS", "40:lost_in_replacement:0", "near"),
    (trusts_a_restore, "GUESS", "40:lost_in_restore:0", "near"),
    (forgets_only_in_the_records, "GUESS", "40:lost_in_forget:0", "near"),
    (goes_back_from_a_forgotten_volume, "GUESS", f"{REPLACED},50:lost_in_forget:0", "near"),
    (overlooks_a_deleted_image, "GUESS", "40:lost_in_deletion:0", "near"),
    (recommends_any_foreign_volume, "LATEST", "0.1:twin:1,0.1:later_twin:2", "near"),
    (spares_all_after_a_snapshot, "SKIPPED", "40:snapshot:0,50:restored_in_update:0", "single"),
    (forgets_what_has_finished, "AGAIN", POWER_LOST, "single"),
    (runs_the_replace_hook, "AGAIN", POWER_LOST, "near"),
    (destroys_what_is_left, "KEPT", REPLACED, "near"),
    (thins_out_all_snapshots, "KEPT", "40:snapshot:0,400:snapshot:1", "single"),
    (takes_no_snapshots, "SNAPSHOTS", POWER_LOST, "single"),
    (takes_snapshots_of_damage, "GOOD", f"60:file_system_damaged:0,{LATER}", "single"),
    (lets_a_replay_hide_the_damage, "STEADY", f"{SLOW_AND_DAMAGED},{LATER}", "near"),
    (does_not_wait, "EARLY", POWER_LOST, "single"),
    (ignores_the_disaster, "EARLY", f"{POWER_LOST},40:on/power_lost:901", "pair"),
    (prefers_distance, "NEAR", POWER_LOST, "near"),
    (forgets_volumes_in_an_uninstall, "UNINSTALL", "40:uninstall:0", "near"),
]
"""Each with the rule that it breaks, and the faults and the service that show that."""


@pytest.mark.parametrize("row", one_in(6, PLANTED), ids=lambda row: row[0].__name__)
def test_a_planted_bug_is_seen(row, monkeypatch):
    assert_is_found(monkeypatch, story, *row)


def test_the_page_lists_the_bugs():
    page = (Path(__file__).parents[2] / "faults-and-invariants.md").read_text()
    rows = [f"| `{plant.__name__}` | {rule} |" for plant, rule, *_ in PLANTED]
    assert "\n".join(rows) in page
