"""`update history`, `diff` and `rollback`, with the real command line, API and core."""

import json
import random
from pathlib import Path
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from holdfast import __version__
from holdfast.api.app import create_app
from holdfast.api.auth.credentials import Role
from holdfast.api.context import Context
from holdfast.core import effects as ef
from holdfast.core.framework.config import framework_of
from holdfast.core.updates import history
from holdfast.daemon.starting import announced, hear
from holdfast.service.image_pins import CheckedImages, kept_pins
from holdfast.service.model import ImageConfig, ImagePin
from holdfast.state.memory import MemoryStore
from holdfast_cli.client.connection import Connection
from holdfast_cli.dcos_plugin import cosmos
from tests.unit.api.serving import serving
from tests.unit.cli.test_cli_settings import (
    INVALID,
    MANY,
    OURS,
    SVC_YML,
    THEIRS,
    Schedulers,
    start_of,
)
from tests.unit.core.test_plan_engine import deployed

REGISTRY = {}
VOLUME = "        volume: {path: data, type: ROOT, size: 50}\n"
CONFIG = "        configs: {main: {template: db.conf, dest: db.conf}}\n"


def resolve(spec, earlier, _policy, pull, **_keys):
    (pod,) = spec.pods
    if not pull and kept_pins(spec, earlier):
        return CheckedImages()
    if pod.image not in REGISTRY:
        return CheckedImages(refused={pod.type: "is not in the registry"})
    config = ImageConfig(cmd=(pod.image,))
    return CheckedImages({pod.type: ImagePin(REGISTRY[pod.image], config=config)})


@pytest.fixture(scope="module")
def served():
    single, many, images = Schedulers(), Schedulers(), SimpleNamespace(check=resolve)
    framework = framework_of(start_of(OURS, {"OWNER": "ann"}).definition)
    of_single = create_app(Context(single, framework, settings=single.own, images=images))
    of_many = create_app(Context(many, MANY, many=True, images=images))
    with serving(of_single) as single.url, serving(of_many) as many.root:
        yield single, many


@pytest.fixture(autouse=True)
def _folder(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    Path("svc.yml").write_text(SVC_YML)


@pytest.fixture
def single(served):
    db = served[0]
    db.store, db.take_over = MemoryStore(), lambda: db.lead(THEIRS, COUNT="7")
    db.lead(COUNT="2")
    return db


@pytest.fixture
def many(served):
    db = served[1]
    db.store, db.url, db.take_over = MemoryStore(), db.root, lambda: db.begin(MANY)
    db.begin(MANY)
    db.run("service add svc.yml -o OWNER=ann -o COUNT=2")
    db.url += "/v1/service/db"
    return db


@pytest.fixture(params=["single", "many"])
def db(request):
    return request.getfixturevalue(request.param)


def revisions(db, key):
    return [each[key] for each in json.loads(db.run("update history --json"))["revisions"]]


def update_to(db, text, options="-o COUNT=2"):
    Path("svc.yml").write_text(text)
    return db.run(f"update start svc.yml {options}")


def stored(db):
    return {path: each for path, each in db.store.load().items() if ":revisions/" in path}


def with_data(single, text, **variables):
    """Let the service run with this file, as an earlier release has left it."""
    single.store = deployed(start_of(OURS, {"OWNER": "ann", **variables}, text).definition).store
    single.store.commit([(path, None) for path in stored(single)])
    single.lead(text=text, **variables)


def test_a_change_is_shown_and_undone_after_a_takeover(db):
    for command in ("diff", "start --dry-run", "start"):
        assert db.runs == (2, 32)
        said = db.run(f"update {command} -o MEM=600")
        assert "settings.MEM: 32 -> 600 (from -o)\ndb.server.memory: 32 -> 600\n" in said
    assert {"db:target", "db:revisions/2"} <= {e.path for e in db.effects if type(e) is ef.Write}
    updated = db.now
    db.take_over()
    assert (revisions(db, "by")[1], revisions(db, "at")[1]) == ("anonymous", updated)
    assert "memory: 32 -> 600" in db.run("update history")
    assert "memory: 600 -> 32" in db.run("update diff --to 1")
    db.run("update rollback --dry-run")
    assert db.runs == (2, 600)
    assert "Rollback to revision 1" in db.run("update rollback")
    db.take_over()
    assert (db.runs, db.listed()["MEM"]["value"]) == ((2, 32), "32")
    db.run("update start -o COUNT=3 -e LEVEL=debug")
    assert (db.runs, db.task.env["LEVEL"]) == ((3, 32), "debug")
    assert "nothing was changed" in db.run("update rollback 4")
    assert revisions(db, "cause") == ["install", "update", "rollback to 1", "update"]


def test_a_setting_without_effect_is_undone(db):
    db.run("update start -o LATER=x")
    assert "settings.LATER: x -> unused" in db.run("update rollback")
    assert db.listed()["LATER"]["value"] == "unused"


@pytest.mark.parametrize("leads", [True, False])
def test_a_start_is_a_revision_and_its_repetition_undoes_no_rollback(single, leads):
    if leads:
        single.lead(COUNT="2", MEM="64")
    else:
        single.lead(THEIRS, COUNT="2")
        told = announced(start_of(OURS, {"OWNER": "ann", "COUNT": "2", "MEM": "64"}))
        hear(single.step, single.now, {"version": __version__, "start": told})
    assert f"{OURS}  scheduler start  settings.MEM: 32 -> 64" in single.run("update history 2")
    single.run("update rollback")
    single.lead(COUNT="2", MEM="64")
    assert single.runs == (2, 32)


def test_secrets_and_files_return_but_no_secret_is_shown(db):
    text, said = SVC_YML.replace("serve ", "serve -x{{PW}} ") + CONFIG, ""
    for n in (1, 2):
        Path("db.conf").write_text(f"size {n}\nrequirepass hunter{n}a\npassword: hunter{n}b\n")
        said += update_to(db, text, f"-o 'PW=hunter&{n}' -e API_TOKEN=hunter{n}c")
        said += db.run(f"update start -e URL=db://me:hunter{n}d@host -e MYSQL_PWD=hunter{n}e")
    db.take_over()
    for command in (
        "history --json",
        "diff --from 1",
        "diff --from 3",
        "rollback 3",
        "start -o MEM=64",
    ):
        said += db.run(f"update {command}")
    assert "hunter" not in said
    assert "env.DB_PASSWORD: (not shown) -> (not shown)" in said
    assert "    -size 1\n" in said
    assert (db.task.env["DB_PASSWORD"], db.task.configs[0].content[:6]) == ("hunter&1", "size 1")


def test_a_short_value_is_shown_although_a_password_contains_it(db):
    said = db.run("update start -e API_TOKEN=hunter42 -e WORKERS=4")
    assert "settings.TASKCFG_ALL_WORKERS: (not set) -> 4" in said
    assert "hunter" not in said


def test_a_template_that_an_option_names_is_read_again(db):
    Path("db.conf").write_text("old")
    update_to(db, SVC_YML + CONFIG.replace("db.conf", "'{{{LATER}}}'", 1), "-o LATER=db.conf")
    Path("db.conf").write_text("new")
    db.run("update start -o LATER=db.conf")
    assert db.task.configs[0].content == "new"
    assert "gone.conf" in db.run("update start -o LATER=gone.conf", INVALID)


def test_the_digest_returns_although_the_tag_has_moved(db):
    REGISTRY.clear()
    REGISTRY["db:1"] = "sha256:aa"
    update_to(db, SVC_YML.replace("    tasks:", "    image: db:1\n    tasks:"))
    REGISTRY["db:1"] = "sha256:bb"
    assert "db.image-digest: sha256:aa -> sha256:bb" in db.run("update start --pull")
    assert "is not in the registry" in db.run("update rollback", INVALID)
    REGISTRY["db:1@sha256:aa"] = "sha256:aa"
    db.run("update rollback")
    db.run("update start -o MEM=64")
    assert db.view.services["db"].service.pods[0].image_reference.endswith("@sha256:aa")


def test_a_rollback_that_removes_an_instance_needs_the_name(single):
    text = SVC_YML.replace("    tasks:", "    allow-decommission: true\n    tasks:") + VOLUME
    update_to(single, text, "-o COUNT=1")
    earlier = stored(single)
    with_data(single, text, COUNT="2")
    single.store.commit(list(earlier.items()))
    single.lead(text=text, COUNT="2")
    assert revisions(single, "cause") == ["install", "update", "found running"]
    refusal = single.run("update rollback 1 --json", INVALID)
    assert "data on this volume would be lost" in refusal
    assert "To undo only the other changes" in refusal
    assert "--confirm db" in single.run("update rollback --json", 2)
    single.run("update rollback --confirm other", 2)
    assert single.runs == (2, 32)
    single.run("update rollback --confirm db")
    assert single.runs == (1, 32)


def test_a_rollback_keeps_a_grown_volume_and_obeys_the_rules_of_the_service(single):
    rule = "validation: [{path: pods.db.tasks.server.env.MAJOR, only-grows: true}]\n"
    text = SVC_YML + "          MAJOR: {{NUM_TOKENS}}\n" + VOLUME + rule
    update_to(single, text, "-o NUM_TOKENS=3")
    single.run("update start -o NUM_TOKENS=4")
    earlier, grown = stored(single), text.replace("size: 50", "size: 80")
    with_data(single, grown, COUNT="2")
    single.store.commit(list(earlier.items()))
    single.lead(text=grown, COUNT="2")
    assert "can only grow" in single.run("update rollback 2", INVALID)
    said = single.run("update rollback")
    assert ("size: 80 -> 50" in said, "db-0  nothing" in said) == (True, True)


def test_history_begins_with_what_an_earlier_release_has_stored(single):
    update_to(single, SVC_YML.replace("serve ", "serve -x{{PW}} "), "-o MEM=64 -o PW=hunter2")
    single.store.commit([(path, None) for path in stored(single)])
    single.lead(COUNT="2")
    assert revisions(single, "at") == [None]
    assert "Give the file" in single.run("update start -o MEM=128", 5)
    assert "has not kept the value of PW" in single.run("update start svc.yml -o MEM=", INVALID)
    said = single.run("update start svc.yml -o MEM=128 -o PW=other") + single.run("update rollback")
    assert "hunter2" not in said
    assert (single.runs, single.listed()["MEM"]["value"]) == ((2, 64), "64")
    assert not any("requires" in each for each in stored(single).values())


def test_the_history_is_bounded(single, monkeypatch):
    monkeypatch.setattr(history, "MOST_REVISIONS", 3)
    monkeypatch.setattr(history, "MOST_BYTES", 20_000)
    for size, kept in (
        (1, "12"),
        (2, "123"),
        (4000, "234"),
        (4001, "345"),
        (4002, "56"),
        (9000, "567"),
    ):
        Path("db.conf").write_text(random.Random(1).randbytes(size).hex())
        update_to(single, SVC_YML + CONFIG)
        assert sorted(stored(single)) == [f"db:revisions/{number}" for number in kept]
    single.run("update rollback")
    assert "too large to keep" in single.run("update rollback", 5)


@pytest.mark.parametrize(
    ("command", "code", "said"),
    [
        ("rollback", 4, "no earlier revision"),
        ("rollback 9", 4, "no revision 9. It has: 1."),
        ("history 9", 4, "no revision 9"),
        ("diff --from 9", 4, "no revision 9"),
        ("diff svc.yml --from 1", 2, "either"),
        ("start", 2, "Missing argument"),
        ("start -o CUONT=3", INVALID, "did you mean 'COUNT'"),
        ("start -o OWNER=", INVALID, "is required"),
    ],
)
def test_a_mistake_changes_nothing(single, command, code, said):
    assert said in single.run(f"update {command}", code)
    assert revisions(single, "revision") == [1]


@pytest.mark.parametrize("command", ["history", "rollback", "diff --to 1", "start -o MEM=64"])
def test_an_older_scheduler_is_named(single, monkeypatch, command):
    monkeypatch.setattr("holdfast_cli.earlier_releases.schedulers._format_of", lambda _: 11)
    assert "older than 0.17.0" in single.run(f"update {command}", 6)


def test_the_output_of_describe_leads_to_the_svc_yml(db):
    Path("described.json").write_text(db.run("describe"))
    said = db.run("validate described.json", INVALID)
    assert ("describe --svc-yml" in said, "1 error" in said) == (True, True)
    assert db.run("describe --svc-yml") == SVC_YML


def test_a_reader_gets_the_svc_yml_without_its_passwords(db, monkeypatch):
    update_to(db, SVC_YML.replace("'{{{PW}}}'", "hunter2"))
    reader = SimpleNamespace(get=lambda: Role.READ_ONLY)
    monkeypatch.setattr("holdfast.api.routes.known_settings.caller_role", reader)
    said = db.run("describe --svc-yml")
    assert ("hunter2" in said, "secret values are hidden" in said) == (False, True)


def test_with_cosmos_a_rollback_says_what_to_set(single):
    single.lead(COUNT="2", MEM="64")
    done = CliRunner().invoke(cosmos.update, ["rollback"], obj=Connection(single.url))
    assert (done.exit_code, single.runs) == (5, (2, 64))
    assert "settings.MEM: 64 -> 32" in done.output


@pytest.mark.slow
def test_a_ready_made_service_gets_the_templates_that_a_setting_switches_on(many):
    many.url = many.root
    many.run("service add redis -o DRILLS=false")
    many.url += "/v1/service/redis"
    many.run("update start -o DRILLS=true")
    assert many.view.services["redis"].service.drills.probe.files


def test_a_rollback_returns_to_an_image_that_runs_by_its_tag(single):
    REGISTRY.update({"db:1": "", "db:2": ""})
    for tag in (1, 2):
        update_to(single, SVC_YML.replace("    tasks:", f"    image: db:{tag}\n    tasks:"))
    single.run("update rollback")
    assert single.view.services["db"].service.pods[0].image_reference == "db:1"


def test_a_private_key_in_a_template_is_hidden(single):
    for n in (1, 2):
        key = f"-----BEGIN PRIVATE KEY-----\n{f'hunter{n}A' * 8}\n-----END PRIVATE KEY-----"
        Path("db.conf").write_text(f"{key}\nsize {n}\n")
        update_to(single, SVC_YML + CONFIG)
    assert "hunter" not in single.run("describe")
    said = single.run("update history --json")
    assert ("hunter" in said, "+size 2" in said) == (False, True)
