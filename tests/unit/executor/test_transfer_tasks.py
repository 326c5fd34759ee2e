"""Real executors run the ends of a move: sealing, strays, half copies."""

import os

import pytest

from holdfast_executor.contract import ARCHIVE_NAME, progress, stamp
from holdfast_executor.contract import transfer as contract
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import Hook, TaskLaunch
from holdfast_executor.contract.transfer import HALF_COPY_MARK, Transfer, fault_in, proof_in
from holdfast_executor.linux.stamp_attribute import read_stamp
from tests.unit.executor.fake_agent import FakeAgent, RunningExecutor, eventually, own_port
from tests.unit.executor.movers import facts, key_pair
from tests.unit.executor.test_volume_locks import RESOURCES

pytestmark = pytest.mark.slow

STRAY = "(env -i setsid sh -c 'echo $$ >stray; while :; do echo x >>data/log; sleep 0.01; done' &)"
SERVER = f"{STRAY}; exec sleep 600"


@pytest.fixture
def source(agent, start_executor):
    agent.resources = RESOURCES
    started = start_executor(lambda sandbox: (sandbox / "data").mkdir())
    (started.sandbox / "data/rows").write_text("rows")
    return started


@pytest.fixture
def target(archive, tmp_path):
    agent = FakeAgent()
    agent.resources = RESOURCES
    (tmp_path / "target/data").mkdir(parents=True)
    started = RunningExecutor(agent, archive, tmp_path / "target")
    yield started
    started.close()
    agent.stop()


@pytest.fixture
def launches():
    """The launches of a sender and its receiver."""
    port = own_port()
    return [
        TaskLaunch(
            "",
            {},
            output="move",
            reports=True,
            secrets=(Secret("keys", contract.ENV_KEYS, content=keys.encode()),),
            transfer=Transfer("session", sends, "127.0.0.1", port, ("data",)),
        )
        for sends, keys in zip((True, False), key_pair(), strict=True)
    ]


def reports(agent):
    return [found[1] for found in map(progress.decode, agent.messages) if found]


def start_server(source):
    source.launch(SERVER, "server")
    return int(eventually(lambda: source.read("stray"), "the daemon runs"))


def assert_proven(source, target):
    ends = (source.agent, "sender"), (target.agent, "receiver")
    proofs = [proof_in(agent.status("TASK_FINISHED", task)["message"]) for agent, task in ends]
    assert proofs[0] == proofs[1] is not None
    assert facts(target.sandbox / "data") == facts(source.sandbox / "data")
    assert source.wait() == target.wait() == 0


def test_a_sender_joins_the_server_and_finishes_when_nothing_writes(source, target, launches):
    stray = start_server(source)
    (source.sandbox / ARCHIVE_NAME).unlink()
    target.launch(launches[1], "receiver")
    source.launch(launches[0], "sender")
    eventually(lambda: any(each.stage == contract.READY for each in reports(source.agent)), "ready")
    assert all(each.pause for each in reports(source.agent))
    source.agent.kill("server")
    assert_proven(source, target)
    assert not os.path.exists(f"/proc/{stray}")


def test_the_seal_ends_a_daemon_that_no_task_owns(source, target, launches):
    source.launch(SERVER.replace("env -i", "env -i HOLDFAST_LAUNCH=other"), "server")
    stray = int(eventually(lambda: source.read("stray"), "the daemon runs"))
    target.launch(launches[1], "receiver")
    source.launch(launches[0], "sender")
    source.agent.kill("server")
    assert_proven(source, target)
    assert not os.path.exists(f"/proc/{stray}")


def test_a_sender_that_is_alone_seals_its_executor_at_once(source, target, launches):
    source.launch(launches[0], "sender")
    source.launch("touch ran", "server")
    assert "last pass of a move" in source.agent.status("TASK_KILLED", "server")["message"]
    (target.sandbox / "data" / HALF_COPY_MARK).touch()
    target.launch(launches[1], "receiver")
    assert_proven(source, target)
    assert not (source.sandbox / "ran").exists()


def test_the_end_of_a_sender_leaves_the_instance_alone(source, launches):
    stray = start_server(source)
    source.launch(launches[0], "sender")
    eventually(lambda: reports(source.agent), "the sender reports")
    source.agent.kill("sender")
    source.agent.status("TASK_KILLED", "sender")
    source.launch(TaskLaunch("true", {}, hook=Hook("move", "touch hooked", 20)), "later")
    source.agent.status("TASK_FINISHED", "later")
    assert (source.sandbox / "hooked").exists()
    assert os.path.exists(f"/proc/{stray}")
    assert source.agent.states("server") == ["TASK_RUNNING"]
    source.agent.kill("server")
    assert source.wait() == 0
    assert not os.path.exists(f"/proc/{stray}")


def test_a_fault_reaches_the_scheduler_whole(source, launches):
    (source.sandbox / "data" / ("a error\n" * 30)).touch()
    source.launch(launches[1]._replace(transfer=launches[1].transfer._replace(fresh=True)))
    code, text = fault_in(source.agent.status("TASK_FAILED")["message"])
    assert (code, text.endswith("`holdfast volumes list`")) == (contract.NOT_EMPTY, True)


@pytest.mark.parametrize("sends", [False, True])
def test_a_half_copy_is_neither_started_on_nor_sent(source, launches, sends):
    (source.sandbox / "data" / HALF_COPY_MARK).touch()
    source.launch(launches[0] if sends else "touch ran")
    assert "incomplete copy of a move" in source.agent.status("TASK_FAILED")["message"]
    assert source.agent.states() == ["TASK_FAILED"]


def stamping(launch, volume):
    return launch._replace(stamps=stamp.StampCheck(1, (stamp.Expected("data", volume),)))


def test_stamps_are_the_only_marks_of_a_move_and_stay_on_their_volumes(source, target, launches):
    ours, theirs = source.sandbox / "data", target.sandbox / "data"
    target.launch(stamping(launches[1], "target"), "receiver")
    target.agent.status("TASK_RUNNING", "receiver")
    assert read_stamp(str(theirs)).state == stamp.HALF_COPIED
    assert not os.listdir(theirs)
    source.launch(stamping(launches[0], "source"), "sender")
    source.agent.status("TASK_FINISHED", "sender")
    target.agent.status("TASK_FINISHED", "receiver")
    found = [read_stamp(str(each)) for each in (ours, theirs)]
    states = [(each.volume, each.state) for each in found]
    assert states == [("source", stamp.LEFT), ("target", stamp.IN_USE)]
    assert os.listdir(theirs) == ["rows"]


def test_a_receiver_does_not_stamp_other_files_as_a_half_copy(source, launches):
    fresh = launches[1]._replace(transfer=launches[1].transfer._replace(fresh=True))
    source.launch(stamping(fresh, "target"))
    assert fault_in(source.agent.status("TASK_FAILED")["message"]).code == contract.NOT_EMPTY
    assert read_stamp(str(source.sandbox / "data")).state == stamp.IN_USE
