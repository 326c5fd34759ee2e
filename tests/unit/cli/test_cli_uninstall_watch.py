"""`--watch` of an uninstall ends well only when the scheduler says that nothing is left."""

import json
from contextlib import ExitStack
from dataclasses import replace

import pytest

from holdfast.core.records.uninstall import ForgottenReservation, Uninstalling, UntouchedResource
from holdfast_cli.admin import uninstall_watch
from holdfast_cli.display import watch
from tests.unit.api.many import ManySource
from tests.unit.api.pictures import NOW, SERVICE, Source, all_well, framework
from tests.unit.api.serving import multi_app, serving, single_app

NAME = SERVICE.name
BEGUN = Uninstalling(NOW)
DONE = Uninstalling(NOW, deregistering=True, done=True)
ABANDONED = replace(DONE, forgotten=(ForgottenReservation("etcd-1", "host-2", ("volume-1",), NOW),))


def at(record):
    """Its plan is COMPLETE all the time, which proves nothing."""
    return replace(all_well(), uninstalling=record)


@pytest.fixture
def then(monkeypatch):
    """Have the source show these views, one after each pause of the watch."""

    def then(source, *views):
        left = iter(views)
        monkeypatch.setattr(
            watch, "sleep", lambda _: setattr(source, "view", next(left, views[-1]))
        )

    return then


def test_it_follows_its_own_order_until_all_is_gone(run, source, then):
    source.view, answer = all_well(), source.reply

    def reply(command):
        source.view = at(BEGUN)
        return answer(command)

    source.reply = reply
    then(source, at(replace(BEGUN, deregistering=True)), at(DONE))
    result = run("uninstall", "--yes-uninstall", NAME, "--watch", "--json")
    assert result.exit_code == 0, result.output
    _answer, *plans = map(json.loads, result.stdout.splitlines())
    assert [each["status"] for each in plans] == ["IN_PROGRESS", "COMPLETE"]
    assert (source.view, len(source.commands)) == (at(DONE), 1)


@pytest.mark.parametrize(
    ("end", "code", "words"),
    [
        (DONE, 0, "records are gone"),
        (
            replace(DONE, left=(UntouchedResource("v", "volume", 1, "host-9", "other"),)),
            0,
            "records are gone",
        ),
        (
            replace(DONE, left=(UntouchedResource("v", "volume", 1, "host-9", None),)),
            6,
            "volume v on host-9",
        ),
        (ABANDONED, 6, "volume-1 of etcd-1 on host-2: given up"),
        (None, 6, "installed anew"),
    ],
)
def test_one_that_has_begun_is_followed_without_a_question(run, source, then, end, code, words):
    source.view = at(BEGUN)
    then(source, at(end))
    result = run("uninstall", "--watch")
    assert (result.exit_code, words in result.output, source.commands) == (code, True, [])


def test_a_timeout(run, source):
    source.view = at(BEGUN)
    assert run("uninstall", "--watch", "--timeout", "0.01").exit_code == 10


@pytest.mark.parametrize(("views", "code"), [([], 3), ([at(DONE)], 0)])
def test_a_scheduler_that_exits_proves_nothing_and_undoes_no_proof(run, monkeypatch, views, code):
    source, left = Source(at(BEGUN)), list(views)
    with ExitStack() as server:
        url = server.enter_context(serving(single_app(source)))

        def pause(_seconds):
            if left:
                source.view = left.pop()
            else:
                server.close()

        monkeypatch.setattr(watch, "sleep", pause)
        monkeypatch.setattr(uninstall_watch, "SILENT_SECONDS", 0.0)
        result = run("uninstall", "--watch", at=url)
    assert (result.exit_code, "SDK_UNINSTALL=true" in result.stderr) == (code, bool(code))


def test_a_service_that_leaves_a_framework_of_many(run, then):
    source = ManySource()
    begun = replace(source.view, services={NAME: at(BEGUN)})
    with serving(multi_app(source)) as url:
        for removed, code in (({NAME: DONE}, 0), ({NAME: ABANDONED}, 6), ({}, 6)):
            then(source, replace(framework(), removed=removed))
            source.view = begun
            assert run("service", "remove", NAME, "--watch", at=url).exit_code == code
            source.view = begun
            own = f"{url}/v1/service/team__etcd.prod"
            assert run("uninstall", "--watch", at=own).exit_code == code
