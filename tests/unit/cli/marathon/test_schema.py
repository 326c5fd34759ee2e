"""Each key of Marathon's schema changes the result, or is listed with advice.

schema_keys.txt has the keys of the RAML types and of AppDefinition.json of Marathon 1.11.
"""

import json
import re
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
import yaml

from holdfast.inputs.json_document import JsonDocument
from holdfast.inputs.problems import Report, Stopped
from holdfast.service.writer import svc_yml_text
from holdfast_cli.start.marathon.service import translate

HERE = Path(__file__).parent


@pytest.fixture(scope="module")
def samples():
    return json.loads(json.dumps(yaml.safe_load((HERE / "every_key.yml").read_text())))


def translated(document):
    """Return the service, or None, and all messages."""
    report, service = Report("app.json"), None
    with suppress(Stopped):
        service = translate(JsonDocument(document, {}), report, "made")
    return service, report.warnings + report.errors


def places(value, name, path=""):
    """Yield each key's name in the schema, its path in messages, its object, and the key."""
    for number, item in enumerate(value) if isinstance(value, list) else ():
        yield from places(item, name, f"{path}[{number}]")
    for key, item in value.items() if isinstance(value, dict) else ():
        inner = f"{path}.{key}".lstrip(".")
        yield f"{name}.{key}", inner, value, key
        yield from places(item, key[:-1] if name == "group" else f"{name}.{key}", inner)


@contextmanager
def changed(owner, key, value):
    before, owner[key] = owner[key], value
    try:
        yield
    finally:
        owner[key] = before


def test_no_key_is_dropped_silently(samples):
    handled = set()
    for title, document in samples.items():
        service, messages = translated(document)
        assert [each for each in messages if "unknown" in each.message and service] == []
        listed = [each.path for each in messages if "left out" in each.message or not service]
        for name, path, owner, key in places(
            document, title if title in ("group", "pod") else "app"
        ):
            if name in handled or any(f"{path}.".startswith(f"{each}.") for each in listed):
                handled.add(name)
                continue
            has_one_choice = key in ("kind", "accessType")
            with changed(owner, key, "other" if has_one_choice else None):
                if translated(document)[0] != service:
                    handled.add(name)
    keys, lines = (HERE / "schema_keys.txt").read_text().split(), "\n".join(handled)
    assert len(keys) > 250
    assert [key for key in keys if not re.search(f"(?m)^{key.replace('*', '[^.]+')}$", lines)] == []


@pytest.mark.parametrize("title", ["bridge", "before-1.5", "group", "pod"])
def test_all_keys_together_give_a_valid_definition(importer, samples, title):
    assert importer.run(samples[title]) == 0, importer.output


@pytest.mark.slow
@pytest.mark.parametrize("wrong", [None, "", "{{#x}}\n", -1, 0.5, True, [], [[]], [{}], {"": {}}])
def test_a_value_of_any_type_gives_a_result_or_an_error(samples, wrong):
    for document in samples.values():
        for _, path, owner, key in places(document, ""):
            with changed(owner, key, wrong):
                service, messages = translated(document)
            assert svc_yml_text(service) if service else messages[-1].kind == "error", path
