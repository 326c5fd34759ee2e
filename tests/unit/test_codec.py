"""A codec refuses an incomplete record, and its errors have no values."""

import pytest
from immutables import Map

from holdfast.core.records.framework_ids import FRAMEWORK_IDS_CODEC
from holdfast.core.records.overrides import OVERRIDES_CODEC, Canary, PlanOverrides
from holdfast.service.hosted import HOSTED, Hosted

PLAN = PlanOverrides("deploy", canaries={"node": Canary(("node-0",), released=1)})


def test_a_missing_key_is_not_taken_for_the_default():
    with pytest.raises(ValueError, match=r"^id: Field required$"):
        FRAMEWORK_IDS_CODEC.from_json({"former": []})
    record = OVERRIDES_CODEC.to_json(PLAN)
    del record["canaries"]["node"]["released"]
    with pytest.raises(ValueError, match=r"^canaries\.node\.released: Field required$"):
        OVERRIDES_CODEC.from_json(record)


def test_a_key_that_an_earlier_release_did_not_write_may_be_missing():
    record = OVERRIDES_CODEC.to_json(PLAN)
    del record["started"]
    assert OVERRIDES_CODEC.from_json(record) == PLAN


def test_an_error_names_the_key_without_its_value():
    record = {"name": "db", "yaml": "", "environment": {"PASSWORD": ["hunter2"]}, "files": {}}
    with pytest.raises(ValueError, match=r"^environment\.PASSWORD: [\w ]+$") as refused:
        HOSTED.from_json(record)
    assert "hunter2" not in str(refused.value)


def test_sets_are_stored_sorted():
    steps = [[phase, step] for phase in "abc" for step in "xyz"]
    plan = PlanOverrides("deploy", phases=frozenset("hgfedcba"), done=frozenset(map(tuple, steps)))
    record = OVERRIDES_CODEC.to_json(plan)
    assert (record["phases"], record["done"]) == (list("abcdefgh"), steps)


def test_any_mapping_is_stored():
    assert HOSTED.to_json(Hosted("db", "", Map(A="1"), {}))["environment"] == {"A": "1"}
