"""The list of benchmarks. It imports none of them, so a broken one does not stop the others."""

from collections.abc import Mapping
from dataclasses import dataclass


@dataclass(frozen=True, slots=True)
class Benchmark:
    minutes: float
    """The deadline: several times as long as it takes on two slow cores."""


BENCHMARKS: Mapping[str, Benchmark] = {
    "scale": Benchmark(30),
    "matching": Benchmark(10),
    "core": Benchmark(15),
    "deploy": Benchmark(20),
    "recovery": Benchmark(10),
    "takeover": Benchmark(15),
    "restart": Benchmark(10),
    "reads": Benchmark(10),
    "status": Benchmark(5),
    "cli_start": Benchmark(5),
    "logs": Benchmark(5),
    "validate": Benchmark(5),
    "refusals": Benchmark(5),
    "backups": Benchmark(30),
    "moves": Benchmark(45),
    "replicated": Benchmark(45),
    "encryption": Benchmark(15),
}
"""By the name of the module."""
