"""What the scheduler stores changes only with a new format."""

import ast
import dataclasses
import re

import pytest

from holdfast import releases
from holdfast.service.model import ImageConfig, ImagePin, ServiceSpec
from tests.collecting import some
from tests.releases import write_sites, written_keys
from tests.releases.captured import captures
from tests.releases.readers import READERS, WITHOUT_READER, rewritten
from tests.releases.reopened import upgraded
from tests.releases.samples import classes
from tests.releases.written_keys import DEFAULT, to_text

NEW_FORMAT = """\
The scheduler would store other keys or values than format {format} has.
If no release has that format yet, skip the first step.

1. Add format {following} and its release to RELEASES in scheduler/holdfast/releases.py.
2. For a new key or value: declare a feature there, store the key only if it is used, and name the
   feature in the record's `requires`. Then earlier releases refuse only records that use it.
   For a key that goes or changes: raise BASE_FORMAT, and add a conversion in holdfast/upgrade.
3. Run `python -m tests.releases.written_keys`, and commit the files that it writes.

New:
{new}
Gone:
{gone}"""


@pytest.fixture(scope="module")
def written():
    return written_keys.written()


def only_keys(pairs):
    return {(place, value) for place, value in pairs if not place.startswith(DEFAULT)}


def test_the_keys_are_those_of_the_format(written):
    now, kept = only_keys(written), only_keys(written_keys.kept().get(releases.FORMAT, ()))
    if now != kept:
        numbers = {"format": releases.FORMAT, "following": releases.FORMAT + 1}
        text = NEW_FORMAT.format(new=to_text(now - kept), gone=to_text(kept - now), **numbers)
        pytest.fail(text, pytrace=False)


def test_no_default_of_a_definition_changes_with_any_format(written):
    kept = {pair for pairs in written_keys.kept().values() for pair in pairs}
    defaults = some(kept - only_keys(kept), "defaults")
    changed = {place: value for place, value in defaults if (place, value) not in written}
    if changed:
        now = {(place, value) for place, value in written if place in changed}
        pytest.fail(
            "Stored definitions and the svc.yml of running services would mean something else, and"
            " an upgrade would restart their tasks. Keep these defaults; put a better value into"
            f" the svc.yml of ready-made services and examples.\n\nReleased:\n"
            f"{to_text(changed.items())}\nNow:\n{to_text(now)}",
            pytrace=False,
        )


def test_each_key_that_can_be_written_is_read(written):
    kinds = {place for place, value in written if value == "record"}
    assert kinds - WITHOUT_READER == READERS.keys(), "update tests/releases/readers.py"
    for kind, (_, write) in READERS.items():
        for record in some(written_keys.sample_records(write), kind):
            assert rewritten(kind, record) == record, kind


# -- the list is complete


def test_each_key_that_an_encoder_names_is_listed(written):
    listed = {word for place, _ in only_keys(written) for word in re.findall(r"\w+", place)}
    endings = "_to_json", "to_record"
    encoders = [
        function
        for _, tree in write_sites.modules(*endings)
        for function in write_sites.functions(tree)
        if function.name.endswith(endings)
    ]
    for encoder in some(encoders, "encoders"):
        nodes = list(ast.walk(encoder))
        keys = [key for node in nodes if isinstance(node, ast.Dict) for key in node.keys]
        keys += [node.slice for node in nodes if isinstance(node, ast.Subscript)]
        named = {key.value for key in keys if isinstance(key, ast.Constant)}
        missed = {key for key in named if isinstance(key, str)} - listed
        assert not missed, f"no value of tests/releases/samples.py makes {encoder.name} write these"


@pytest.mark.parametrize("capture", captures(), ids=str)
def test_each_kind_of_record_in_a_capture_is_listed(written, capture):
    kinds = set(map(written_keys.kind_of, upgraded(capture)))
    assert kinds <= {place for place, value in written if value == "record"}


def test_the_svc_yml_for_defaults_has_every_section():
    def used(value):
        if dataclasses.is_dataclass(value):
            yield type(value)
            value = [getattr(value, field.name) for field in dataclasses.fields(value)]
        if isinstance(value, list | tuple):
            yield from (kind for inner in value for kind in used(inner))

    sections = set(filter(dataclasses.is_dataclass, classes(ServiceSpec)))
    sections -= {ImagePin, ImageConfig}  # the scheduler adds them: svc.yml has no such sections
    missing = sections - set(used(written_keys.with_defaults()))
    assert not missing, f"add them to {written_keys.DEFAULTS_YML}"
