"""The package's files and what the catalog makes of them; nothing is built here."""

import base64
import gzip
import json
import os
from pathlib import Path
from typing import Any

import jsonschema
import pytest
from referencing import Registry
from referencing.jsonschema import DRAFT4

from holdfast import __version__, ready_made
from holdfast.service.load import load
from holdfast_cli.start.dcos_package import PackageError
from holdfast_package import package, render
from holdfast_package.artifacts import Artifact
from tests import collecting
from tests.packaging import cosmos

HERE = Path(__file__).parents[3] / "universe-package"
URL = "http://10.0.0.9:8000"
DIGEST = "0" * 64
ARCHIVE = "file:///etc/holdfast/credentials.tar.gz"
FILES = {
    kind: Artifact(Path(f"/out/{name}"), DIGEST)
    for kind, name in (
        ("scheduler", "scheduler.pex"),
        ("runtimes", "runtimes.tar"),
        ("services", "services.tar.gz"),
        ("cli-linux", "linux.zip"),
        ("cli-darwin", "darwin.zip"),
        ("cli-windows", "windows.zip"),
    )
}


@pytest.fixture(scope="module")
def definition() -> dict[str, Any]:
    return package.definition(package.read(HERE), FILES, URL)


def rendered(definition: dict[str, Any], options: dict[str, Any] | None = None) -> dict[str, Any]:
    options = options or {}
    security = options.get("security", {"credentials_uri": ARCHIVE})
    options = {**options, "security": security}
    app = render.app(definition, options, source=f"{URL}/repo.json")
    assert app == cosmos.render(f"{URL}/repo.json", definition, options)
    return app


def schemas(folder: str) -> Path:
    """The folder of published schemas; they are not ours to ship."""
    top = os.environ.get("HOLDFAST_SCHEMAS")
    if not top or not (Path(top) / folder).is_dir():
        pytest.skip(f"HOLDFAST_SCHEMAS names no folder that has {folder}")
    return Path(top) / folder


def validate(body: object, path: Path) -> None:
    """Against the schema in a file that may refer to its neighbours."""

    neighbours = [
        (file.name, DRAFT4.create_resource(json.loads(file.read_text())))
        for file in collecting.files("*.json", path.parent)
    ]
    registry: Registry[Any] = Registry().with_resources(neighbours)
    schema = json.loads(path.read_text())
    jsonschema.Draft4Validator(schema, registry=registry).validate(body)


def test_the_files_hold_to_the_schemas_of_the_catalog(definition: dict[str, Any]) -> None:
    folder = schemas("universe-schema")
    json_of = {name: definition[name] for name in ("config", "resource")}
    validate(json_of["config"], folder / "config-schema.json")
    validate(json_of["resource"], folder / "v3-resource-schema.json")
    others = {"config", "resource", "marathon", "releaseVersion"}
    details = {key: value for key, value in definition.items() if key not in others}
    validate(details, folder / "package-schema.json")
    known = json.loads((folder / "vX-repo-definitions.json").read_text())
    jsonschema.Draft4Validator(
        {**known, "$ref": "#/v40Package"},
    ).validate(definition)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.Draft4Validator({**known, "$ref": "#/v40Package"}).validate(
            {**definition, "command": {}}
        )


@pytest.mark.parametrize(
    "options",
    [
        {},
        {"service": {"name": "folder/db", "region": "eu", "definition": 'name: "{{X}}"\n'}},
        {"service": {"definition_uri": "http://files/svc.yml"}},
        {"service": {"ready_made": "kafka"}},
        {"security": {"credentials_uri": ARCHIVE, "principal": "me", "api_tls": True}},
        {"security": {"credentials": "db/credentials"}},
        {"security": {"unprotected": True}},
        {"security": {}},
    ],
)
def test_the_app_is_what_marathon_takes(
    definition: dict[str, Any], options: dict[str, Any]
) -> None:
    schema = json.loads((schemas("marathon-schema") / "AppDefinition.json").read_text())
    # Marathon has had volumes of secrets since 1.5; its last JSON schema does not know them.
    volumes = schema["properties"]["container"]["properties"]["volumes"]
    secret = {"type": "object", "required": ["containerPath", "secret"]}
    volumes["items"] = {"anyOf": [volumes["items"], secret]}
    app = rendered(definition, options)
    jsonschema.Draft4Validator(schema).validate(app)
    with pytest.raises(jsonschema.ValidationError):
        jsonschema.Draft4Validator(schema).validate({**app, "instances": "one"})


def test_every_option_is_described_and_has_a_default(definition: dict[str, Any]) -> None:
    for group, options in definition["config"]["properties"].items():
        assert options["additionalProperties"] is False, group
        for name, option in options["properties"].items():
            assert option["description"].endswith("."), name
            assert isinstance(option["default"], str | int | float), name
            assert option["type"] in ("string", "integer", "number", "boolean"), name


def test_one_scheduler_at_a_time_that_marathon_always_replaces(definition: dict[str, Any]) -> None:
    plain = json.loads((HERE.parent / "deploy" / "marathon.json").read_text())
    for app in (rendered(definition), plain):
        assert app["instances"] == 1
        assert app["upgradeStrategy"] == {"minimumHealthCapacity": 0, "maximumOverCapacity": 0}
        assert app["healthChecks"] == []
        assert f"exec {app['env']['HOLDFAST_RUNTIMES']}/python/bin/python3 " in app["cmd"]
    assert [item for item in plain["fetch"] if __version__ not in item["uri"]] == []


def test_what_the_catalog_tells(definition):
    assert definition["minDcosReleaseVersion"] == "1.12"  # the first with Mesos 1.6 or later
    assert "has begun" in definition["postUninstallNotes"]
    assert "./package render" in definition["preInstallNotes"]


@pytest.mark.parametrize(
    ("secret", "warns"),
    [("c", False), ("team/c", False), ("/team/db/c", False), ("team/d/c", True), ("db/c", True)],
)
def test_a_secret_that_the_service_may_not_read(definition, capsys, secret, warns):
    rendered(definition, {"service": {"name": "/team/db"}, "security": {"credentials": secret}})
    assert ("Store the secret as team/db/c" in capsys.readouterr().err) == warns


def test_the_options_in_the_manual_are_accepted(definition, capsys):
    page = (HERE.parent / "docs" / "install/dcos.md").read_text()
    for example in collecting.matches(r"(?ms)^    {\n.+?^    }$", page):
        render.app(definition, json.loads(example), source=URL)
    assert capsys.readouterr().err == ""


def test_the_scheduler_has_credentials_unless_told_otherwise(definition: dict[str, Any]) -> None:
    fetched = rendered(definition)
    assert fetched["cmd"].endswith(" --credentials-dir credentials")
    assert {"uri": ARCHIVE, "extract": True, "cache": False} in fetched["fetch"]
    assert "secrets" not in fetched
    stored = rendered(definition, {"security": {"credentials": "db/credentials", "api_tls": True}})
    assert stored["cmd"].startswith("tar -xzf credentials.tar.gz ")
    assert stored["secrets"] == {"credentials": {"source": "db/credentials"}}
    (volume,) = stored["container"]["volumes"]
    assert volume == {"containerPath": "credentials.tar.gz", "secret": "credentials"}
    assert stored["labels"]["DCOS_SERVICE_SCHEME"] == "https"
    assert "credentials" not in rendered(definition, {"security": {"unprotected": True}})["cmd"]


@pytest.mark.parametrize("access", [{"unprotected": True}, {"credentials": "db/credentials"}])
def test_the_principal_gets_its_secret_by_the_options_of_the_first_release(definition, access):
    stored = rendered(definition, {"security": {**access, "secret": "db/principal"}})
    assert stored["cmd"].endswith(" --principal-secret-file secrets/principal")
    assert stored["secrets"]["principal"] == {"source": "db/principal"}
    volumes = {each["secret"]: each["containerPath"] for each in stored["container"]["volumes"]}
    assert volumes["principal"] == "secrets/principal"
    assert volumes.keys() == stored["secrets"].keys() >= access.keys() - {"unprotected"}
    fetched = rendered(definition, {"security": {**access, "secret_uri": "file:///secret"}})
    assert fetched["cmd"].endswith(" --principal-secret-file secrets/principal")
    (file,) = [each for each in fetched["fetch"] if each["uri"] == "file:///secret"]
    assert file["destPath"] == "secrets/principal"


def test_labels(definition: dict[str, Any]) -> None:
    labels = rendered(definition, {"service": {"name": "db"}})["labels"]
    assert labels["DCOS_SERVICE_NAME"] == labels["DCOS_PACKAGE_FRAMEWORK_NAME"] == "db"
    assert labels["DCOS_SERVICE_PORT_INDEX"] == "0"
    assert labels["DCOS_SERVICE_SCHEME"] == "http"
    assert labels["MARATHON_SINGLE_INSTANCE_APP"] == "true"
    assert labels["DCOS_COMMONS_UNINSTALL"] == "true"
    assert labels["DCOS_COMMONS_API_VERSION"] == "v1"
    assert labels["DCOS_PACKAGE_NAME"] == "holdfast"
    assert labels["DCOS_PACKAGE_VERSION"] == __version__
    assert labels["DCOS_PACKAGE_SOURCE"] == f"{URL}/repo.json"
    options = json.loads(base64.b64decode(labels["DCOS_PACKAGE_OPTIONS"]))
    assert options["service"] == {"name": "db"}
    envelope = json.loads(base64.b64decode(labels["DCOS_PACKAGE_DEFINITION"]))
    assert json.loads(gzip.decompress(base64.b64decode(envelope["data"]))) == definition


def test_options_reach_the_service(definition: dict[str, Any]) -> None:
    nodes = {"count": 5, "cpus": 2.0, "placement": '[["hostname", "UNIQUE"]]'}
    options = {"nodes": nodes, "service": {"ignore_framework": "5d8b-0001"}}
    env = rendered(definition, options)["env"]
    assert env["HOLDFAST_IGNORE_FRAMEWORK"] == "5d8b-0001"
    assert (env["NODE_COUNT"], env["NODE_CPUS"], env["NODE_MEM"]) == ("5", "2", "512")
    assert env["PLACEMENT_CONSTRAINT"] == '[["hostname", "UNIQUE"]]'


def test_every_ready_made_service_can_be_named(definition: dict[str, Any]) -> None:
    """etcd is the default, and the only one that has the options of `nodes`."""
    names = definition["config"]["properties"]["service"]["properties"]["ready_made"]["enum"]
    assert names == ["", *ready_made.names()]
    assert " services/etcd/svc.yml " in rendered(definition)["cmd"]
    postgres = {"ready_made": "postgres", "environment": "NODE_COUNT=5"}
    app = rendered(definition, {"service": postgres})
    assert " services/postgres/svc.yml " in app["cmd"]
    assert app["env"]["HOLDFAST_ENVIRONMENT"] == "NODE_COUNT=5"
    of_etcd = {name for name in rendered(definition)["env"] if name not in app["env"]}
    assert of_etcd == {
        *("NODE_COUNT", "NODE_CPUS", "NODE_MEM", "NODE_DISK"),
        *("PLACEMENT_CONSTRAINT", "CLIENT_PORT", "PEER_PORT"),
    }


def test_the_settings_of_a_service_are_options(definition: dict[str, Any]) -> None:
    service = {"service": {"ready_made": "redis-sentinel"}}
    settings = {"node_mem": "1GB", "placement_constraint": '[["rack", "UNIQUE"]]', "settings": ""}
    env = rendered(definition, {**service, "redis-sentinel": settings})["env"]
    assert dict(env.items() - rendered(definition, service)["env"].items()) == {
        "NODE_MEM": "1GB",
        "PLACEMENT_CONSTRAINT": '[["rack", "UNIQUE"]]',
    }
    pod = load(ready_made.SERVICES / "redis-sentinel" / "svc.yml", env).pods[0]
    assert pod.tasks[0].memory_mb == 1024


def test_a_definition_of_ones_own_goes_through_unchanged(definition: dict[str, Any]) -> None:
    text = "name: '{{FRAMEWORK_NAME}}'\n# \"quoted\" \\ $HOME ü & <\n"
    env = rendered(definition, {"service": {"definition": text, "environment": "A=1\nB=2"}})["env"]
    assert env["HOLDFAST_DEFINITION"] == text
    assert env["HOLDFAST_ENVIRONMENT"] == "A=1\nB=2"


def test_artifacts_are_named_by_url_and_content(definition: dict[str, Any]) -> None:
    resource = definition["resource"]
    assert resource["assets"]["uris"]["scheduler"] == f"{URL}/scheduler.pex"
    for system in ("linux", "darwin", "windows"):  # all that `dcos` is made for
        binary = resource["cli"]["binaries"][system]["x86-64"]
        assert binary["url"] == f"{URL}/{system}.zip"
        assert binary["contentHash"] == [{"algo": "sha256", "value": DIGEST}]


@pytest.mark.parametrize(
    ("options", "message"),
    [
        (
            {"nodes": {"cout": 5}},
            "nodes.cout: unknown option; did you mean 'count'?",
        ),
        (
            {"other": {"count": 5}},
            "other: unknown option; expected one of backoff, ",
        ),
        ({"kafka": {"node_count": "5"}}, "kafka can be used only if service.ready_made is kafka"),
        (
            {"service": {"ready_made": "kafka"}, "kafka": {"node_count": "many"}},
            "kafka.node_count: 'many' does not match",
        ),
        ({"nodes": {"count": "5"}}, "nodes.count: '5' is not of type 'integer'"),
        ({"nodes": {"count": 0}}, "nodes.count: 0 is less than the minimum of 1"),
        ({"service": {"name": "Big"}}, "service.name: 'Big' does not match"),
        ({"service": {"definition_uri": "http://a/b.yml"}}, "service.definition_uri: "),
        (
            {"service": {"ready_made": "kafka", "definition": "name: a"}},
            "service: expected one of ready_made, definition, definition_uri",
        ),
        ({"service": []}, "service: [] is not of type 'object'"),
        ({"security": {"api_tls": True}}, "security: api_tls needs credentials"),
        ({"service": {"name": "db\n"}}, "service.name: 'db\\n' does not match"),
        ({"etcd": {"watch_port": "1\n"}}, "etcd.watch_port: '1\\n' does not match"),
        ({"service": {"name": "team/tasks"}}, "service.name: Marathon reserves"),
        ({"service": {"definition_uri": "http://a/b c/svc.yml"}}, "a space as %20"),
        ({"security": {"credentials_uri": "file:///100%.tgz"}}, "Marathon refuses this URI"),
    ],
)
def test_wrong_options_are_named(
    definition: dict[str, Any], options: dict[str, Any], message: str
) -> None:
    with pytest.raises(PackageError) as error:
        rendered(definition, options)
    assert message in str(error.value)


def of(template: str, **properties: Any) -> dict[str, Any]:
    """A package of which only the template and the options matter."""
    encoded = base64.b64encode(template.encode()).decode()
    return {
        "name": "p",
        "version": "1",
        "config": {"type": "object", "properties": properties},
        "marathon": {"v2AppMustacheTemplate": encoded},
    }


def test_values_are_rendered_as_cosmos_does() -> None:
    template = (
        '{"a": "{{g.text}}", "b": {{g.whole}}, "c": {{g.flag}}, "d": {{g.half}}'
        '{{#g.zero}}, "e": {{g.zero}}{{/g.zero}}{{#g.flag}}, "f": 1{{/g.flag}}'
        '{{^g.empty}}, "h": 1{{/g.empty}}}'
    )
    group = {
        "properties": {
            "text": {"default": 'say "<&>"\n'},
            "whole": {"default": 1.0},
            "flag": {"default": False},
            "half": {"default": 0.5},
            "zero": {"default": 0},
            "empty": {"default": ""},
        }
    }
    app = render.app(of(template, g=group), {}, source="x")
    del app["labels"]
    assert app == {"a": 'say "<&>"\n', "b": 1, "c": False, "d": 0.5, "e": 0, "h": 1}


@pytest.mark.parametrize(
    ("template", "message"),
    [
        ('{"a": "{{nothing}}"}', "undefined names: nothing"),
        ("{", "does not produce JSON"),
        ("{{#a}}", "template is invalid: line 1"),
        ("[]", "JSON object"),
        ('{"labels": {"a": 1}}', "labels must be texts: a"),
        ("{{#asJson}}a{{/asJson}}", "asJson"),
    ],
)
def test_a_wrong_template_is_refused(template: str, message: str) -> None:
    with pytest.raises(PackageError, match=message):
        render.app(of(template), {}, source="x")


def test_a_package_is_refused_with_the_file_at_fault(tmp_path: Path) -> None:
    for name in package.FILES:
        (tmp_path / name).write_bytes((HERE / name).read_bytes())
    (tmp_path / "resource.json").write_text('{"a": "{{sha256:server}}"}')
    with pytest.raises(package.PackageError, match="unknown artifact"):
        package.definition(package.read(tmp_path), FILES, URL)
    (tmp_path / "resource.json").write_text("{")
    with pytest.raises(package.PackageError, match=r"resource\.json is not valid JSON"):
        package.definition(package.read(tmp_path), FILES, URL)
    (tmp_path / "config.json").write_bytes("ü".encode())
    with pytest.raises(package.PackageError, match="catalog"):
        package.read(tmp_path)
    (tmp_path / "config.json").unlink()
    with pytest.raises(package.PackageError, match=r"config\.json cannot be read"):
        package.read(tmp_path)
