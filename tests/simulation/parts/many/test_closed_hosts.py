"""A service that is added during a maintenance, without and with a planted bug."""

import pytest

from holdfast.core import operator_commands as od
from holdfast.core.framework import hosting
from tests.simulation.parts.many.part import Many
from tests.simulation.parts.many.services import bystander
from tests.simulation.parts.many.tenant import Tenant
from tests.simulation.world import World, quiet


@pytest.mark.parametrize("has_bug", [False, True])
def test_a_later_service_keeps_off_a_closed_host(monkeypatch, has_bug):
    if has_bug:
        monkeypatch.setattr(hosting, "copy_closed_hosts", lambda new, others: None)
    with quiet():
        with monkeypatch.context() as patch:
            patch.setattr(Tenant, "host", lambda part: None)
            world = World(0, bystander(), parts=[Many()])
        clock, (first, later, *_), host = world.clock, world.tenants, world.agents[0].hostname
        for act in (
            first.host,
            lambda: first.order(od.CommandVerb.MAINTENANCE_START, host),
            later.host,
        ):
            clock.run_until(clock.now + 30.0)
            act()
        clock.run_until(clock.now + 60.0)
    places = {
        pod.reservation.hostname for pod in later.newest.view.pods.values() if pod.reservation
    }
    assert [each.partition(":")[0] for each in world.judge.violations] == ["CLOSED"] * has_bug
    assert places
    assert has_bug or host not in places
