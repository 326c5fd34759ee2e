"""Only an instance that leaves its data makes its former backups void as evidence."""

import pytest

from holdfast.core.backups.data_departures import record_data_departures
from holdfast.core.records.causes import Cause, CauseCode
from holdfast.core.records.ledger import Ledger
from holdfast.core.records.pods import Retired
from holdfast.core.records.replicated import ReplicatedVolume, VolumeRetirement
from tests.unit.api.pictures import NOW
from tests.unit.compliance.samples import POLICY
from tests.unit.compliance.views import in_force, running

VIEW = running()


def renewed(code, is_replicated, policy=POLICY):
    ledger, cause = Ledger(VIEW.service, "config-1", VIEW.configs), Cause(code, "")
    ledger.policy, ledger.backups = in_force(policy), dict(VIEW.backup_records)
    if is_replicated:
        left = VolumeRetirement(cause, NOW)
        ledger.replicated.put(ReplicatedVolume("v", "db-1", "d", "eu", 1, 0, used=True, left=left))
    else:
        ledger.put_retired(Retired("r", VIEW.pods["db-1"], cause, NOW))
    record_data_departures(ledger, NOW + 1)
    return ledger.backups["backup-nightly"].renewed


@pytest.mark.parametrize("is_replicated", [False, True])
def test_a_move_keeps_the_data_and_other_volumes_do_not(is_replicated):
    for code in ("moved", "half_copy", "failed_over", "never_started"):
        assert renewed(CauseCode(code), is_replicated) == {}
    for code in ("policy_replace", "from_backup", "volume_restored", "decommissioned"):
        assert renewed(CauseCode(code), is_replicated) == {"db-1": NOW}


def test_nothing_is_stored_without_the_rule():
    assert renewed(CauseCode.OPERATOR_REPLACE, False, "classes: {personal: {}}") == {}
