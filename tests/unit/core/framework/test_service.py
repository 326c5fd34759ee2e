"""The records of a service of a framework."""

from collections.abc import Callable, Mapping
from typing import Any

import pytest

from holdfast.core.framework.record_deletion import RECORD_FOLDERS
from holdfast.core.records import load
from holdfast.core.records.drills import DRILLS_FOLDER
from tests.unit.core.made_up_offers import service


def test_every_folder_that_may_have_records_is_deleted_with_the_service(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    read = []

    def note(stored: load.Stored, prefix: str, make: Callable[..., Any]) -> Mapping[str, Any]:
        read.append(prefix.removesuffix("/"))
        return {}

    monkeypatch.setattr(load, "read_folder", note)
    load.open_ledger({}, service())
    assert sorted([*read, DRILLS_FOLDER.removesuffix("/"), "revisions"]) == sorted(RECORD_FOLDERS)
