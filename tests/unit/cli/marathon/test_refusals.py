"""An app is refused in the terms of its own JSON, also if only the check of svc.yml finds why."""

import json
import re
import shutil

import pytest
import yaml

from holdfast.service import vocabulary
from tests.unit.cli.marathon.test_schema import HERE, changed, places
from tests.unit.cli.marathon.test_translation import DISK, EXTERNAL, MAPPED, ON_HOST, app

SECRET = {"secrets": {"a": {"source": "a"}}}
CONTAINER = {"name": "db.1", "image": {"id": "db:1"}}


def errors_in(output):
    """Return the path and the message of each error. The path of the whole file is empty."""
    return re.findall(r"app\.json(?::\d+)?: error: (?:((?:[^\s:]+, )*[^\s:]+): )?(.*)", output)


def assert_has_no_terms_of_svc_yml(output):
    keys = {*vocabulary.POD.allowed, *vocabulary.TASK.allowed, *vocabulary.HOST_VOLUME.allowed}
    only_ours = "|".join(key for key in keys if "-" in key)
    assert not re.search(rf"{only_ours}|pods\.|\bNODE_|`mount`|`file`|exact-name", output), output


@pytest.mark.parametrize(
    ("document", "path", "why"),
    [
        (app({**ON_HOST, "hostPath": "/"}), "container.volumes[0].hostPath", "root directory"),
        (app({**ON_HOST, "hostPath": "/a b"}), "container.volumes[0].hostPath", "only paths of"),
        (
            app(ON_HOST, {"hostPath": "/sys", "containerPath": "/sys"}),
            "container.volumes[1].containerPath",
            "such as /host/sys",
        ),
        (
            app(options={"volume": "/dev:/dev"}),
            "container.docker.parameters[0].value",
            "has its own /dev",
        ),
        (
            app(DISK, {**MAPPED, "containerPath": "/mnt"}),
            "container.volumes[1].containerPath",
            "overlaps the sandbox",
        ),
        (
            app(DISK, MAPPED, {"containerPath": "data/key", "secret": "a"}, **SECRET),
            "container.volumes[2]",
            "would stay on disk",
        ),
        (app(EXTERNAL, instances=2), "container.volumes[0].external", "`external.shared`"),
        (app(docker={"image": "db 1"}), "container.docker.image", "REPOSITORY[:TAG]"),
        (app(id="a" * 64), "id", "at most 63 characters"),
        (app(taskKillGracePeriodSeconds=7200), "taskKillGracePeriodSeconds", "0 to 3600"),
        (app(env={"A=B": "c"}), "env", "not a valid name"),
        (app(uris=["http://a.example/a", "http://a.example/"]), "uris[1]", "a file name"),
        (app(options={"ulimit": "nofile=9:1"}), "container.docker.parameters[0].value", "hard"),
        (app(options={"stop-signal": "X"}), "container.docker.parameters[0].value", "SIGTERM"),
        (app(healthChecks=[{"timeoutSeconds": 0}]), "healthChecks[0].timeoutSeconds", "above 0"),
        (
            {"id": "g", "apps": [app(id="a"), app(id="b", ports=[70000], requirePorts=True)]},
            "apps[1].ports",
            "65535",
        ),
        (
            {
                "id": "a",
                "containers": [{**CONTAINER, "endpoints": [{"name": "a", "hostPort": 70000}]}],
            },
            "containers[0].endpoints[0].hostPort",
            "65535",
        ),
        (app(labels={f"a{n}": "b" * 1000 for n in range(300)}), "", "import fewer apps"),
    ],
)
def test_an_error_names_the_key_of_the_app(importer, document, path, why):
    ((found, message),) = errors_in(importer.refusal(document))
    assert found.startswith(path)
    assert why in message
    assert_has_no_terms_of_svc_yml(message)


@pytest.mark.slow
@pytest.mark.parametrize("title", ["bridge", "before-1.5", "pod"])
def test_no_value_causes_an_error_about_svc_yml(importer, title):
    samples = yaml.safe_load((HERE / "every_key.yml").read_text())
    document = json.loads(json.dumps(samples[title]))
    for _, path, owner, key in places(document, ""):
        for wrong in {str: ["/proc", "a b"], int: [70000]}.get(type(owner[key]), []):
            with changed(owner, key, wrong):
                if importer.run(document) == 0:
                    shutil.rmtree(importer.made)
                    continue
            errors = errors_in(importer.output)
            assert errors, path
            assert all(re.split(r"[.\[,]", at)[0] in ("", *document) for at, _ in errors), errors
            assert_has_no_terms_of_svc_yml(str(errors))


@pytest.mark.parametrize(
    ("text", "why"),
    [
        ('{"id": "a",\n"' + "k" * 256 + '": 1}', "app.json:2: has a key that is too long"),
        ("{" + ",".join(['"a": 1'] * 2000) + "}", "more than 1000 keys that are set twice"),
        (json.dumps(app(id="a" * 256)), "id: is too long"),
        (json.dumps(app(uris=["http://a.example/a"] * 1001)), "uris: has more than 1000 entries"),
        (json.dumps(app(cmd="a" * 300_000)), "with 262144 characters"),
        (
            json.dumps(app(*({**DISK, "containerPath": f"v{n}"} for n in range(101)))),
            "more than 100 volumes",
        ),
        (
            json.dumps(
                {"id": "a", "containers": [CONTAINER] * 200, "labels": dict.fromkeys(range(51), "")}
            ),
            "each container gets all variables",
        ),
    ],
    ids=["key", "twice", "id", "list", "texts", "volumes", "pod"],
)
def test_reading_is_bounded(importer, text, why):
    importer.file.write_text(text)
    assert importer.type("import", importer.file, importer.made) == 9
    assert why in importer.output


def test_the_warning_about_a_repeated_key_has_no_control_characters(importer):
    importer.file.write_text(r'{"id": "a", "cmd": "a", "\u0007": null, "\u0007": null}')
    assert importer.type("import", importer.file, importer.made) == 0
    assert r"\x07: is set twice" in importer.output
