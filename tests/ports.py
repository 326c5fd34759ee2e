"""Finds ports for servers that bind them some time later.

Binding port 0 and closing the socket is not enough: the kernel may return the same port twice, or
give it to an outgoing connection. These ports are below the kernel's range, and each worker of
pytest has its own.
"""

import itertools
import os
import random
import socket
from contextlib import suppress

_WORKER = int(os.environ.get("PYTEST_XDIST_WORKER", "gw0").removeprefix("gw"))
_OWN = range(20000 + _WORKER, 25000, int(os.environ.get("PYTEST_XDIST_WORKER_COUNT", "1")))
_CANDIDATES = itertools.cycle(random.SystemRandom().sample(_OWN, len(_OWN)))


def free_port(host="127.0.0.1"):
    family = socket.AF_INET6 if ":" in host else socket.AF_INET
    for port in itertools.islice(_CANDIDATES, len(_OWN)):
        with suppress(OSError), socket.socket(family) as probe:
            probe.bind((host, port))
            return port
    raise AssertionError(f"no port of {_OWN} is free on {host}")
