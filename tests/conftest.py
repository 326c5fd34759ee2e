"""Settings of all tests."""

import signal

import pytest
from hypothesis import HealthCheck, settings

# How long an example takes says more about what else the machine does; pytest ends what hangs.
settings.register_profile("holdfast", deadline=None, suppress_health_check=[HealthCheck.too_slow])
settings.load_profile("holdfast")

# A shell that starts pytest in the background has it, and all that it starts, ignore this one.
signal.signal(signal.SIGINT, signal.default_int_handler)


@pytest.hookimpl(tryfirst=True)
def pytest_collection_modifyitems(items):
    """With `--dist loadgroup` one process runs the tests of a file, which share a cluster.

    One also runs all ready-made services: several at a time overload two cores.
    """
    for item in items:
        file = item.nodeid.partition("::")[0]
        is_service = file.startswith("tests/services/")
        item.add_marker(pytest.mark.xdist_group("services" if is_service else file))
