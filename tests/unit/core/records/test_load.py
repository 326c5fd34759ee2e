"""Records that a standby has decoded ahead."""

from typing import Any

import pytest

from benchmarks import workload
from benchmarks.in_memory import records_of, running
from holdfast.core.records import load
from holdfast.core.records.load import BadRecord, open_ledger, predecode_record
from holdfast.state.store import decode, encode

SERVICE = workload.service(3)


def stored() -> dict[str, dict[str, Any]]:
    return {path: decode(path, encode(data)) for path, data in records_of(running(SERVICE)).items()}


def ahead(records: dict[str, dict[str, Any]]) -> dict[str, dict[str, Any]]:
    return {path: predecode_record(f"bench:{path}", data) for path, data in records.items()}


def test_they_give_the_same_ledger_without_decoding_again(monkeypatch: pytest.MonkeyPatch) -> None:
    records = stored()
    cold, warm = open_ledger(records, SERVICE), ahead(records)
    monkeypatch.setattr(load, "pod_from_json", lambda _: pytest.fail("it was decoded again"))
    assert len(cold.pods) == 3
    assert open_ledger(warm, SERVICE).pods == cold.pods
    assert list(map(encode, warm.values())) == list(map(encode, records.values()))


def test_a_changed_copy_is_decoded_itself() -> None:
    warm = ahead(stored())
    warm["pods/node-1"] = warm["pods/node-1"] | {"replace_at": 7.0}
    assert open_ledger(warm, SERVICE).pods["node-1"].replace_at == 7.0


def test_a_damaged_one_is_reported_when_the_ledger_is_opened() -> None:
    records = stored()
    del records["pods/node-1"]["tasks"]
    warm = ahead(records)
    with pytest.raises(BadRecord, match="pods/node-1"):
        open_ledger(warm, SERVICE)
