"""The list of benchmarks. It imports none of them, so a broken one does not stop the others."""

from collections.abc import Mapping
from dataclasses import dataclass

OTHER_PYTHON = "BENCHMARK_PYTHON"
"""The variable that sets `rig.PRODUCT_PYTHON`."""


@dataclass(frozen=True, slots=True)
class Benchmark:
    minutes: float
    """The deadline: several times as long as it takes on two slow cores."""
    from_outside: bool = False
    """Whether it reaches what it measures only through `rig.PRODUCT_PYTHON`. Then it can measure
    other commits. If it imports that, or writes records, each commit runs its own benchmark."""
    has_alternative: bool = False
    """Whether its ratios are to what users would otherwise do. Only those are in the manual."""


BENCHMARKS: Mapping[str, Benchmark] = {
    "deploy": Benchmark(20),
    "recovery": Benchmark(10),
    "takeover": Benchmark(15),
    "kubernetes": Benchmark(15, from_outside=True, has_alternative=True),
    "matching": Benchmark(10),
    "scale": Benchmark(40, from_outside=True),
    "many_services": Benchmark(20, from_outside=True),
    "restart": Benchmark(10),
    "pod_restart": Benchmark(10, from_outside=True),
    "backups": Benchmark(30, has_alternative=True),
    "downtime": Benchmark(20, from_outside=True, has_alternative=True),
    "moves": Benchmark(45, from_outside=True, has_alternative=True),
    "replicated": Benchmark(45, from_outside=True, has_alternative=True),
    "pauses": Benchmark(20, has_alternative=True),
    "encryption": Benchmark(15, has_alternative=True),
    "postgres_backups": Benchmark(90, has_alternative=True),
    "adoption": Benchmark(30, has_alternative=True),
}
"""By the name of the module."""
