"""Every benchmark still works."""

import pytest

from benchmarks.catalog import BENCHMARKS
from tests.benchmarks import tiny

pytestmark = [pytest.mark.slow, tiny.TIMEOUT]


@pytest.mark.parametrize("name", [name for name in BENCHMARKS if name not in tiny.HEAVY])
def test_a_benchmark_works(name):
    tiny.check(name)
