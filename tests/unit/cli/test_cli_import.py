"""`holdfast import`, on a small package in the format of dcos-commons and the Universe."""

import json
import shutil
import stat
from collections.abc import Callable
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest
from click.testing import Result
from hypothesis import given
from hypothesis import strategies as st

from holdfast.inputs.env_file import env_line, read_env_file
from holdfast.service.load import load
from tests.unit.api.pictures import Source

Run = Callable[..., Result]

SVC_YML = """\
name: {{QUEUE_NAME}}
pods:
  node:
    count: {{NODE_COUNT}}
    placement: '{{{NODE_PLACEMENT}}}'
    uris:
      - {{SERVER_URI}}
      - {{BOOTSTRAP_URI}}
    tasks:
      server:
        goal: RUNNING
        cmd: ./bootstrap && exec ./server
        cpus: 0.5
        memory: 256
        kill-grace-period: 10
        volume: {path: data, type: ROOT, size: 100}
        readiness-check: {cmd: ./ready, interval: 5, delay: 0, timeout: 10}
        configs:
          server: {template: "{{CONFIG_TEMPLATE_PATH}}/server.conf.mustache", dest: server.conf}
          {{#NODE_GC}}
          gc:
            template: "gc_{{NODE_GC}}.options"
            dest: gc.options
          {{/NODE_GC}}
"""
APP = """\
{
  "id": "{{service.name}}",
  "cmd": "./queue-scheduler/bin/queue ./queue-scheduler/svc.yml",
  "env": {
    "PACKAGE_NAME": "{{package-name}}",
    "PACKAGE_VERSION": "{{package-version}}",
    "QUEUE_NAME": "{{service.name}}",
    "FRAMEWORK_PRINCIPAL": "{{service.secret}}",
    {{#service.secret}}
    "DCOS_SERVICE_ACCOUNT_CREDENTIAL": { "secret": "credential" },
    {{/service.secret}}
    {{#service.password_secret}}
    "PASSWORD": { "secret": "password" },
    {{/service.password_secret}}
    "CONFIG_TEMPLATE_PATH": "queue-scheduler",
    "NODE_COUNT": "{{nodes.count}}",
    "NODE_GC": "{{nodes.gc}}",
    "NODE_PLACEMENT": "{{{nodes.placement}}}",
    "JAVA_URI": "{{resource.assets.uris.jre}}",
    "BOOTSTRAP_URI": "{{resource.assets.uris.bootstrap}}",
    "SERVER_URI": "{{resource.assets.uris.server}}",
    "TASKCFG_ALL_GREETING": "{{nodes.greeting}}"
  },
  "healthChecks": [{"intervalSeconds": {{service.interval}}}]
}
"""
CONFIG = {
    "type": "object",
    "properties": {
        "service": {
            "type": "object",
            "properties": {
                "name": {"type": "string", "default": "queue"},
                "secret": {"type": "string", "default": ""},
                "password_secret": {"type": "string"},
                "interval": {"type": "integer", "default": 30},
            },
        },
        "nodes": {
            "type": "object",
            "properties": {
                "count": {"type": "integer", "default": 3, "minimum": 1},
                "gc": {"type": "string", "enum": ["G1", "CMS"], "default": "G1"},
                "greeting": {"type": "string", "default": ""},
                "placement": {"type": "string", "default": '[["hostname", "UNIQUE"]]'},
            },
        },
    },
}
FILES = "http://files.example"
RESOURCE = {
    "assets": {
        "uris": {
            "jre": f"{FILES}/jre.tgz",
            "bootstrap": "{{artifact-dir}}/bootstrap.zip",
            "server": f"{FILES}/server-{{{{server-version}}}}.tgz",
            "scheduler-zip": f"{FILES}/2.1/queue-scheduler.zip",
        }
    }
}
CODE = """\
class Main {
  void main() {
    spec.setAllPodsEnv("SEEDS", seeds);
  }
}
"""


@pytest.fixture
def package(tmp_path: Path) -> Path:
    """The source of a package, as dcos-commons has them below `frameworks`."""
    folder = tmp_path / "frameworks" / "queue"
    files = {
        "universe/config.json": json.dumps(CONFIG, indent=2),
        "universe/marathon.json.mustache": APP,
        "universe/package.json": json.dumps({"name": "queue", "version": "{{package-version}}"}),
        "universe/resource.json": json.dumps(RESOURCE, indent="\t"),
        "versions.sh": '#!/bin/sh\n\nexport TEMPLATE_SERVER_VERSION="4.2"\n',
        "src/main/dist/svc.yml": SVC_YML,
        "src/main/dist/other.yml": "name: other\n",
        "src/main/dist/server.conf.mustache": "greeting={{GREETING}}\r\n",
        "src/main/dist/gc_G1.options": "-XX:+UseG1GC\n",
        "src/main/dist/gc_CMS.options": "-XX:+UseConcMarkSweepGC\n",
        "src/main/java/queue/Main.java": CODE,
    }
    for name, text in files.items():
        (folder / name).parent.mkdir(parents=True, exist_ok=True)
        (folder / name).write_text(text, newline="")
    return folder


def options(tmp_path: Path, values: dict[str, Any]) -> Path:
    path = tmp_path / "options.json"
    path.write_text(json.dumps(values, indent="\t"))
    return path


def test_a_package_becomes_a_definition_that_the_scheduler_reads(
    run: Run, source: Source, package: Path, tmp_path: Path
) -> None:
    folder = tmp_path / "made" / "queue"
    done = run("import", str(package), str(folder), at="http://127.0.0.1:1")
    assert done.exit_code == 0, done.output
    names = ("svc.yml", "server.conf.mustache", "gc_G1.options", "gc_CMS.options")
    assert {file.name for file in folder.iterdir()} == {*names, "service.env"}
    for name in names:
        assert (folder / name).read_bytes() == (package / "src/main/dist" / name).read_bytes()
    settings = folder / "service.env"
    assert stat.S_IMODE(settings.stat().st_mode) == 0o600
    variables = read_env_file(settings)
    assert variables == {
        "PACKAGE_NAME": "queue",
        "PACKAGE_VERSION": "",
        "QUEUE_NAME": "queue",
        "CONFIG_TEMPLATE_PATH": ".",
        "NODE_COUNT": "3",
        "NODE_GC": "G1",
        "NODE_PLACEMENT": '[["hostname", "UNIQUE"]]',
        "SERVER_URI": f"{FILES}/server-4.2.tgz",
        "TASKCFG_ALL_GREETING": "",
    }
    spec = load(folder / "svc.yml", variables)
    assert (spec.name, spec.pods[0].count) == ("queue", 3)
    assert spec.pods[0].uris == (f"{FILES}/server-4.2.tgz",)
    again = run("validate", str(folder), "--env-file", str(settings))
    assert again.exit_code == 0, again.output
    source.view = replace(source.view, service=spec, pods={}, configs={"config-1": spec})
    preview = run("plan", "preview", str(folder), "--env-file", str(settings))
    assert preview.exit_code == 0, preview.output
    assert ["node-2", "start"] in [line.split()[:2] for line in preview.stdout.splitlines()]


def test_what_is_left_to_do_has_a_file_and_a_line(run: Run, package: Path, tmp_path: Path) -> None:
    given = options(
        tmp_path,
        {
            "service": {"secret": "s", "password_secret": "p", "interval": 60},
            "nodes": {"count": 5.0, "greeting": "hi\nthere", "cuont": 7, "gc": "G1"},
        },
    )
    done = run("import", str(package), str(tmp_path / "made"), "--options", str(given))
    app, java = package / "universe/marathon.json.mustache", package / "src/main/java/queue"
    left = [line for line in done.stdout.splitlines() if "svc.yml" not in line][:-1]
    for line, (place, text) in zip(
        left,
        [
            (f"{given}:5: warning: service.interval: ", "it was for the app"),
            (f"{given}:10: warning: nodes.cuont: ", "did you mean 'count'?"),
            (f"{app}:10: warning: DCOS_SERVICE_ACCOUNT_CREDENTIAL: ", "only DC/OS"),
            (f"{app}:13: warning: PASSWORD: ", "from DC/OS"),
            (f"{package}/universe/resource.json:6: warning: SERVER_URI: ", "4.2.tgz"),
            (f"{app}:22: warning: TASKCFG_ALL_GREETING: ", "several lines"),
            (f"{java}/Main.java:3: warning: setAllPodsEnv: ", "docs/install/migrating.md"),
            (f"{tmp_path}/made/server.conf.mustache:1: warning: ", "GREETING is not set"),
        ],
        strict=True,
    ):
        assert line.startswith(place), line
        assert text in line
    variables = read_env_file(tmp_path / "made" / "service.env")
    assert variables["NODE_COUNT"] == "5"
    assert not {"PASSWORD", "DCOS_SERVICE_ACCOUNT_CREDENTIAL", "JAVA_URI"} & set(variables)


def test_a_value_that_only_a_built_package_has_must_be_set(
    run: Run, package: Path, tmp_path: Path
) -> None:
    (package / "versions.sh").unlink()
    done = run("import", str(package), str(tmp_path / "made"))
    assert done.exit_code == 9
    assert "resource.json:6: warning: SERVER_URI: is empty" in done.stdout
    assert "{{server-version}}" in done.stdout
    assert "svc.yml:7: error: pods.node.uris[0]: expected a text" in done.stdout


def test_a_package_made_with_dcosdev_is_read(run: Run, package: Path, tmp_path: Path) -> None:
    """It has svc.yml at the top, templates in `files`, and `%(name)s` where a build has values."""
    dist = package / "src/main/dist"
    (dist / "svc.yml").rename(package / "svc.yml")
    dist.rename(package / "files")
    app, resource = package / "universe/marathon.json.mustache", package / "universe/resource.json"
    app.write_text(app.read_text().replace("{{package-version}}", "%(package-version)s"))
    resource.write_text(resource.read_text().replace("{{server-version}}", "%(server-version)s"))
    assert run("import", str(package), str(tmp_path / "made")).exit_code == 0
    assert (tmp_path / "made/server.conf.mustache").exists()
    variables = read_env_file(tmp_path / "made/service.env")
    assert variables["SERVER_URI"] == f"{FILES}/server-4.2.tgz"
    assert variables["PACKAGE_VERSION"] == ""


def test_files_of_the_server_that_was_turned_off_are_named(
    run: Run, package: Path, tmp_path: Path
) -> None:
    resource = package / "universe/resource.json"
    resource.write_text(resource.read_text().replace(FILES, "https://downloads.mesosphere.com"))
    done = run("import", str(package), str(tmp_path / "made"))
    (line,) = [line for line in done.stdout.splitlines() if "SERVER_URI" in line]
    assert "gone with its server: take the file from the sandbox" in line


def test_a_package_of_the_universe_needs_the_svc_yml_of_its_scheduler(
    run: Run, package: Path, tmp_path: Path
) -> None:
    released = tmp_path / "repo/packages/Q/queue/12"
    shutil.copytree(package / "universe", released)
    made = str(tmp_path / "made")
    done = run("import", str(released), made)
    assert done.exit_code == 9
    assert f"{FILES}/2.1/queue-scheduler.zip" in done.stderr
    assert "--svc-yml queue-scheduler/svc.yml" in done.stderr
    assert run("import", str(released.parent), made).stderr.endswith(f"version is {released}\n")
    resource = released / "resource.json"
    resource.write_text(resource.read_text().replace("queue-scheduler.zip", "svc.yml"))
    assert f"it is at {FILES}/2.1/svc.yml" in run("import", str(released), made).stderr
    svc_yml = str(package / "src/main/dist/svc.yml")
    run("import", str(released), made, "--svc-yml", svc_yml)
    assert (tmp_path / "made/svc.yml").read_text() == SVC_YML


@pytest.mark.parametrize(
    ("values", "line", "text"),
    [
        ({"nodes": {"count": "5"}}, ":3: nodes.count: ", "'5' is not of type 'integer'"),
        ({"nodes": {"gc": "ZGC"}}, ":3: nodes.gc: ", "'ZGC' is not one of ['G1', 'CMS']"),
        ({"nodes": 5}, ":2: nodes: ", "5 is not of type 'object'"),
    ],
)
def test_options_that_dcos_would_refuse_are_refused_with_their_line(
    run: Run, package: Path, tmp_path: Path, values: dict[str, Any], line: str, text: str
) -> None:
    given = options(tmp_path, values)
    done = run("import", str(package), str(tmp_path / "made"), "--options", str(given))
    assert done.exit_code == 9
    assert done.stderr.startswith(f"Error: {given}{line}{text}")
    assert not (tmp_path / "made").exists()


@pytest.mark.parametrize(
    ("file", "content", "message"),
    [
        ("config.json", "{\n,", "config.json:2: is not valid JSON"),
        ("resource.json", "[]", "resource.json: expected a JSON object"),
        ("marathon.json.mustache", '{\n"env": {"A: "b"}}', "does not produce JSON with these"),
        ("marathon.json.mustache", "{{#a}}", "line 1: section 'a' is never closed"),
        ("marathon.json.mustache", None, "marathon.json.mustache does not exist"),
        ("config.json", None, "config.json: cannot be read"),
        ("../src/main/dist/svc.yml", "{{#A}}", "svc.yml is an invalid Mustache template: line 1"),
    ],
)
def test_a_bad_package_is_refused_with_the_file_at_fault(
    run: Run, package: Path, tmp_path: Path, file: str, content: str | None, message: str
) -> None:
    path = package / "universe" / file
    path.unlink()
    if content is not None:
        path.write_text(content)
    done = run("import", str(package), str(tmp_path / "made"))
    assert done.exit_code == 9, done.output
    assert message in done.stderr
    assert not (tmp_path / "made").exists()


def test_options_that_a_package_requires_are_named(run: Run, package: Path, tmp_path: Path) -> None:
    config = package / "universe/config.json"
    config.write_text(json.dumps({**CONFIG, "required": ["license"]}))
    done = run("import", str(package), str(tmp_path / "made"))
    assert "'license' is a required property" in done.stderr
    assert done.stderr.endswith("to a JSON file, and give it with --options\n")


def test_an_existing_folder_is_not_changed(run: Run, package: Path, tmp_path: Path) -> None:
    (tmp_path / "made").mkdir()
    assert run("import", str(package), str(tmp_path / "made")).exit_code == 5
    assert not [*(tmp_path / "made").iterdir()]


@given(value=st.text(st.characters(exclude_characters="\r\n", codec="utf-8")))
def test_each_value_is_read_as_it_was_written(
    tmp_path_factory: pytest.TempPathFactory, value: str
) -> None:
    path = tmp_path_factory.mktemp("env") / "service.env"
    path.write_text(f"{env_line('A', value)}\nB=1\n", "utf-8")
    assert read_env_file(path) == {"A": value, "B": "1"}
