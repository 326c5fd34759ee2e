"""A scheduler dies at each write of an upgrade or a rollback, on what the releases really stored.

After each single write, whichever release starts next must find whole records or refuse them.
"""

import copy
from dataclasses import replace

import pytest

from holdfast.core.records.causes import DRAINED, cause_to_json
from holdfast.core.records.encode import pod_from_json
from holdfast.releases import BASE_FORMAT
from holdfast.state.format import SCHEMA_PATH, read_schema
from holdfast.state.store import decode, encode
from holdfast.upgrade import migration
from holdfast.upgrade.errors import CannotUpgrade
from tests.releases.captured import captures

FORMER = [each for each in captures() if each.about["format"] < BASE_FORMAT]
each_capture = pytest.mark.parametrize("capture", FORMER, ids=str)
first_capture_others_slow = pytest.mark.parametrize(
    "capture",
    [FORMER[0], *(pytest.param(each, marks=pytest.mark.slow) for each in FORMER[1:])],
    ids=str,
)


class Disk:
    """The nodes of one framework in ZooKeeper."""

    def __init__(self, capture):
        self.nodes = {path: encode(record) for path, record in capture.records.items()}
        self.nodes[SCHEMA_PATH] = capture.nodes[SCHEMA_PATH]

    @property
    def schema(self):
        return read_schema(self.nodes[SCHEMA_PATH], "here")

    @property
    def kept(self):
        return {path: raw for path, raw in self.nodes.items() if path.startswith("backup/")}

    @property
    def records(self):
        own = {SCHEMA_PATH, *self.kept}
        return {path: decode(path, raw) for path, raw in self.nodes.items() if path not in own}

    def crashes(self, plan):
        """Run a migration, and yield a copy of the disk after each single write."""
        for step in plan(self.schema, self.records, self.kept).steps:
            for path, raw in step.items():
                if raw is not None:
                    self.nodes[path] = raw
                elif self.nodes.pop(path, None) is None:
                    continue
                crashed = copy.copy(self)
                crashed.nodes = dict(self.nodes)
                yield crashed

    def run(self, plan):
        list(self.crashes(plan))
        return self

    def start(self):
        """Start the present release."""
        return self if self.schema.is_current else self.run(migration.plan_upgrade)

    def roll_back(self):
        return self.run(migration.plan_rollback)

    def change(self, kind, edit):
        """Edit the first record of that kind for which `edit` returns something."""
        for path, record in self.records.items():
            if f":{kind}" in path and edit(record):
                self.nodes[path] = encode(record)
                return path
        raise AssertionError(f"no record of {kind} fits")


def check_crashes(capture, disk, plan):
    old, new = capture.records, Disk(capture).start().records
    seen = set()
    for crashed in disk.crashes(plan):
        schema = crashed.nodes[SCHEMA_PATH]
        seen.add(schema)
        assert schema != b"1" or crashed.records == old, "a former release reads a mix"
        other = copy.deepcopy(crashed)
        assert other.roll_back().records == old, "the way back is lost"
        assert other.nodes[SCHEMA_PATH] == b"1"
        assert other.kept == {}, "a copy with secrets stays behind"
        assert crashed.start().records == new, "the next start reads a mix"
    assert len(seen) >= 2


@first_capture_others_slow
@pytest.mark.slow
def test_a_crash_at_any_write_of_the_upgrade_is_harmless(capture):
    check_crashes(capture, Disk(capture), migration.plan_upgrade)


@first_capture_others_slow
@pytest.mark.slow
def test_a_crash_at_any_write_of_the_rollback_is_harmless(capture):
    disk = Disk(capture).start()
    check_crashes(capture, disk, migration.plan_rollback)
    assert disk.kept == {}


@pytest.mark.parametrize("left_out", ["the mark", "the copy"])
def test_a_planted_bug_is_found(monkeypatch, left_out):
    replacing = migration._replacing
    if left_out == "the mark":
        monkeypatch.setattr(migration, "_replacing", lambda *given: list(replacing(*given))[1:])
    else:
        monkeypatch.setattr(migration, "_new_copy", lambda records, format_: [])
    with pytest.raises((AssertionError, CannotUpgrade)):
        check_crashes(FORMER[0], Disk(FORMER[0]), migration.plan_upgrade)


@each_capture
def test_what_the_former_release_writes_after_a_crash_is_in_the_next_copy(capture):
    *_, copied = (
        crashed
        for crashed in Disk(capture).crashes(migration.plan_upgrade)
        if crashed.nodes[SCHEMA_PATH] == b"1"
    )
    del copied.nodes[next(path for path in capture.records if "journal/" in path)]
    expected = copied.records
    assert copied.start().roll_back().records == expected != capture.records


def running_task(pod):
    return next((task for task in pod["tasks"] if task["state"] == "TASK_RUNNING"), None)


@each_capture
def test_a_rollback_keeps_the_task_that_was_launched_since(capture):
    def relaunch(pod):
        if (task := running_task(pod)) is not None:
            task["id"] = "launched-since"
            pod["executor"] = {"executor_id": {"value": "started-since"}}
        return task

    disk = Disk(capture).start()
    disk.change("pods/", relaunch)
    (pod,) = [each for each in disk.roll_back().records.values() if b"-since" in encode(each)]
    assert running_task(pod)["id"] == "launched-since"
    assert pod["executor"] == {"executor_id": {"value": "started-since"}}


def there_and_back(disk, edit):
    """Edit an instance with a running task; return it after a rollback and another upgrade."""

    def edited(pod):
        if (task := running_task(pod)) is not None:
            edit(pod, task)
        return task

    path = disk.change("pods/", edited)
    before = pod_from_json(disk.records[path])
    return before, pod_from_json(disk.roll_back().start().records[path])


@each_capture
def test_a_rollback_keeps_that_a_volume_has_data_if_the_last_launch_was_dropped(capture):
    def dropped(pod, _):
        pod["reservation"]["used"] = True
        for task in pod["tasks"]:
            task.update(id=f"again-{task['id']}", state="TASK_DROPPED")

    def first_launch(pod):
        pod["tasks"] = [task for task in pod["tasks"] if task["state"] == "TASK_RUNNING"]
        if "used" in (pod["reservation"] or ()):
            pod["reservation"]["used"] = False

    disk = Disk(capture)
    for path, record in disk.records.items():
        if "pods/" in path:
            first_launch(record)
            disk.nodes[path] = encode(record)
    _, after = there_and_back(disk.start(), dropped)
    assert after.may_hold_data


@each_capture
@pytest.mark.parametrize(
    "since",
    [
        {"state": "TASK_KILLED", "message": cause_to_json(DRAINED), "since": 4e9},
        {"stopping": {"code": "operator_restart", "text": "restarted by the operator"}},
        {"id": "again", "ip": "192.0.2.7", "certified": {"ends": 4e9, "signer": "another"}},
    ],
    ids=["drained", "stopping", "relaunched"],
)
def test_a_rollback_keeps_what_became_of_a_task(capture, since):
    before, after = there_and_back(Disk(capture).start(), lambda _, task: task.update(since))
    assert [replace(task, last_failure=None) for task in after.tasks] == [
        replace(task, last_failure=None) for task in before.tasks
    ]


@each_capture
def test_a_task_launched_since_inherits_nothing_of_the_launch_before(capture):
    disk = Disk(capture)
    for path, record in disk.records.items():
        if "pods/" in path and (task := running_task(record)):
            task.update(stopping="restarted by the operator", confirmed_stopped=True)
            disk.nodes[path] = encode(record)

    def relaunch(_, task):
        task.update(id="again", stopping=None)
        del task["confirmed_stopped"]

    _, after = there_and_back(disk.start(), relaunch)
    (task,) = [task for task in after.tasks if task.id == "again"]
    assert (task.stop_cause, task.confirmed_stopped) == (None, False)


def test_the_copy_of_an_earlier_upgrade_is_never_used():
    first, second = (each for each in FORMER if each.kind == "single")
    disk = Disk(first)
    disk.nodes |= Disk(second).start().kept
    assert disk.start().roll_back().records == first.records


def another_volume(pod):
    for volume in pod["reservation"]["volumes"] if pod["reservation"] else ():
        volume["id"] = "another"
        return True
    return False


def another_definition(pod):
    for task in pod["tasks"]:
        task["config"] = "another"
    return running_task(pod)


@each_capture
@pytest.mark.parametrize(
    ("kind", "edit"),
    [
        ("pods/", another_volume),
        ("pods/", another_definition),
        ("target", lambda target: target.update(id="another") or True),
        ("retired/", lambda retired: retired.update(id="another") or True),
    ],
)
def test_a_rollback_is_refused_after_a_change_that_the_copy_lacks(capture, kind, edit):
    disk = Disk(capture).start()
    path = disk.change(kind, edit)
    with pytest.raises(CannotUpgrade, match=f"has changed since the upgrade \\({path}\\)"):
        disk.roll_back()


@each_capture
def test_unused_definitions_and_the_same_one_in_other_words_allow_the_rollback(capture):
    disk = Disk(capture).start()
    for path in list(disk.nodes):
        if ":configs/" in path and not path.startswith("backup/"):
            del disk.nodes[path]
    if capture.kind == "multi":
        disk.change("definition", lambda sent: sent.update(yaml=f"{sent['yaml']}# again") or True)
    assert disk.roll_back().records == capture.records


def test_a_record_of_an_unknown_kind_forbids_the_rollback():
    disk = Disk(FORMER[0]).start()
    disk.nodes["db:moves/db-0"] = b"{}"
    with pytest.raises(CannotUpgrade, match="db:moves/db-0"):
        disk.roll_back()


def test_a_copy_with_a_missing_record_is_never_used():
    disk = Disk(FORMER[0]).start()
    del disk.nodes[next(path for path in disk.kept if "pods" in path)]
    with pytest.raises(CannotUpgrade, match="is incomplete"):
        disk.roll_back()


def test_records_on_which_both_former_releases_have_run_are_refused():
    first, second = (each for each in FORMER if each.kind == "single")
    disk = Disk(second)
    disk.nodes["target"] = encode(first.records["target"])
    with pytest.raises(CannotUpgrade, match=r"0\.1\.0 wrote the record target"):
        disk.start()
