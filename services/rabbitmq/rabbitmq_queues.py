"""Reads from the metrics of a node which queues it has.

The API tells of queues only to users with permissions for their virtual host, the metrics of all.
A node has those of quorum queues of which it has a copy, and of all queues that it leads.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import urllib.request
from http.client import HTTPException
from typing import Dict, Iterator, List, NamedTuple, Set, Tuple

import instance

OPENER = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Queue(NamedTuple):
    vhost: str
    name: str

    @property
    def folders(self) -> Set[str]:
        """The names that its folder may have if it is a stream, without the time at their end.

        Release 3.10 has `_` for each byte of an unusual character, 4.2 for each character.
        """
        name = f"{self.vhost}_{self.name}"
        spellings = (name, name.encode().decode("latin-1"))
        return {re.sub(r"[^A-Za-z0-9=-]", "_", each) for each in spellings}


def queue_of(metric: str) -> Queue:
    """Return the queue that the labels of a line name. Other Raft groups have no names."""
    pairs = re.findall(r'(\w+)=("(?:[^"\\]|\\.)*")', metric)
    labels = {name: json.loads(value, strict=False) for name, value in pairs}
    return Queue(labels.get("vhost", ""), labels.get("queue", ""))


def metrics(host: str) -> Iterator[str]:
    """Yield the lines one by one: those of many queues do not fit the watch's memory."""
    page = f"http://{host}:{os.environ['METRICS_PORT']}/metrics/detailed"
    url = f"{page}?family=ra_metrics&family=queue_coarse_metrics"
    try:
        with OPENER.open(url, timeout=instance.SECONDS) as answer:
            yield from (line.decode().rstrip("\n") for line in answer)
            if answer.length:
                raise ConnectionError(f"{host} has not sent all its metrics")
    except HTTPException as error:
        raise ConnectionError(f"{host}: {error!r}") from None


def quorum_and_led(host: str) -> Tuple[Set[Queue], Dict[Queue, bool]]:
    """Return the quorum queues of the node there, and of all queues that it leads whether they have
    messages. Raises OSError."""
    quorum, led = set(), {}
    for line in metrics(host):
        if line.startswith("rabbitmq_detailed_raft_term"):
            quorum.add(queue_of(line))
        elif line.startswith("rabbitmq_detailed_queue_messages{"):
            led[queue_of(line)] = not line.endswith(" 0")
    return quorum, led


def led_without_quorum(host: str) -> List[Queue]:
    """Return the classic queues and streams with messages that the node there leads."""
    quorum, led = quorum_and_led(host)
    return sorted(queue for queue, is_filled in led.items() if is_filled and queue not in quorum)
