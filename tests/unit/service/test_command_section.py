"""The keys `args`, `entrypoint` and `user`, from svc.yml to the launch."""

from dataclasses import replace

import pytest

from holdfast.core.launch.entry import entry_of
from holdfast.core.launch.executor_release import features_required_by
from holdfast.service.differences import differences
from holdfast.service.encode import from_json, to_json
from holdfast.service.model.images import ImageConfig, ImagePin
from holdfast.service.one_off import work_changes
from holdfast.service.problems import ServiceError
from holdfast.service.redact import redacted
from holdfast.service.shown_definition import shown_definition
from tests.unit.service.definitions import model


def text(keys="", image="image: db, ", user="root"):
    task = f"{{cpus: 1, memory: 32, {keys}}}"
    return f"name: a\nscheduler: {{user: {user}}}\npods: {{db: {{{image}tasks: {{t: {task} }} }} }}"


@pytest.mark.parametrize("keys", ["", "args: []", "kill-signal: SIGTERM", "cmd: x, user: '7:8'"])
def test_earlier_releases_refuse_what_they_would_misread(keys):
    service = model(text(keys))
    assert to_json(service)["requires"] == ["docker-images"]
    assert from_json(to_json(service)) == service
    assert "entry" in features_required_by(service.pod("db"), service.pod("db").task("t"))


def test_a_cmd_alone_is_launched_as_before():
    pod = model(text("cmd: x")).pod("db")
    assert entry_of(pod, pod.task("t")) is None


def test_a_cmd_with_mounts_has_them_checked_and_ignores_the_user_of_the_image():
    pod = model(text("cmd: x, volume: {path: /db, size: 1}")).pod("db")
    assert entry_of(pod, pod.task("t")).user == "root"


def test_the_launch_has_the_keys_and_the_config():
    pod = model(text("args: [--save, '', 010], kill-signal: SIGTERM")).pod("db")
    pin = ImagePin("sha256:1", config=ImageConfig(user="db", stop_signal="INT"))
    entry = entry_of(replace(pod, pin=pin), pod.task("t"))
    assert (entry.args, entry.stop_signal) == (("--save", "", "010"), "SIGTERM")
    assert (entry.config["User"], entry.config["StopSignal"]) == ("db", "INT")


@pytest.mark.parametrize(
    ("definition", "message"),
    [
        (text("cmd: x, args: [y]"), "args: cannot be used with `cmd`"),
        (text("cmd: "), "cmd: has no value"),
        (text("args: x y"), "one for each argument"),
        (text("args: [[x]]"), "expected a text"),
        (text("entrypoint: ['']"), "names no program"),
        (text("user: 'a:b:c'"), "expected USER or USER:GROUP"),
        (text("cmd: x, user: db", image=""), "use `scheduler.user`"),
        (text("user: 0", user="nobody"), "cannot become '0'. Remove this key"),
    ],
)
def test_refusals(definition, message):
    with pytest.raises(ServiceError, match=message):
        model(definition)


def test_other_arguments_are_other_work():
    old, new = model(text("args: [a]")), model(text("args: [b]"))
    assert list(differences(old, new)) == ["db.t.args"]
    assert work_changes(old.pod("db"), new.pod("db"), "t") == ("args",)


def test_passwords_in_arguments_are_not_shown():
    definition = text("args: [--requirepass, hunter2, '--password=hunter2', --port, 6379]")
    for shown in (str(redacted(to_json(model(definition)))), shown_definition(definition, {}).yaml):
        assert "hunter2" not in shown
        assert "6379" in shown
