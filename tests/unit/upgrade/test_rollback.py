"""What may have changed since an upgrade, for `--roll-back` to restore the records before it."""

import pytest

from holdfast.upgrade.errors import CannotUpgrade
from holdfast.upgrade.rollback import with_present_tasks


def records(**of_volume):
    reservation = {"resource_id": "r", "volumes": [{"id": "v", **of_volume}]}
    return {"db:pods/db-0": {"reservation": reservation, "tasks": [], "executor": None}}


def test_a_restart_that_has_stamped_a_volume_does_not_forbid_it():
    stamped = records(stamp={"launches": [1], "reported": [1, 1, 1]})
    assert with_present_tasks(records(), records(), stamped) == records()


def test_a_volume_with_the_wrong_data_forbids_it():
    wrong = records(stamp={"launches": [1], "reported": None, "wrong": {"verdict": "older"}})
    with pytest.raises(CannotUpgrade, match="db:pods/db-0"):
        with_present_tasks(records(), records(), wrong)
