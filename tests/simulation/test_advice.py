"""The operator on call ends faults by the advice alone, and the judges find bad advice."""

import inspect
import re

import pytest

from holdfast.core.conditions.remedies import earlier_data, peers, ranking
from tests.simulation.faults import parsed
from tests.simulation.on_call import operator, screen
from tests.simulation.run import run

DAMAGED = "150:data_damaged:0"


def played(service, faults, seed=1):
    return run(seed, parsed(faults), 300.0, service, is_brief=True)


@pytest.mark.parametrize(
    ("service", "seed", "faults", "advice"),
    [
        pytest.param(
            *("encryption", 22091),
            "22.23:plain_folder:7174,24:different:7997,24:link_cut:6728,"
            "24:switched/return_to_source:6079,25:pod_move_to:4424,61.17:status_lost:4908,"
            "85.7:switched/gone_while_cut/target:6714,97.03:gone_while_cut:116",
            "Start it with an EMPTY volume",
            id="a volume that could not be unlocked is on an agent that is marked gone",
        ),
        pytest.param(
            *("mixed", 6386),
            "70:adopted/removed:9164,300:kill:0",
            "db-2 is down: Mesos has lost its agent host-3",
            id="a new scheduler finds the lost agent of an instance without tasks",
        ),
        pytest.param(
            *("replicated", 34573),
            "14.48:mounted/task_crash:2133,30:snapshot:0,44.25:claim_deleted:3037,"
            "86.62:on/power_lost:1861",
            "Start it with an EMPTY volume",
            id="an image with a damaged claim has snapshots that cannot be restored",
        ),
        pytest.param(
            *("mixed", 36207),
            "57.74:destroy_duplicate:3898,70:check-restore/crash:7761,70:fault/secret_changes:7159,"
            "70:proven/store_slow:5019,70:proven/update:7555,70:reading/rebalance:8100,"
            "70:recovering/destroy:800,70:recovering/rebalance:3529,"
            "70:recovering/secret_changes:9269,70:restore/replace_empty:7997,"
            "70:starting/rebalance:7312,70:switched/backup_now:4551,70:triggered/destroy:9906,"
            "70:triggered/pod_move:8340,70:verify/destroy:5191,78.08:crash:9926",
            "volumes destroy",
            id="a doubted move keeps a removed instance from its hook",
            marks=pytest.mark.slow,
        ),
        pytest.param(
            *("adoption", 42475),
            "10:given_back/old_away:4318,29.35:adopt:9143,60.98:relabelling/undo:6070,"
            "63.32:given_back/removed:2519,70.11:adopt:5662,96.36:undo:8268,"
            "97.59:given_back/undo_one:5991",
            "pod replace db-0 --force --confirm db-0:empty",
            id="the agent of a suspended app is lost before its instance is adopted",
        ),
        pytest.param(
            *("mixed", 4820),
            "70:reserved/kill:1925,70:reserved/kill:9235,70:reserved/pod_replace:4125,"
            "70:reserved/power_loss_new_id:5734,70:switched/set_back:3991,"
            "88.19:master_failover:4067,121.63:snapshot_machines:7974,148.91:kill:9263,"
            "152.11:plan_restart:9116,172.51:host_closed:7151,174.39:set_back:1245,"
            "187.4:pod_move_in_place:6997,197.32:plan_restart:8071,203.69:accept:6650,"
            "230.36:slow_last_pass:2894",
            "volumes destroy",
            id="a doubted move keeps its instance down",
            marks=pytest.mark.slow,
        ),
    ],
)
def test_a_wait_that_does_not_end_by_itself_gets_advice(service, seed, faults, advice):
    outcome = run(seed, parsed(faults), service=service)
    assert not outcome.violations
    assert advice in "\n".join(outcome.trace)


def test_the_operator_can_know_nothing_but_text():
    for module in (operator, screen):
        imports = re.findall(r"^(?:from|import) (\S+)", inspect.getsource(module), re.MULTILINE)
        assert {each for each in imports if each.startswith(("holdfast", "tests"))} <= {
            screen.__name__
        }


def overlooks_backups(patch):
    patch.setattr(earlier_data.EarlierData, "_restore_newest_backup", lambda *arguments: ())


def overlooks_peers(patch):
    patch.setattr(peers.PeerCopies, "have_copies", False)
    patch.setattr(peers.PeerCopies, "have_survivor", False)


def advises_nothing(patch):
    patch.setattr(ranking.RemedyRanking, "_needs_other_volumes", lambda *arguments: False)


STORIES = {
    "restore": ("backups", f"30:backup_now:0,{DAMAGED}", 8),
    "refill": ("backups", DAMAGED, 3),
    "rollback": ("serial", "150:update_badly:3", 1),
}


@pytest.mark.parametrize("way", STORIES)
def test_the_operator_takes_the_best_way(way):
    outcome = played(*STORIES[way])
    assert not outcome.violations
    assert {each for each in outcome.seen if each.startswith("way out")} == {f"way out: {way}"}


@pytest.mark.parametrize(
    ("plant", "story", "invariant"),
    [
        (overlooks_backups, "restore", "BEST"),
        (overlooks_peers, "refill", "BEST"),
        (advises_nothing, "refill", "LIVENESS"),
    ],
)
def test_bad_advice_is_found(monkeypatch, plant, story, invariant):
    plant(monkeypatch)
    assert [each.partition(":")[0] for each in played(*STORIES[story]).violations] == [invariant]
