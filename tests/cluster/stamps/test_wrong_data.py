"""No task starts on another or an older directory, and each way out works as it is printed."""

import os
import shutil

import pytest

from holdfast_executor.contract.stamp import ATTRIBUTE
from tests.cluster.moving import agent_of
from tests.cluster.stamps.rows import (
    copy,
    definition,
    lines,
    needs_restic,
    serving,
    stamp_on,
    with_backups,
)


def aside(data):
    """Return where the test keeps the right directory: on the same mount, outside the volumes."""
    return data.parents[3] / f"aside-{data.name}"


def swap_for_empty(rows):
    """Stop the instance, and put an empty directory in the place of its volume."""
    data = rows.data()
    with rows.stopped():
        data.rename(aside(data))
        data.mkdir()
    return data


def accepts_in_audit_log(rows):
    commands = rows.type("events", "--kind", "command").splitlines()
    return [line for line in commands if "accept" in line]


def test_a_swapped_directory_is_refused_until_the_right_one_is_back(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        rows.assert_stamped()
        data = swap_for_empty(rows)

        text = rows.wait_refused()
        assert f"should be volume {data.name}, but is an empty directory" in text
        assert "refill" not in rows.ways_out(), "no other instance has the data"
        assert (list(data.iterdir()), stamp_on(data)) == ([], None)

        with rows.starting_again():
            data.rmdir()
            aside(data).rename(data)
            rows.take_way_out("by-hand")
        assert len(lines(data / "starts")) == 2
        rows.assert_stamped()


@pytest.mark.slow
def test_the_directory_of_another_volume_is_refused_and_its_instance_replaced(cluster, tmp_path):
    service = definition(count=2, placement="hostname:UNIQUE", **{"min-serving-copies": 1})
    with serving(cluster, tmp_path, service) as rows:
        data, other = rows.data("app-0"), rows.data("app-1")
        with rows.stopped():
            data.rename(aside(data))
            copy(other, data)
        del rows.volumes.seen[data.name]  # the test has swapped it, not the scheduler
        found = stamp_on(data), lines(data / "starts")

        text = rows.wait_refused()
        assert f"should be volume {data.name}, but its stamp says that it is {other.name}" in text

        with rows.starting_again():
            rows.take_way_out("refill", "--confirm", "app-0")
        assert rows.data() != data
        rows.assert_stamped()
        assert (stamp_on(data), lines(data / "starts")) == found


@pytest.mark.slow
@needs_restic
def test_a_backup_takes_the_place_of_a_swapped_directory(cluster, tmp_path):
    backups = with_backups(command="cat data/rows", restore="cat >data/rows")
    with serving(cluster, tmp_path, definition(backups)) as rows:
        (rows.data() / "rows").write_text("saved\n")
        rows.back_up()
        data = swap_for_empty(rows)
        del rows.volumes.seen[data.name]

        rows.wait_refused()
        rows.wait("the backup is offered", lambda: "restore" in rows.ways_out())
        assert rows.ways_out()["restore"]["command"] == "holdfast restore latest:app-0"

        with rows.starting_again():
            rows.take_way_out("restore", "--confirm", "app-0")
        assert lines(rows.data() / "rows") == ["saved"]
        rows.assert_stamped()


@pytest.mark.slow
def test_a_copy_without_attributes_is_refused_until_it_is_accepted(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        accept = "pod", "restart", "app-0", "--confirm", "app-0:accept"
        assert "nothing to accept" in rows.type(*accept, fails=True)
        data = rows.data()
        with rows.stopped():
            data.rename(aside(data))
            data.mkdir()
            shutil.copyfile(aside(data) / "starts", data / "starts")
        del rows.volumes.seen[data.name]

        text = rows.wait_refused()
        assert "a copy without extended attributes" in text

        with rows.starting_again():
            rows.take_way_out("accept")
        assert len(lines(data / "starts")) == 2
        rows.assert_stamped()


@pytest.mark.slow
def test_a_machine_that_was_set_back_is_refused_until_its_data_is_accepted(cluster, tmp_path):
    with serving(cluster, tmp_path, definition()) as rows:
        agent, data, snapshot = agent_of(rows), rows.data(), tmp_path / "snapshot"
        with rows.starting_again():
            cluster.agent_kill(agent.number)
            copy(agent.work_dir, snapshot)
            cluster.agent_start(agent.number)
        (data / "rows").write_text("written after the snapshot\n")

        cluster.agent_kill(agent.number)
        shutil.rmtree(agent.work_dir)
        snapshot.rename(agent.work_dir)
        del rows.volumes.seen[data.name]
        found = stamp_on(data)
        cluster.agent_start(agent.number)

        text = rows.wait_refused()
        assert "older than it was, as after a return to a snapshot" in text
        assert " is about " in text, "it says how much time lies between"
        assert (stamp_on(data), len(lines(data / "starts"))) == (found, 1)

        # The refusal is stored.
        rows.end()
        rows.start()
        rows.wait_refused()
        assert accepts_in_audit_log(rows) == []

        with rows.starting_again():
            rows.take_way_out("accept")
        assert len(lines(data / "starts")) == 2
        assert not (data / "rows").exists()
        (entry,) = accepts_in_audit_log(rows)
        assert "app-0" in entry
        rows.restart()
        rows.assert_stamped()


@pytest.mark.slow
@needs_restic
def test_a_backup_repairs_a_volume_that_was_set_back_under_its_server(cluster, tmp_path):
    backups = with_backups(command="cat data/rows", restore="cat >data/rows")
    with serving(cluster, tmp_path, definition(backups)) as rows:
        data = rows.data()
        older = os.getxattr(data, ATTRIBUTE)
        (data / "rows").write_text("saved\n")
        rows.back_up()
        (data / "rows").write_text("")
        os.setxattr(data, ATTRIBUTE, older)

        rows.type("backup", "now")
        rows.wait("it is found", lambda: "volume-mismatch" in str(rows.conditions()))
        (text,) = (each["text"] for each in rows.conditions() if each["code"] == "volume-mismatch")
        assert text.startswith("app-0 runs on the wrong data")
        assert rows.ways_out()["restore"]["command"] == "holdfast restore latest:app-0"

        with rows.starting_again():
            rows.take_way_out("restore", "--confirm", "app-0")
        assert lines(rows.data() / "rows") == ["saved"]
