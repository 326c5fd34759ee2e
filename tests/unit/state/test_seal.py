"""The digest of the records, and when a seal needs a transaction."""

import hashlib

import pytest

from holdfast.state.seal import Seal, Sealer, digest_of, read_seal
from holdfast.state.store import StoreUnavailable


def loaded(**records: bytes) -> Sealer:
    sealer = Sealer(created=7)
    for path, raw in records.items():
        sealer.loaded(path, digest_of(path, raw))
    return sealer


def test_a_seal_fits_what_the_next_leader_loads():
    sealer = loaded(a=b"1", b=b"2")
    sealer.want(current=True, request=9)
    batch = {"a": None, "b": b"3", "c": b"4", "d": None, "schema": b"11", "backup/a": b"1"}
    with sealer.transaction(batch, version=3) as seal:
        assert seal == loaded(c=b"4", b=b"3").seal(3)
    assert sealer.seal(3) == seal
    assert seal != loaded(b=b"4", c=b"3").seal(3)


def test_a_refused_transaction_changes_nothing():
    sealer = loaded(a=b"1")
    assert sealer.want(current=True, request=9)
    with pytest.raises(StoreUnavailable), sealer.transaction({"a": b"2"}, version=3):
        raise StoreUnavailable
    assert sealer.seal(3) == loaded(a=b"1").seal(3)
    assert sealer.want(current=True, request=9)


def test_only_a_request_or_a_doubt_needs_a_transaction():
    sealer, seen = loaded(), []
    for current, request in [(True, 0), (False, 9), (True, 9), (True, 9), (True, 12), (False, 12)]:
        is_due = sealer.want(current, request)
        with sealer.transaction({}, version=1) as seal:
            seen.append((is_due, seal is not None))
    no, given = (False, False), (True, True)
    assert seen == [no, no, given, (False, True), given, (True, False)]


@pytest.mark.parametrize("stored", [None, "text", {}, {"created": 1, "version": 2, "more": 3}])
def test_anything_else_is_no_seal(stored):
    assert read_seal(stored) is None
    assert read_seal({"created": 1, "version": 2, "records": "a"}) == Seal(1, 2, "a")


def test_the_digest_of_a_record_is_that_of_earlier_releases():
    for size in (0, 2047, 2048, 5000):
        raw = (bytes(range(256)) * 20)[:size]
        whole = hashlib.sha256(b"pods/a\0" + raw).digest()
        assert digest_of("pods/a", raw) == int.from_bytes(whole[:16])
