"""The part of a launch that says how to enter an image as Docker does."""

from __future__ import annotations

from typing import Any, Mapping, NamedTuple, Sequence

ENV_OWNER = "HOLDFAST_DATA_OWNER"
"""In the container of a backup: the USER[:GROUP] of the servers, who must own restored files."""


class Entry(NamedTuple):
    """`entrypoint`, `args`, `user` and `stop_signal` are those of svc.yml, and replace the image's.

    `config` is what the image says, in the form of the OCI image specification. If it is None, the
    executor looks into the agent's `store` and `archives` (--docker_store_dir, --docker_registry).
    There it also finds the image's variables, of which `config` has only LD_PRELOAD.
    A `paused` task only waits.
    """

    entrypoint: Sequence[str] | None = None
    args: Sequence[str] | None = None
    user: str = ""
    stop_signal: str = ""
    config: Mapping[str, Any] | None = None
    store: str = ""
    archives: str = ""
    paused: bool = False
