"""Threads share records and views, so a change of one must raise."""

from dataclasses import FrozenInstanceError, fields, is_dataclass

import pytest

from holdfast.core import view
from holdfast.core.records import pods, reservations, task_records

MODULES = pods, reservations, task_records, view
SHARED = [each for module in MODULES for each in vars(module).values() if is_dataclass(each)]


@pytest.mark.parametrize("kind", [each for each in SHARED if isinstance(each, type)])
def test_a_change_of_a_shared_value_raises(kind):
    with pytest.raises(FrozenInstanceError):
        setattr(object.__new__(kind), fields(kind)[0].name, "changed")
