"""The main cases of encryption, each of which must end well."""

import pytest

from tests.simulation.parts.encryption.stories import MOVE, SHRED, story
from tests.simulation.parts.moves.stories import assert_ends_well, one_in

NO_DISK_CAN = ",".join(f"0:cannot_encrypt:{pick}" for pick in range(5))

STORIES = {
    "a move encrypts": (f"25:other_encryption:0,{MOVE}", "single by nothing", "gets encrypted"),
    "it is asked for during a move": (
        "20:copying/other_encryption:0,35:pod_move_limited:10",
        "single by nothing",
        "now asks for encryption",
    ),
    "a move decrypts": (f"25:other_encryption:2,{MOVE}", "single", "is NOT encrypted"),
    "a whole disk moves": (MOVE, "mount by secret", "db-0 has moved"),
    "a return to the source": (f"{MOVE},90:return_to_source:0", "single", "This gives up all"),
    "the first agent cannot": ("0:cannot_encrypt:0", "single", "db-0 leaves host-1"),
    "it has failed there before": (
        "0:cannot_encrypt:6000",
        "single",
        "db-0 leaves host-1",
    ),
    "it has an external volume": ("0:cannot_encrypt:0", "external", "both-0 leaves host-1"),
    "a whole disk cannot": ("0:cannot_encrypt:0", "mount", "db-0 leaves host-1"),
    "no agent can, for a while": (NO_DISK_CAN, "single", "db-0 leaves host-5"),
    "the target cannot": ("0:cannot_encrypt:1,35:pod_move:0", "single", "needs another target"),
    "a restart without the key": (
        "30:other_secret:0,50:pod_restart:0",
        "single by secret",
        "secret disk-key has another value",
    ),
    "a move without the key": (
        "30:other_secret:0,50:pod_move:0",
        "single by secret",
        "db-0 cannot move: it waits for the key",
    ),
    "a return without the key": (
        f"{MOVE},80:other_secret:0,100:return_to_source:0",
        "single by secret",
        "it would wait for the key",
    ),
    "the records lose the keys": (
        "30:keys_lost:0,60:task_crash:0",
        "single",
        "again on its volumes",
    ),
    "a key is shredded": (SHRED, "single", "is destroyed in ZooKeeper and /keys/sim"),
    "its machine is lost": (
        "35:pod_move:0,85:removed:5,200:shred:0",
        "single",
        "is destroyed in ZooKeeper",
    ),
    "its copy is out of reach": (
        f"88:folder_away:9999,{SHRED}",
        "single",
        "NOT from all its places",
    ),
    "its folder hangs": (f"88:folder_hangs:9999,{SHRED}", "single", "is still being removed"),
    "a volume in use is not": ("35:shred:3", "single", "db-0 uses volume"),
    "nor a secret": (SHRED, "single by secret", "which Holdfast cannot destroy"),
    "nor a plain volume": (SHRED, "single by nothing", "there is no key to destroy"),
}


@pytest.mark.parametrize("name", one_in(3, STORIES))
def test_a_story_ends_well(name):
    faults, service, told = STORIES[name]
    assert_ends_well(story(faults, service), told)


def test_a_change_of_encryption_restarts_nothing_and_runs_nothing_again():
    before, after = (
        [line for line in story(f"150:{fault}:0", "goals by nothing").trace if " starting " in line]
        for fault in ("folder_away", "other_encryption")
    )
    assert before
    assert len(after) == len(before)
