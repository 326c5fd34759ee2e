"""What a NATS server tells at its port for monitoring.

It needs Python 3.8 or later and nothing else.
"""

import os
from typing import Any, Iterator, List, Mapping, Tuple

import instance

ALL = "jsz?accounts=true&streams=true&config=true"


def monitor(host: str, page: str) -> Any:
    """Return what the server there tells. Raises OSError."""
    return instance.get_json(f"http://{host}:{os.environ['MONITOR_PORT']}/{page}")


def followers(server: str, told: Mapping[str, Any]) -> List[Mapping[str, Any]]:
    """Return the followers of a server if it leads; `told` is of the cluster or of a stream.

    Others do not know how far their fellows are, but newer releases list them nevertheless.
    """
    group = told.get("meta_cluster") or told.get("cluster") or {}
    return group.get("replicas") or [] if group.get("leader") == server else []


def held_streams(told: Mapping[str, Any]) -> Iterator[Tuple[str, Mapping[str, Any]]]:
    """Yield the streams that a server has, each with its account and name."""
    for account in told.get("account_details", ()):
        for stream in account.get("stream_detail", ()):
            cluster = stream.get("cluster") or {}  # none while the server starts
            yield f"{account['name']}/{stream['name']}", {**stream, "cluster": cluster}
