"""Settings of all tests."""

import atexit
import gc
import os
import shutil
import signal
import tempfile

import structlog
from hypothesis import HealthCheck, settings
from hypothesis.internal.conjecture import providers

from holdfast import private_authorities

# How long an example takes says more about what else the machine does; pytest ends what hangs.
_patient = settings(
    settings.get_profile("default"), deadline=None, suppress_health_check=[HealthCheck.too_slow]
)
settings.register_profile("random", _patient)
settings.register_profile("fixed", _patient, derandomize=True, database=None)
settings.register_profile("quick", settings.get_profile("fixed"), max_examples=20)
settings.load_profile("quick")
# Hypothesis would parse each imported module for constants to try. That takes seconds, and a test's
# examples would depend on which other tests were collected. No setting turns it off.
providers._get_local_constants = providers.Constants

# As in the scheduler's own log. By default `rich` draws each traceback, which takes a second.
structlog.dev.ConsoleRenderer.get_active().exception_formatter = structlog.dev.plain_traceback

# No test may ask a public registry.
os.environ["HOLDFAST_PLAYGROUND_REGISTRY"] = ""

# No test may read or change the user's contexts, which may lead to a real cluster.
os.environ["XDG_STATE_HOME"] = tempfile.mkdtemp(prefix="holdfast-state-")
atexit.register(shutil.rmtree, os.environ["XDG_STATE_HOME"], ignore_errors=True)
os.environ.pop("HOLDFAST_CONTEXT", None)

# The tests' own clients trust the authorities that Holdfast trusts. Without this line, that would
# depend on whether an earlier test has opened one of Holdfast's sessions.
private_authorities.accept()

# A shell that starts pytest in the background has it, and all that it starts, ignore this one.
signal.signal(signal.SIGINT, signal.default_int_handler)

# By default, looking for garbage takes a tenth of the time: mostly among libraries and tests.
gc.set_threshold(20_000)


def pytest_collection_finish():
    gc.freeze()
