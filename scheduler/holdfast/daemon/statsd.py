"""Sends metrics to a StatsD server over UDP, with the names of `/v1/metrics`.

As in dcos-commons all are gauges: each datagram has current values, so a lost one does no harm.
With many services the name of the service is a DogStatsD tag, which most servers support.
"""

import re
import socket
import threading
from collections.abc import Callable, Iterable, Iterator
from typing import TYPE_CHECKING

import structlog

from holdfast.daemon.settings import StatsdTarget
from holdfast.netloc import netloc
from holdfast.pace import Pace

if TYPE_CHECKING:
    from holdfast.api.dcos.codahale import MetricsBody

PACE = Pace(share=0.02, longest=60.0)
"""The status of a plan depends on all its instances: a large service is reported less often."""

log = structlog.get_logger("holdfast.daemon.statsd")

_SEPARATORS = re.compile(r"[:|\x00-\x1f]")
"""Of the protocol. The name of a plan can contain them."""


def lines(metrics: MetricsBody, service: str = "") -> Iterator[str]:
    """Yield the metrics as gauges of StatsD, several for a timer, with the `service` as a tag."""
    tag = f"|#service:{service}" if service else ""
    for name, gauge in metrics["gauges"].items():
        yield f"{_SEPARATORS.sub('_', name)}:{gauge['value']:g}|g{tag}"
    for name, counter in metrics["counters"].items():
        yield f"{name}:{counter['count']:d}|g{tag}"
    for name, timer in metrics["timers"].items():
        for key, value in timer.items():
            if not isinstance(value, str):
                yield f"{name}.{key}:{value:.6g}|g{tag}"


class Reporter:
    """Sends the metrics from a separate thread until it is stopped."""

    def __init__(
        self, target: StatsdTarget, metrics: Callable[[], Iterable[tuple[str, MetricsBody]]]
    ) -> None:
        """`metrics` returns those of each service by name, or under "" for a single one."""
        self._target = target
        self._metrics = metrics
        self._stop = threading.Event()
        self._failing = False
        self._thread = threading.Thread(target=self._run, name="statsd", daemon=True)

    def start(self) -> None:
        self._thread.start()

    def stop(self) -> None:
        self._stop.set()
        self._thread.join(5.0)

    def _run(self) -> None:
        rest = 0.0
        while not self._stop.wait(max(self._target.interval, rest)):
            rest = PACE.run(self._report)

    def _report(self) -> None:
        """Send all metrics once. Log when an error begins and when it ends."""
        where = netloc(self._target.host, self._target.port)
        try:
            found = socket.getaddrinfo(self._target.host, self._target.port, type=socket.SOCK_DGRAM)
            family, kind, protocol, _, address = found[0]
            with socket.socket(family, kind, protocol) as udp:
                for service, metrics in self._metrics():
                    for line in lines(metrics, service):
                        udp.sendto(line.encode(), address)
        except OSError as error:
            if not self._failing:
                log.warning("cannot send metrics; retrying", to=where, error=str(error))
            self._failing = True
            return
        if self._failing:
            log.info("metrics are being sent again", to=where)
        self._failing = False
