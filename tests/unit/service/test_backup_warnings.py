"""A section of `backups` that is valid, and does less than it seems to, gets a warning."""

import pytest

from holdfast.service.load import read_definition
from holdfast.service.problems import ServiceError
from holdfast.service.update_preview import preview_update
from tests.unit.service.definitions import model, read_template

SVC_YML = """\
name: db
pods:
  db:
    count: 1
    volume: {{path: data, type: ROOT, size: 100}}
    host-volumes: {{log: {{host-path: /log, container-path: wal, mode: {mode}}}}}
    tasks:
      server: {{goal: RUNNING, cmd: serve, cpus: 1, memory: 64}}
backups:
  nightly:
    pod: db
    to: archive
    snapshot: stop
    schedule: {schedule}
"""


def warnings(schedule="17 2 * * *", mode="RO", path="wal"):
    text = SVC_YML.format(schedule=schedule, mode=mode).replace("path: wal", f"path: {path}")
    found = read_definition(text, source="svc.yml", read_template=read_template, environment={})
    return [(each.line, each.message) for each in found.warnings]


@pytest.mark.parametrize(
    ("schedule", "words"),
    [
        ("", "is empty"),
        ("''", "is empty"),
        ("0 0 3 * * *", "the first is the second"),
        ("'*/90 * * * *'", "not mean every 90 minutes"),
        ("0 */36 * * *", "not mean every 36 hours"),
    ],
)
def test_a_schedule_that_may_mean_something_else(schedule, words):
    ((line, message),) = warnings(schedule)
    assert (line, words in message) == (14, True)


@pytest.mark.parametrize("schedule", ["'*/15 * * * *'", "0 */24 * * 0L", "0 1-23/2 */2 * *"])
def test_a_usual_schedule_has_none(schedule):
    assert warnings(schedule) == []


def test_a_snapshot_leaves_out_a_host_volume_that_the_pod_may_write_to():
    assert warnings(mode="RW") == [(13, "does not save the host volume wal. A `command` can")]


def test_a_host_volume_in_a_volume_is_saved_and_overwritten_with_it():
    ((_, message),) = warnings(mode="RW", path="data/wal")
    assert "saves data/wal with the volume it is in, so a restore may OVERWRITE" in message


def test_the_warning_on_one_host_volume_hides_none_on_another():
    two = "data/wal, mode: RW}, more: {host-path: /more, container-path: more"
    assert [message[:34] for _, message in warnings(mode="RW", path=two)] == [
        "saves data/wal with the volume it ",
        "does not save the host volume more",
    ]


def test_sunday_at_the_end_of_a_range_gets_a_remedy():
    with pytest.raises(ServiceError, match="write Sunday as 7"):
        warnings("0 2 * * MON-SUN")
    assert warnings("0 2 * * MON-7") == []


def test_the_preview_of_another_command_restarts_nothing():
    old = model(SVC_YML.format(schedule="0 2 * * *", mode="RO"))
    text = SVC_YML.format(schedule="0 3 * * *", mode="RO")
    text = text.replace("snapshot: stop", "command: dump\n    restore: load")

    def previewed(text):
        (told,) = preview_update({"db-0": old.pod("db")}, model(text))
        return told.action, told.reason.rpartition(": ")[2]

    assert previewed(text) == ("nothing", "")
    assert previewed(text.replace("cmd: serve", "cmd: run")) == ("restart", "server.cmd")
    assert previewed(f"{text}    memory: 512\n") == ("resize", "backup-nightly.memory")
    assert previewed(f"{text}    cpus: 1\n") == ("resize", "backup-nightly.cpus")


def test_prune_lengthens_a_stop():
    ((line, message),) = warnings("0 2 * * *\n    prune: drop-logs")
    assert (line, "while the server is down" in message) == (15, True)


def test_prune_is_refused_beside_a_section_in_another_repository():
    text = SVC_YML.format(schedule="0 2 * * *", mode="RO") + "    prune: drop-logs\n"
    text += "  monthly: {pod: db, to: archive, snapshot: stop}\n"
    assert len(model(text).backups) == 2
    with pytest.raises(ServiceError, match=r"15: .*would not know of the backups of 'monthly'"):
        model(text.replace("to: archive, snapshot", "to: far, snapshot"))
