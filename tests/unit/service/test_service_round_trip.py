"""Nothing a definition says is lost: neither in reading it nor in its record."""

import inspect
import json

import pytest
from hypothesis import HealthCheck, Phase, given

from holdfast.inputs.keys import Keys
from holdfast.service import vocabulary
from holdfast.service.encode import config_id, from_json, to_json
from holdfast.service.model import ServiceSpec
from tests.sampling import examples
from tests.unit.service import svc_yaml
from tests.unit.service.definitions import model
from tests.unit.service.svc_yaml import to_yaml
from tests.unit.service.valid_services import services

# Services are too large to be shrunk in a sensible time.
SLOW = examples(
    25,
    phases=[Phase.explicit, Phase.reuse, Phase.generate],
    suppress_health_check=[HealthCheck.too_slow, HealthCheck.data_too_large],
)


def test_every_key_of_the_format_is_written() -> None:
    """So that a key added to the reader is added here.

    Settings are filled in before a definition is read, and are no part of it.
    """
    keys = {
        key
        for each in vars(vocabulary).values()
        if isinstance(each, Keys) and each is not vocabulary.SETTING
        for key in each.allowed
    }
    source = inspect.getsource(svc_yaml)
    short_forms = {"mount", "image-pull-secret"}  # of `mounts` and `secrets`
    assert {key for key in keys if f'"{key}"' not in source} == {"settings", *short_forms}


@SLOW
@given(services())
@pytest.mark.slow
def test_any_valid_service_is_read_and_stored_as_written(spec: ServiceSpec) -> None:
    assert model(to_yaml(spec)) == spec
    document = json.loads(json.dumps(to_json(spec), allow_nan=False))
    assert from_json(document) == spec
    assert to_json(from_json(document)) == document
    assert config_id(from_json(document)) == config_id(spec)


def test_a_backup_by_a_command_needs_no_volume_also_if_it_names_that_mode():
    task = {"goal": "RUNNING", "cmd": "run", "cpus": 0.1, "memory": 32}
    backup = {"pod": "db", "to": "archive", "command": "dump", "restore": "load"}

    def read(**more):
        pods = {"db": {"count": 1, "tasks": {"server": task}}}
        return model(json.dumps({"name": "x", "pods": pods, "backups": {"b": backup | more}}))

    assert read(snapshot="command") == read()
