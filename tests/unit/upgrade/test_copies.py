"""Copies of the records in a repository open in every later release, or are refused in words."""

import orjson
import pytest

from holdfast.backup.records import NoCopy, records_of_copy, replacing
from holdfast.upgrade.formats import converted
from tests.releases.captured import Capture

OLD = Capture("0.2.0", "single").records


def copy(schema, records=OLD):
    return orjson.dumps({"schema": schema, "records": records})


def test_a_copy_of_0_2_0_is_converted():
    assert records_of_copy("a1", copy("1")) == converted(OLD, 2) != OLD


@pytest.mark.parametrize(
    ("raw", "words"),
    [
        (copy("99"), "of copy a1 have format 99"),
        (copy("3", {"db:configs/x": {"requires": ["teleport"]}}), "requires teleport"),
        (copy(""), "is unknown: `schema` has b'', expected a number"),
        (b"{", "copy a1 is damaged"),
        (b"[]", "copy a1 is damaged"),
    ],
)
def test_what_cannot_be_read_is_refused(raw, words):
    with pytest.raises(NoCopy, match=words):
        records_of_copy("a1", raw)


def test_the_framework_id_is_restored_last_and_parts_of_another_copy_go():
    writes = replacing({"db:pods/x": {}}, OLD)
    assert writes[-1] == ("framework", OLD["framework"])
    assert dict(writes) == {**OLD, "db:pods/x": None}
