"""What earlier releases let through is refused in a new definition, and opens in one in use."""

import json

import pytest

from holdfast.core.framework.config import framework_of
from holdfast.core.framework.load import _initial_definition
from holdfast.daemon.own_definition import OwnDefinition
from holdfast.daemon.service_folders import _service
from holdfast.daemon.settings import read_settings
from holdfast.engine.exit import Fatal
from holdfast.service.hosted import Hosted
from holdfast.service.image_name import Image, parse_image
from holdfast.service.policy.hosts import UNCLEAR, image_host
from holdfast.service.policy.images import ImageRules
from holdfast.service.problems import ServiceError

DIGEST = f"sha256:{'0' * 64}"
DOCKER = {"type": "DOCKER", "container-path": "v", "driver-name": "rexray"}
CSI = {"type": "CSI", "container-path": "v", "plugin": "nfs"}


def hosted(pod):
    tasks = {"server": {"goal": "RUNNING", "cmd": "run", "cpus": 1, "memory": 64}}
    text = json.dumps({"name": "shop", "pods": {"db": {"count": 1, "tasks": tasks, **pod}}})
    return Hosted("shop", text, {}, {})


def external(key, value, kind=DOCKER):
    return {"external-volumes": {"v": kind | {key: value}}}


@pytest.mark.parametrize(
    ("pod", "words"),
    [
        (external("driver-name", "holdfast-rbd\0"), "a name such as rexray"),
        (external("driver-name", "rexray "), "a name such as rexray"),
        (external("driver-options", "name\0=other"), "U+0000"),
        (external("volume-name", "data\n"), "no invisible character"),
        (external("volume-id", "da\x1bta", CSI), "no invisible character"),
        ({"no\0te": "x"}, "U+0000"),
        ({"image": "b.org?.a.org/db"}, "expected [HOST"),
        ({"encryption": True}, "belongs in a volume"),
        ({"encrypted": True}, "belongs in a volume"),
        ({"transport-encryption": []}, "belongs in a task"),
        ({"data-class": "personal"}, "belongs at the top"),
        ({"backups": {}}, "belongs at the top"),
    ],
)
def test_a_mistake_stops_a_new_definition_but_no_service_that_exists(pod, words, tmp_path):
    sent, warnings = hosted(pod), []
    (tmp_path / "svc.yml").write_text(sent.yaml)
    own = OwnDefinition(tmp_path / "svc.yml", {}, read_settings({}), warnings.append)
    assert any(words in each.message for each in warnings)
    framework = framework_of(own.service)
    stored, rebuilt = (
        _initial_definition(None, sent, framework),
        _service(tmp_path, framework, print)[1],
    )
    assert stored.pods == rebuilt.pods == own.service.pods

    for update_add_or_first_start in (sent.read, lambda: sent.spec("p"), own.require_valid_as_new):
        with pytest.raises((ServiceError, Fatal)) as refused:
            update_add_or_first_start()
        assert words in str(refused.value)


def test_names_of_real_drivers_and_their_volumes_are_accepted():
    kind = DOCKER | {"driver-name": "rexray/ebs:0.11.4"}
    (volume,) = hosted(external("volume-name", "nas:/a b#c", kind)).read().pods[0].external_volumes
    assert (volume.driver_name, volume.volume_name) == ("rexray/ebs:0.11.4", "nas:/a b#c")


@pytest.mark.parametrize(
    ("name", "parts"),
    [
        ("redis:7.2", ("", "redis", "7.2", "")),
        ("Team/My_App", ("", "Team/My_App", "", "")),
        ("localhost/db", ("localhost", "db", "", "")),
        (f"a.org:5000/team/db:1@{DIGEST}", ("a.org:5000", "team/db", "1", DIGEST)),
    ],
)
def test_an_image_is_split(name, parts):
    assert parse_image(name) == Image(*parts)


@pytest.mark.parametrize(
    "name", [*(f"b.org{each}.a.org:80/db" for each in "?#\0\\@% \n"), "a.org/lab/../db", "db\n"]
)
def test_a_stored_malformed_image_has_no_host_and_no_exemption(name):
    assert image_host(name, "https://a.org") == UNCLEAR
    assert not ImageRules(exempt=("*",)).exempts(name)
