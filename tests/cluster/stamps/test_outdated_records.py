"""ZooKeeper itself is set back, so the records lack launches that the stamps have."""

import pytest
import requests

from holdfast_playground import faults
from tests.cluster.moving import agent_of
from tests.cluster.saved_records import copied, restored
from tests.cluster.stamps.rows import (
    SERVER,
    WATCH,
    Rows,
    definition,
    lines,
    needs_restic,
    serving,
    stamp_on,
    with_backups,
)
from tests.releases.scheduler import operator_call

pytestmark = pytest.mark.slow

CANNOT_REBUILD = 14


def noted(folder, name):
    """Return a command that notes its run outside the volume, and ends when the test lets it."""
    return f"echo run >>{folder}/{name}; until [ -e {folder}/{name}.ends ]; do sleep 0.2; done"


def records_during(rows, folder, name):
    """Return a copy of the records from the time when that command runs, and let it end."""
    rows.wait(f"{name} runs", (folder / name).exists)
    records = copied(rows.cluster)
    (folder / f"{name}.ends").touch()
    return records


def set_back(rows, records):
    """Start the scheduler on these records, after a power cut has ended the instance's tasks."""
    agent, data = agent_of(rows), rows.data()
    starts = len(lines(data / "starts"))
    rows.end()
    faults.agent_reboot(rows.cluster, agent.number)
    rows.cluster.wait_for_agents([agent.number])
    restored(rows.cluster, records)
    rows.start()
    rows.wait("the server starts", lambda: len(lines(data / "starts")) > starts)
    rows.wait_serving()
    assert rows.data() == data


def test_no_hook_and_no_once_task_runs_again(cluster, tmp_path):
    resources = {"cpus": 0.1, "memory": 32}
    tasks = {
        "format": {"goal": "ONCE", "cmd": noted(tmp_path, "format"), **resources},
        "server": {"goal": "RUNNING", "cmd": SERVER, **resources},
    }
    phase = {"pod": "app", "steps": [{"default": [["format"], ["server"]]}]}
    plans = {"plans": {"deploy": {"phases": {"app": phase}}}}
    service = definition(plans, tasks=tasks, hooks={"create": {"cmd": noted(tmp_path, "hook")}})
    with Rows(cluster, tmp_path, service).start() as rows:
        copies = [records_during(rows, tmp_path, name) for name in ("hook", "format")]
        rows.wait_serving()

        for number, records in enumerate(copies, 1):
            set_back(rows, records)
            assert lines(tmp_path / "hook") == lines(tmp_path / "format") == ["run"]
            assert rows.log.count("shows a launch that the records lack") == number
            rows.assert_stamped()


@needs_restic
def test_no_restore_runs_again_over_newer_data(cluster, tmp_path):
    restore = f"cat >data/rows; {noted(tmp_path, 'restore')}"
    service = definition(with_backups(command="cat data/rows", restore=restore))
    with serving(cluster, tmp_path, service) as rows:
        (rows.data() / "rows").write_text("saved\n")
        backup = rows.back_up()
        with rows.starting_again():
            rows.type("restore", backup, "--confirm", "app-0")
            records = records_during(rows, tmp_path, "restore")
        (rows.data() / "rows").write_text("saved\nwritten after the restore\n")

        set_back(rows, records)
        assert lines(tmp_path / "restore") == ["run"]
        assert lines(rows.data() / "rows") == ["saved", "written after the restore"]
        rows.assert_stamped()


def meet_the_source_of_a_move(rows):
    """Move the instance, switch its new agent off, and start on the records from before the move.

    Return the agent that is away, and the directory there.
    """
    cluster, source = rows.cluster, rows.data()
    older = copied(cluster)
    with rows.starting_again():
        rows.type("pod", "move", "app-0", *WATCH)
    away, target = agent_of(rows), rows.data()
    assert stamp_on(source)["state"] == "left"
    rows.end()
    cluster.agent_kill(away.number)

    def has_one_agent():
        return len(requests.get(f"{cluster.leader()}/slaves", timeout=10).json()["slaves"]) == 1

    rows.wait("Mesos misses the agent", has_one_agent)
    restored(cluster, older)
    rows.start()
    text = rows.wait_refused()
    assert "was left by a move that the records lack" in text
    assert len(lines(source / "starts")) == 1
    return away, target


def end_between_launches(rows):
    """End the scheduler when it has received the refusal of each launch.

    Otherwise a rebuild cannot know that the last launch was refused, and asks for the volume.
    """

    def has_executors():
        known = operator_call(rows.cluster, "GET_EXECUTORS")["get_executors"].get("executors", [])
        return any(each["executor_info"]["source"] == rows.name for each in known)

    def has_tasks():
        tasks = operator_call(rows.cluster, "GET_TASKS")["get_tasks"].get("tasks", [])
        return any(task["task_id"]["value"].startswith(rows.name) for task in tasks)

    # Without offers no launch begins, so none is cut off while it fetches its executor.
    agents = [{"agent_id": {"value": each}} for each in rows.cluster.agent_ids().values()]
    for agent in agents:
        operator_call(rows.cluster, "DEACTIVATE_AGENT", **agent)
    try:
        rows.wait("the last launch is refused", lambda: not has_tasks() and not has_executors())
        rows.end()
    finally:
        for agent in agents:
            operator_call(rows.cluster, "REACTIVATE_AGENT", **agent)


@pytest.fixture
def moving(cluster, tmp_path):
    """A service whose test switches an agent off."""
    with serving(cluster, tmp_path, definition()) as rows:
        yield rows
    for agent in cluster.agents:
        if agent.number not in cluster.agent_ids():
            cluster.agent_start(agent.number)
            cluster.wait_for_agents([agent.number])


def test_the_source_of_a_move_is_refused_and_a_rebuild_finds_the_target(moving, tmp_path):
    cluster, source = moving.cluster, moving.data()
    away, target = meet_the_source_of_a_move(moving)
    advice = moving.ways_out()["by-hand"]["text"]
    assert "`--rebuild SERVICE` and an unused path in `--zookeeper`" in advice
    end_between_launches(moving)
    service = {**definition(), "name": moving.name}
    options, path = ("--rebuild", moving.name), f"{cluster.zookeeper_address}/rebuilt"
    with Rows(cluster, tmp_path, service, options, zookeeper=path, port=8081).start() as rebuilt:
        assert rebuilt.exit_code() == CANNOT_REBUILD
        assert "If that agent is away, wait until it is back" in rebuilt.log

        cluster.agent_start(away.number)
        cluster.wait_for_agents([away.number])
        rebuilt.start()
        rebuilt.wait("it starts on the target", lambda: len(lines(target / "starts")) == 3)
        rebuilt.wait("it knows the stamp", lambda: rebuilt.volume()["stamp"]["state"] == "stamped")
        assert rebuilt.data() == target
        assert len(lines(source / "starts")) == 1


def test_the_source_of_a_move_can_be_accepted(moving):
    source = moving.data()
    meet_the_source_of_a_move(moving)
    with moving.starting_again():
        moving.take_way_out("accept")
    assert len(lines(source / "starts")) == 2
    moving.assert_stamped()
