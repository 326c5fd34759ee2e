"""The requests that `./package upgrade` writes for Marathon, and what it refuses."""

import json
from pathlib import Path

import pytest

from holdfast.releases import FEATURES
from holdfast_cli.start.dcos_package import PackageError
from holdfast_package import package, render, upgrade
from holdfast_package.artifacts import Artifact
from tests.releases.table import RELEASES
from tests.unit.packaging.test_render import FILES, HERE, URL

VERSION = "2026-01-02T03:04:05.000Z"
OPTIONS = {"security": {"unprotected": True}, "nodes": {"mem": 128}}


def release(version):
    files = FILES | {
        "scheduler": Artifact(Path(f"holdfast-scheduler-{version}.pex"), ""),
        "runtimes": Artifact(Path(f"holdfast-runtimes-{version}.tar"), ""),
        "services": Artifact(Path(f"holdfast-services-{version}.tar.gz"), ""),
    }
    return package.definition(package.read(HERE), files, URL) | {"version": version}


def installed():
    return render.app(release("1.0"), OPTIONS, source=URL) | {"version": VERSION}


def test_a_package_keeps_its_options_and_what_was_edited_in_marathon():
    app = installed() | {"mem": 2048}
    app["env"] |= {"NODE_COUNT": "5", "TASKCFG_ALL_A": "b"}
    written = upgrade.requests(app, release("2.0"), {"nodes": {"cpus": 2}})
    after = app | written["upgrade.json"]
    assert (after["mem"], after["env"]) == (2048, app["env"] | {"NODE_CPUS": "2"})
    options = OPTIONS | {"nodes": {"mem": 128, "cpus": 2}}
    assert render.installed(after["labels"]) == (release("2.0"), options)
    assert "./holdfast-scheduler-2.0.pex services/" in after["cmd"]
    assert "./holdfast-scheduler-2.0.pex --roll-back services/" in written["roll-back.json"]["cmd"]
    assert written["former.json"] == {"version": VERSION}


def test_an_app_of_ones_own_changes_only_in_the_files_of_holdfast():
    other = {"uri": "http://other/etcd-0.1.0.tar.gz"}
    fetch = [other, {"uri": "http://old/holdfast-scheduler-0.1.0.pex", "executable": True}]
    app = {"cmd": "./holdfast-scheduler-0.1.0.pex a-0.1.0.yml", "fetch": fetch, "version": VERSION}
    assert upgrade.requests(app, release("2.0"), {})["upgrade.json"] == {
        "cmd": "./holdfast-scheduler-2.0.pex a-0.1.0.yml",
        "fetch": [other, {"uri": f"{URL}/holdfast-scheduler-2.0.pex", "executable": True}],
        "healthChecks": [],
    }


def test_the_plain_app_gets_all_new_files_and_loses_the_check_of_the_service():
    app = json.loads((HERE.parent / "deploy" / "marathon.json").read_text())
    own = {"protocol": "COMMAND", "command": {"value": "test -d credentials"}}
    app |= {"version": VERSION, "healthChecks": [{"path": "/v1/health"}, own]}
    changes = upgrade.requests(app, release("2.0"), {})["upgrade.json"]
    assert changes["healthChecks"] == [own]
    uris = release("2.0")["resource"]["assets"]["uris"]
    assert {item["uri"] for item in changes["fetch"]} == set(uris.values())


def test_a_package_keeps_the_defaults_that_it_was_installed_with():
    later = release("2.0")
    later["config"]["properties"]["service"]["properties"]["user"]["default"] = "nobody"
    later["config"]["properties"]["nodes"]["properties"]["mem"]["default"] = 1
    changes = upgrade.requests(installed(), later, {})["upgrade.json"]
    assert changes["env"] == installed()["env"]
    assert render.installed(changes["labels"])[1] == OPTIONS | {"service": {"user": "root"}}


@pytest.mark.parametrize(
    ("edits", "options", "words"),
    [
        ({"cmd": "sleep 1"}, {}, "starts no holdfast-scheduler"),
        ({"cmd": "./holdfast-scheduler-2.0.pex"}, {}, "already runs"),
        ({"cmd": "./holdfast-scheduler-1.0.pex other.yml"}, {}, "edited in Marathon"),
        ({"fetch": []}, {}, "edited in Marathon"),
        ({"fetch": [], "labels": {}}, {}, "has no holdfast-scheduler"),
        ({"labels": {"DCOS_PACKAGE_NAME": "holdfast"}}, {}, "cannot be read"),
        ({"labels": {}}, OPTIONS, "has no options"),
        ({}, {"service": {"name": "other"}}, "change the name"),
        ({}, {"nodes": {"count": 0}}, "less than the minimum"),
    ],
)
def test_what_cannot_be_upgraded_is_refused(edits, options, words):
    with pytest.raises(PackageError, match=words):
        upgrade.requests(installed() | edits, release("2.0"), options)


def test_the_app_is_read_from_marathon_and_from_dcos(tmp_path):
    file = tmp_path / "app.json"
    of_dcos = installed()
    of_dcos["env"][""] = {"secret": "credentials"}
    for body in ({"app": installed()}, of_dcos):
        file.write_text(json.dumps(body))
        assert upgrade.read_app(file) == installed()
    file.write_text('{"message": "App does not exist"}')
    with pytest.raises(PackageError, match="expected a scheduler's app"):
        upgrade.read_app(file)


def test_the_package_offers_no_downgrade_to_a_release_that_refuses_new_reservations():
    readers = {each.version for each in RELEASES if each.format >= FEATURES["reservation-labels"]}
    assert set(release("2.0")["downgradesTo"]) <= readers
