"""Lets the core start executors that look like those of earlier releases."""

from contextlib import contextmanager
from unittest.mock import patch

from holdfast.core.launch import launcher
from tests.simulation.executor_judge import START_OF_0_1_0


def as_of(version, info):
    """Return the ExecutorInfo as that release made it."""
    bare = {key: value for key, value in info.items() if key != "labels"}
    if version == "0.1.0":
        bare["command"] = {**info["command"], "value": START_OF_0_1_0}
    return bare


@contextmanager
def executors_of(version, applies=lambda: True):
    """Executors that are started meanwhile are of that release, as long as it `applies`."""
    present = launcher.executor_info

    def executor_info(*arguments, **options):
        info = present(*arguments, **options)
        return as_of(version, info) if applies() else info

    with patch.object(launcher, "executor_info", executor_info):
        yield
