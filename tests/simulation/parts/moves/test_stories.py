"""Something comes in between at a certain moment of a move, and it ends well."""

import os
from pathlib import Path

import pytest

from tests.sampling import sample
from tests.simulation.parts.moves.services import SERVICES
from tests.simulation.parts.moves.stories import MOVE, assert_ends_well, one_in, story
from tests.simulation.parts.moves.transfer import Moment

MOVED = "db-0 has moved to"
STAYS = "It stays on host-1 with all its data"
SHORT_PAUSE = "25:pod_move_limited:15"

STORIES = {
    "to a named host": ("25:pod_move_to:135", "db-0 has moved to host-4"),
    "on the same host": ("25:pod_move_in_place:0", "db-0 has moved to host-1"),
    "a stopped instance": ("25:stop_and_move:0", "stays down while it is copied"),
    "a host is emptied": ("25:empty_host:0", MOVED),
    "the emptying ends": ("20:copying/end_emptying:0,25:empty_host:0", "Cancelled the move"),
    "a cancel in the copy": (f"20:copying/pod_move_cancel:0,{MOVE}", "removing the half copy"),
    "a cancel in the pause": (
        f"20:hanging_last_pass:0,20:sealed/pod_move_cancel:0,{MOVE}",
        "db-0 starts again on host-1",
    ),
    "a return to the source": (f"{MOVE},80:return_to_source:0", "This gives up all"),
    "the source is destroyed": (f"{MOVE},80:destroy_source:0", "DESTROY on host-1"),
    "no rsync on the source": (f"20:no_rsync:0,{MOVE}", "rsync is not installed"),
    "no rsync on the target": (f"20:no_rsync:1,{MOVE}", "needs another target"),
    "a full target": (f"20:target_full:0,{MOVE}", "needs another target"),
    "foreign files on the target": (f"20:foreign_files:0,{MOVE}", "so it is kept"),
    "a kept target is wanted": (
        f"20:foreign_files:0,{MOVE},90:restore_half_copy:0",
        "nothing can start on it",
    ),
    "a file cannot be copied": (f"20:cannot_copy:0,{MOVE}", STAYS),
    "a file differs": (f"20:different:0,{MOVE}", STAYS),
    "the digests differ": (f"20:corrupted:0,{MOVE}", "different checksums"),
    "the last pass hangs": (f"20:hanging_last_pass:0,{SHORT_PAUSE}", "the pause has lasted 20 s"),
    "the pause would be long": (f"20:long_estimate:0,{MOVE}", "the pause would be about"),
    "the agents are cut apart": (f"20:link_cut:0,{MOVE}", MOVED),
    "the agents stay apart": (f"20:link_cut:9,{MOVE}", STAYS),
    "the instance crashes": (f"20:copying/task_crash:0,{MOVE}", MOVED),
    "the master fails over": (f"20:sealed/master_failover:0,{MOVE}", MOVED),
    "the source reboots": (f"20:copying/power_loss:0,{MOVE}", MOVED),
    "the source is cut off": (f"20:copying/cut_long:0,{MOVE}", "is unreachable"),
    "the source is lost in the last pass": (
        f"20:hanging_last_pass:0,20:sealed/cut_long:0,{MOVE}",
        "so it is kept",
    ),
    "a move on the same host is repeated as advised": (
        "20:cannot_copy:0,25:pod_move_in_place:0",
        "db-0 has moved to host-1",
    ),
    "the source is drained": (f"20:copying/drain:0,{MOVE}", MOVED),
    "the target is lost": (f"20:copying/removed/target:1,{MOVE}", "needs another target"),
    "the target is marked gone after the switch": (
        f"20:switched/gone_while_cut/target:1,{MOVE}",
        "Its data from before its last move is on agent host-1",
    ),
    "the target gets another id": (f"20:copying/power_loss_new_id/target:0,{MOVE}", MOVED),
    "an update": (f"20:copying/update:0,{MOVE}", MOVED),
    "growth": (f"20:copying/resize:8,{MOVE}", MOVED),
    "a replacement": (f"20:copying/pod_replace:0,{MOVE}", "replaced or restored meanwhile"),
    "a pause": (f"20:copying/pod_pause:0,{MOVE}", MOVED),
    "maintenance of the target": (f"20:reserved/host_closed/target:0,{MOVE}", "in maintenance"),
    "an uninstall": (f"20:copying/uninstall:0,{MOVE}", "the service is being uninstalled"),
    "lost records": (f"20:sealed/records_lost:0,{MOVE}", "the records are restored"),
}

OF_SERVICES = {
    "a backup": (f"20:copying/back_up:0,{MOVE}", "backed up", "task backup-db is TASK_FINISHED"),
    "a stop for a backup": ("20:copying/back_up:1,25:pod_move:1", "backed up", "log-0 has moved"),
    "a whole disk that nobody has looked at": (
        f"20:reserved/pod_move_cancel:0,{MOVE}",
        "mount",
        "so it is kept",
    ),
    "a whole disk with a half copy": (
        f"20:sealed/pod_move_cancel:0,20:hanging_last_pass:0,{MOVE}",
        "mount",
        "removing the half copy",
    ),
    "peers restart": (MOVE, "zones", "db-1 will be restarted, because db-0 has moved"),
    "a restore": (f"20:copying/restore_backup:0,{MOVE}", "backed up", "restored meanwhile"),
    "a decommission": (
        "20:copying/update:140,25:pod_move:1",
        "elastic",
        "move of db-1 is cancelled",
    ),
    "a disruption check": (MOVE, "pair with a check", "asks whether db-0 may be stopped"),
    "both instances": (f"{MOVE},25:pod_move:1", "pair", "db-1 has moved to"),
}


@pytest.mark.parametrize("name", one_in(3, STORIES))
def test_what_comes_in_between_ends_well(name):
    faults, words = STORIES[name]
    assert_ends_well(story(faults), words)


@pytest.mark.parametrize("name", one_in(3, OF_SERVICES))
def test_the_work_of_a_service_comes_in_between(name):
    faults, service, words = OF_SERVICES[name]
    assert_ends_well(story(faults, service), words)


@pytest.mark.parametrize("service", one_in(5, SERVICES))
def test_each_service_moves_without_a_warning(service):
    assert_ends_well(story(MOVE, service, 60.0), "the copy is proven equal")


@pytest.mark.parametrize("moment", sample(Moment, Moment.SEALED))
def test_the_scheduler_is_killed_and_the_instance_moves(moment):
    assert_ends_well(story(f"20:{moment}/kill:0,{MOVE}"), "starting db-0 on host-2")


@pytest.mark.parametrize("moment", sample([Moment.SEALED, Moment.RESERVED]))
@pytest.mark.parametrize("meanwhile", sample(range(4), 3))
def test_old_records_destroy_no_volume_that_has_served(moment, meanwhile):
    assert_ends_well(story(f"20:{moment}/old_records:{meanwhile},{MOVE}"), "old records")


def test_the_pause_ends_although_the_clock_was_ahead():
    ahead = "20:clock_jump:996,20:hanging_last_pass:0,20:sealed/kill:0"
    assert_ends_well(story(f"{ahead},{SHORT_PAUSE}"), "the pause has lasted 20 s")


def test_the_trace_of_a_move_is_as_recorded():
    """After an intended change: HOLDFAST_REWRITE_GOLDEN=1, and read the difference."""
    outcome = story(f"{MOVE},80:destroy_source:0")
    assert not outcome.violations
    trace = "".join(f"{line}\n" for line in outcome.trace)
    path = Path(__file__).parents[2] / "golden" / "move.txt"
    if os.environ.get("HOLDFAST_REWRITE_GOLDEN"):
        path.write_text(trace)
    assert trace == path.read_text()
