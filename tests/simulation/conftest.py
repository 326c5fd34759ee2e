import pytest

from tests.simulation.scheduler import TracedFramework


@pytest.fixture
def echoes(monkeypatch):
    """Stops wait for an echo, as in the product. That shifts all later chances, so the runs that
    repeat a known race go without it."""
    monkeypatch.setattr(TracedFramework, "echoes", True)
