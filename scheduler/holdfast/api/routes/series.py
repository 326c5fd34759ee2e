"""Collects the metrics for Prometheus by name, and limits the series that grow with a service."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Mapping
from heapq import nsmallest
from typing import TypeVar

from prometheus_client.core import CounterMetricFamily, GaugeMetricFamily, Metric

T = TypeVar("T")

_PREFIX = "holdfast_"
_NOT_IN_NAME = re.compile(r"[^a-zA-Z0-9_]")


class Families:
    """Metrics by name, each with one sample for every service that has it."""

    def __init__(self, limit: int | None) -> None:
        """`limit` is for `worst`."""
        self._limit = limit
        self.service: str | None = None
        """The service of the next samples; None for the process."""
        self._by_name: dict[str, Metric] = {}

    def gauge(self, name: str, text: str, value: float, **labels: str) -> None:
        self._add(GaugeMetricFamily, name, text, value, labels)

    def counter(self, name: str, text: str, value: float, **labels: str) -> None:
        self._add(CounterMetricFamily, name, text, value, labels)

    def by_state(self, name: str, text: str, states: Iterable[str], counts: Counter[str]) -> None:
        for state in states:
            self.gauge(name, text, counts[state], state=state)

    def worst(self, kind: str, items: Iterable[T], rank: Callable[[T], float]) -> list[T]:
        """Return the items that get series: within a limit, those of the lowest rank."""
        found = list(items)
        if self._limit is None or len(found) <= self._limit:
            return found
        text = "How many of a kind have no series, because of the limit in the request"
        self.gauge("left_out", text, len(found) - self._limit, kind=kind)
        return nsmallest(self._limit, found, key=rank)

    def all(self) -> Iterable[Metric]:
        return self._by_name.values()

    def _add(
        self,
        kind: type[GaugeMetricFamily] | type[CounterMetricFamily],
        name: str,
        text: str,
        value: float,
        labels: Mapping[str, str],
    ) -> None:
        if self.service is not None:
            labels = {"service": self.service, **labels}
        family = self._by_name.get(name)
        if family is None:
            family = self._by_name[name] = kind(_name(name), text, labels=list(labels))
        assert isinstance(family, kind)
        family.add_metric(list(labels.values()), value)


def _name(name: str) -> str:
    return _PREFIX + _NOT_IN_NAME.sub("_", name)
