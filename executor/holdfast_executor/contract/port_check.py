"""A check that needs no command: a TCP connection or an HTTP request to a port of the task."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple


class PortCheck(NamedTuple):
    """The executor makes it in place of the command of the check of this `kind`.

    `scheme` is tcp, http or https. `statuses` has the first and last code of each good range.
    """

    kind: str
    scheme: str
    port: int
    path: str = ""
    statuses: Sequence[Sequence[int]] = ()
