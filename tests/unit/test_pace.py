"""Background work rests in proportion to the CPU time that it took."""

from types import SimpleNamespace

import pytest

from holdfast import pace
from holdfast.pace import Pace


@pytest.mark.parametrize(("cpu", "rest"), [(0.001, 0.05), (0.4, 20.0), (5.0, 30.0)])
def test_the_rest_follows_from_the_share_up_to_the_longest(monkeypatch, cpu, rest):
    used = [7.0]
    monkeypatch.setattr(pace, "time", SimpleNamespace(thread_time=lambda: sum(used)))
    assert Pace(0.02, longest=30.0).run(lambda: used.append(cpu)) == pytest.approx(rest)
