"""Finds out whether the memory or the open files of schedulers and executors keep growing.

A leak shows in one process that lives long. Stored state that piles up shows in all processes of
a kind, although each lives only briefly. Both are judged by the same rule.
"""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from statistics import median

import psutil

SHORTEST_SECONDS = 900.0
"""In a shorter time, caches that are still filling look like a leak."""
FEWEST_SAMPLES = 9
ALLOWED_STEP = {"MB": 2.0, "open files": 1.0}
"""How much the median may rise from each third of the samples to the next."""


@dataclass(frozen=True, slots=True)
class Sample:
    seconds: float
    usage: Mapping[str, float]


def usage_of(process: psutil.Process) -> dict[str, float]:
    return {"MB": process.memory_info().rss / 1e6, "open files": process.num_fds()}


def thirds(samples: Sequence[Sample], unit: str) -> list[float]:
    """Return the median of each third of the samples."""
    values = [sample.usage[unit] for sample in samples]
    count = len(values)
    return [median(values[count * part // 3 : count * (part + 1) // 3]) for part in range(3)]


@dataclass(slots=True)
class Growth:
    """The samples of each process, and of the largest process of each kind."""

    series: defaultdict[str, list[Sample]] = field(default_factory=lambda: defaultdict(list))

    def measure(self, seconds: float, kinds: Mapping[str, Sequence[int]]) -> None:
        """Take a sample of the processes with these ids."""
        for kind, pids in kinds.items():
            found = {}
            for pid in pids:
                try:
                    process = psutil.Process(pid)
                    found[f"{pid}, started at {process.create_time():.0f}"] = usage_of(process)
                except psutil.NoSuchProcess:
                    continue  # a fault has ended it, and its successor is measured next time
            self.add(seconds, kind, found)

    def add(self, seconds: float, kind: str, usages: Mapping[str, Mapping[str, float]]) -> None:
        for process, usage in usages.items():
            self.series[f"{kind}: process {process}"].append(Sample(seconds, usage))
        if usages:
            largest = {unit: max(each[unit] for each in usages.values()) for unit in ALLOWED_STEP}
            self.series[f"{kind}: the largest"].append(Sample(seconds, largest))

    def faults(self) -> list[str]:
        """Name what has risen both from the first third to the second, and again to the last."""
        found = []
        for name, samples in self._long_series():
            for unit, allowed in ALLOWED_STEP.items():
                first, second, last = thirds(samples, unit)
                if min(second - first, last - second) > allowed:
                    found.append(
                        f"{name} keeps growing: {first:.0f}, {second:.0f}, {last:.0f} {unit}"
                    )
        return found

    def lines(self) -> list[str]:
        rows = []
        for name, samples in self._long_series():
            minutes = (samples[-1].seconds - samples[0].seconds) / 60
            cells = [", ".join(f"{n:.1f}" for n in thirds(samples, unit)) for unit in ALLOWED_STEP]
            rows.append(f"| {name} | {minutes:.0f} | {' | '.join(cells)} |")
        if not rows:
            return ["The run was too short to judge the growth of memory and open files."]
        head = f"| median of each third | minutes | {' | '.join(ALLOWED_STEP)} |"
        return [head, "| --- | --- | --- | --- |", *rows]

    def _long_series(self) -> Iterator[tuple[str, list[Sample]]]:
        for name, samples in sorted(self.series.items()):
            seconds = samples[-1].seconds - samples[0].seconds
            if seconds >= SHORTEST_SECONDS and len(samples) >= FEWEST_SAMPLES:
                yield name, samples
