"""Who gets the clients, by what the instances say: never one that was not elected."""

import json
import random

import pytest

from holdfast.core.roles import election as rule
from holdfast.core.roles.election import (
    Election,
    RoleAnswer,
    with_answer,
    with_leader,
    with_running_tasks,
)
from holdfast.core.roles.records import ROLES_PATH, elections_to_json, stored_elections

YES, NO, SILENT = True, False, None


class Servers:
    """Instances that are asked once a second. `leaders` are all that got the clients in `say`."""

    def __init__(self, ready=None, **answers):
        self.answers, self.ready = answers, dict.fromkeys(answers, ready)
        self.tasks = {name: name for name in answers}
        self.election, self.now = Election(), 0.0
        self.say(2)

    def say(self, seconds=1, **answers):
        self.answers |= answers
        self.leaders = set()
        for _ in range(seconds):
            self.now += 1.0
            self.election = with_running_tasks(self.election, dict(self.tasks), self.now)
            for name, leads in self.answers.items():
                answer = RoleAnswer(name, self.tasks[name], leads, self.ready[name])
                self.election = with_answer(self.election, answer, self.now)
                self.leaders.add(self.election.leader)
        return self.election.leader

    def restart(self, *names):
        self.tasks |= {name: f"{self.tasks[name]}+" for name in names}

    def restart_scheduler(self):
        record = json.loads(json.dumps(elections_to_json({"e": self.election})))
        self.election = stored_elections({ROLES_PATH: record})["e"]


def failed_over(ready=None):
    servers = Servers(ready, a=YES, b=NO)
    servers.say(5)
    assert servers.say(a=SILENT, b=YES) == "b"
    return servers


def test_nothing_is_known_before_all_were_asked():
    election = with_running_tasks(Election(), {"a": "a", "b": "b"}, 0)
    election = with_answer(election, RoleAnswer("a", "a", YES), 0)
    assert (election.has_asked_all, election.leader) == (False, None)
    assert with_answer(election, RoleAnswer("b", "b", SILENT), 0).leader == "a"


def test_a_leader_that_steps_down_has_no_clients_at_once():
    assert Servers(a=YES, b=NO).say(a=NO) is None


def test_a_busy_leader_keeps_its_clients_for_a_while_and_gets_them_back():
    servers = Servers(a=YES, b=NO)
    assert servers.say(9, a=SILENT) == "a"
    assert servers.say(3) is None
    assert servers.say(a=YES) == "a"


def test_a_follower_that_is_elected_replaces_a_leader_that_is_cut_off():
    servers = Servers(a=YES, b=NO)
    servers.say(5)
    servers.restart_scheduler()
    assert (servers.say(b=YES), servers.election.withheld) == ("b", ("a",))


@pytest.mark.parametrize("takeover", [False, True])
@pytest.mark.parametrize(
    ("starting", "started", "seconds"),
    [(None, None, 2), (None, None, 8), (None, None, 600), (False, True, 600), (True, True, 2)],
)
def test_a_standby_that_restarts_as_a_leader_gets_no_clients(starting, started, seconds, takeover):
    servers = Servers(started, a=YES, b=NO)
    servers.say(70)
    servers.restart("b")
    servers.ready["b"] = starting
    servers.say(seconds)
    if takeover:
        servers.restart_scheduler()
    servers.ready["b"] = started
    assert (servers.say(30, b=YES), servers.election.withheld) == ("a", ("b",))
    for answer in (SILENT, NO):
        servers.say(20, a=answer)
        assert "b" not in servers.leaders
        assert servers.say(a=YES) == "a"


def test_a_short_no_at_the_first_start_does_not_count():
    servers = Servers(a=YES, b=NO)
    assert servers.say(b=YES) == "a"
    assert servers.say(5, a=SILENT) == "a"


@pytest.mark.parametrize(("ready", "leader"), [(None, SILENT), (None, NO), (True, YES)])
def test_a_restarted_standby_that_is_elected_gets_the_clients_at_once(ready, leader):
    servers = Servers(ready, a=YES, b=NO)
    servers.restart("b")
    servers.say(7)
    assert servers.say(a=leader, b=YES) == "b"


def test_a_record_without_late_and_settled_opens():
    servers = Servers(a=YES, b=NO)
    servers.say(5)
    record = elections_to_json({"e": servers.election})
    del record["endpoints"]["e"]["late"]
    for seen in record["endpoints"]["e"]["seen"].values():
        del seen["settled"]
    servers.election = stored_elections({ROLES_PATH: record})["e"]
    assert servers.say(b=YES) == "b"


def test_of_two_claims_without_a_history_none_wins_by_the_silence_of_the_other():
    servers = Servers(a=YES, b=YES)
    assert (servers.election.leader, servers.election.withheld) == (None, ("a", "b"))
    assert servers.say(60, a=SILENT) is None
    assert servers.say(a=NO) == "b"


@pytest.mark.parametrize("takeover", [False, True])
@pytest.mark.parametrize(
    "history",
    [
        "a=NO 4, a=YES 60",
        "+a, a=NO 4, a=YES 60",
        "+a, a=NO 300, a=YES 60, b=SILENT 60",
        "b=SILENT 20, b=YES 5",
        "b=SILENT 20, +a, a=NO 60, a=YES 60",
        "b=NO 20, b=YES 5",
        "+b, b=SILENT 5, b=NO 20, b=YES 5",
    ],
)
def test_a_former_leader_does_not_get_the_clients_back(history, takeover):
    servers = failed_over()
    servers.say(8, a=YES)
    for step in history.split(", "):
        if takeover:
            servers.restart_scheduler()
        if step.startswith("+"):
            servers.restart(step[1:])
            continue
        name, answer, seconds = step.replace("=", " ").split()
        servers.say(int(seconds), **{name: {"YES": YES, "NO": NO, "SILENT": SILENT}[answer]})
        assert "a" not in servers.leaders
    assert servers.election.withheld == ("a",)


def test_a_leader_that_recovers_for_long_has_not_yielded():
    servers = failed_over(ready=True)
    servers.restart("b")
    servers.ready["b"] = False
    assert servers.say(600, a=YES, b=NO) is None


@pytest.mark.parametrize("successor", [NO, SILENT])
@pytest.mark.parametrize("restarts", [False, True])
def test_a_former_leader_that_followed_is_elected_again_at_once(successor, restarts):
    servers = failed_over()
    servers.restart(*["a"] * restarts)
    servers.say(7 if restarts else 2, a=NO)
    servers.restart_scheduler()
    assert servers.say(b=successor, a=YES) == "a"


def test_a_follower_that_is_not_ready_without_its_leader_is_elected_at_once():
    servers = failed_over(ready=True)
    servers.say(2, a=NO)
    servers.ready["a"] = False
    servers.say(2, b=SILENT)
    assert servers.say(a=YES) == "a"


def test_a_successor_hands_the_lead_back_at_once():
    servers = failed_over()
    servers.say(60)
    assert servers.say(2, a=YES) == "b"
    assert servers.say(b=NO) == "a"


def test_a_proven_follower_replaces_a_leader_that_is_cut_off():
    servers = failed_over(ready=True)
    servers.say(62, a=NO)
    assert servers.say(a=YES) == "a"


@pytest.mark.parametrize(("ready", "seconds"), [(True, 1), (None, 26)])
def test_a_former_leader_is_elected_when_the_whole_service_restarts(ready, seconds):
    servers = failed_over(ready)
    servers.restart("a", "b")
    servers.restart_scheduler()
    assert servers.say(seconds, a=YES, b=NO) == "a"


def test_the_decision_of_an_operator_lasts():
    servers = failed_over()
    servers.say(8, a=YES)
    servers.election = with_leader(servers.election, "a")
    servers.restart_scheduler()
    assert (servers.say(60), servers.election.withheld) == ("a", ("b",))


def random_history(seed):
    """Check one history, in which `truth` is the instance that was really elected last.

    Former leaders may go on claiming. Any instance can be silent, or restart and say no for up to
    4 s. The true leader says no only then. Beside a true leader that answers, another instance can
    start for any time, and then take itself for the leader.
    """
    dice = random.Random(seed)
    servers, truth = Servers(dice.choice([None, True]), a=YES, b=NO, c=NO), "a"
    believes = {"a": YES, "b": NO, "c": NO}

    def wait(seconds, **answers):
        before = servers.election.leader
        servers.say(seconds, **answers)
        assert servers.leaders <= {truth, before, None}, f"seed {seed}: not elected"

    for _ in range(12):
        name = dice.choice("abc")
        match dice.choice(["elect", "silence", "heal", "restart", "demote", "takeover", "usurp"]):
            case "elect" if not believes[name]:
                wait(7, **believes)  # it is elected from a healthy state, and that is seen
                former, truth = truth, name
                believes |= {former: dice.choice([YES, NO]), name: YES}
                wait(2, **{former: SILENT})
                assert servers.say(2, **{name: YES}) == truth, f"seed {seed}: not followed"
            case "silence":
                wait(dice.choice([1, 12, 30]), **{name: SILENT})
            case "heal":
                wait(dice.choice([1, 12, 30]), **{name: believes[name]})
            case "restart":
                servers.restart(name)
                ready = servers.ready[name]
                servers.ready[name] = False if ready else None
                wait(dice.randint(1, 4), **{name: NO})
                servers.ready[name] = ready
                wait(1, **{name: believes[name]})
            case "usurp" if name != truth:
                wait(2, **believes)
                servers.restart(name)
                ready = servers.ready[name]
                servers.ready[name] = False if ready else None
                wait(dice.choice([0, 2, 8, 70]), **{name: NO})
                servers.ready[name], believes[name] = ready, YES
                wait(5, **believes)
                assert servers.leaders == {truth}, f"seed {seed}: not followed"
            case "demote" if name != truth:
                believes[name] = NO
                wait(1, **{name: NO})
            case "takeover":
                servers.restart_scheduler()
    wait(2, **believes)
    assert servers.election.leader == truth, f"seed {seed}: not followed"
    assert set(servers.election.withheld) == {n for n in "abc" if believes[n]} - {truth}


@pytest.mark.slow
def test_in_random_histories_the_clients_go_to_elected_instances_alone():
    for seed in range(150):
        random_history(seed)


def silence_yields(election, name, to):
    return name not in election.histories or not election.histories[name].claims


def forget_former_leaders(election, name):
    return rule.replace(with_leader(election, name), former_leaders=frozenset())


@pytest.mark.parametrize(
    ("function", "bug"),
    [
        ("_has_yielded", silence_yields),
        ("with_leader", forget_former_leaders),
        ("_may_replace", lambda election, name: True),
        ("_start_is_known", lambda election, name: True),
    ],
)
def test_the_random_histories_find_a_planted_bug(function, bug, monkeypatch):
    monkeypatch.setattr(rule, function, bug)
    with pytest.raises(AssertionError, match="not elected"):
        test_in_random_histories_the_clients_go_to_elected_instances_alone()
