"""Something comes in between at a certain moment of a conversion, and it ends well."""

import pytest

from tests.sampling import sample
from tests.simulation.parts.conversions.stories import CONVERT, story
from tests.simulation.parts.moves.stories import assert_ends_well, one_in
from tests.simulation.parts.moves.transfer import Moment

SLOWLY = "35:convert:10"
"""With a limit, the first pass is not the last before the stop."""
TO_ANOTHER_CLASS = "35:convert:4"
PROVEN = "the copy is proven equal"
REMOVED = "destroyed volume"

TO_REPLICATED = {
    "and back": (f"{CONVERT},110:convert:0", "is kept in its storage as"),
    "on the same host": ("35:convert:6", "db-0 has moved to host-1"),
    "of a stopped instance": ("35:stop_and_convert:0", "stays down while it is copied"),
    "a plain move keeps the kind": ("35:other_storage:0,40:pod_move:0", "keeps its kind"),
    "a cancel": (f"20:copying/pod_move_cancel:0,{CONVERT}", REMOVED),
    "svc.yml changes again": (f"20:copying/other_storage:0,{CONVERT}", "other volumes meanwhile"),
    "a return to the source": (f"{CONVERT},110:return_to_source:0", "This gives up all"),
    "the half copy is wanted": (
        f"20:copying/restore_half_image:0,{CONVERT}",
        "nothing can start on it",
    ),
    "the digests differ": (f"20:corrupted:0,{CONVERT}", REMOVED),
    "the target has no driver": (f"20:reserved/no_driver/target:0,{CONVERT}", "could not attach"),
    "the target is lost": (f"20:copying/removed/target:1,{SLOWLY}", "needs another target"),
    "the source reboots": (f"20:copying/power_lost:0,{SLOWLY}", "db-0 has moved"),
    "the storage hangs": (f"20:sealed/storage_hangs:0,{CONVERT}", "db-0 has moved"),
    "an uninstall": (f"20:copying/uninstall:0,{CONVERT}", REMOVED),
}
FROM_REPLICATED = {
    "to another class": (TO_ANOTHER_CLASS, "is copied to storage slow"),
    "of a stopped instance": ("35:stop_and_convert:0", "stays down while it is copied"),
    "a return to the source": (f"{CONVERT},100:return_to_image:0", "This gives up all"),
    "the source is destroyed": (f"{CONVERT},100:destroy_image:0", REMOVED),
    "a failover": (f"20:copying/pod_failover_forced:0,{CONVERT}", "removing the half copy"),
}


@pytest.mark.parametrize("name", one_in(4, TO_REPLICATED))
def test_a_local_volume_is_converted(name):
    faults, words = TO_REPLICATED[name]
    assert_ends_well(story(faults), words)


@pytest.mark.parametrize("name", one_in(4, FROM_REPLICATED))
def test_a_replicated_volume_is_converted(name):
    faults, words = FROM_REPLICATED[name]
    assert_ends_well(story(faults, "replicated"), words)


@pytest.mark.parametrize("service", sample(["single", "replicated"]))
@pytest.mark.parametrize("moment", sample(Moment, Moment.SEALED))
def test_the_scheduler_is_killed_and_the_volume_is_converted(moment, service):
    assert_ends_well(story(f"20:{moment}/kill:0,{CONVERT}", service), PROVEN)


@pytest.mark.slow
@pytest.mark.parametrize(
    ("faults", "service"),
    [
        (f"{when}old_records:3,{order}", service)
        for when in ("37:", "20:sealed/")
        for order, service in (
            (CONVERT, "single"),
            (CONVERT, "replicated"),
            (TO_ANOTHER_CLASS, "replicated"),
        )
    ],
)
def test_old_records_start_nothing_on_the_source(faults, service):
    assert_ends_well(story(faults, service), "old records")


@pytest.mark.parametrize("service", sample(["single", "replicated"]))
def test_an_instance_keeps_its_kind_until_it_is_converted(service):
    outcome = story("35:other_storage:0,45:task_crash:0,60:update:0", service)
    assert_ends_well(outcome, "again on its volumes")
    after = [line for line in outcome.trace if float(line.split()[0]) > 35]
    assert not [line for line in after if "CREATE" in line or "created volume" in line]


def test_old_records_destroy_no_image_that_was_switched_to_and_never_started_on():
    outcome = story(f"20:sealed/old_records:3,20:switched/pod_replace_named:0,{CONVERT}")
    assert_ends_well(outcome, "so it is kept")


@pytest.mark.slow
def test_a_conversion_that_waits_in_old_records_does_not_copy_the_source_again():
    faults = "35:convert:9841,37:reserved/old_records:3432,40:pod_convert:6858"
    assert_ends_well(story(faults, "pair"), "db-0 is cancelled: it has used volume")
