"""The checks of a drill on what happens around its fault."""

from dataclasses import replace
from types import SimpleNamespace

import pytest

from holdfast.core.drills.open_conditions import open_conditions
from holdfast.core.drills.verdict import Verdict
from holdfast.core.records.drills import DrillCheck
from holdfast.core.view import MesosLink
from tests.unit.core.drills.made_up import ran
from tests.unit.notify.test_notifier import lost


@pytest.mark.parametrize(("subscribed_for", "failed"), [(0.1, []), (60.0, [DrillCheck.OTHERS])])
def test_another_agent_may_be_unknown_to_a_new_master_for_a_moment(subscribed_for, failed):
    view, found = lost("etcd-1"), []
    view = replace(view, mesos_link=MesosLink(changed_at=view.taken_at - subscribed_for))
    context = SimpleNamespace(
        run=ran(1, result="running", expects_failure=False),
        view=view,
        now=view.taken_at,
        conditions=open_conditions(view),
        fail_check=lambda check, *_: found.append(check),
    )
    Verdict(context, None, requires_notification=True).observe()
    assert found == failed
