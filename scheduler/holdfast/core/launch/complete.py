"""Marks the launches that need nothing filled in, so that nobody reads them again to find out."""

import base64

import orjson

from holdfast_executor.contract.launch import TaskLaunch


class Complete(str):
    """`TaskInfo.data` that can be sent as it is."""

    __slots__ = ()


def is_complete(launch: TaskLaunch) -> bool:
    """Return whether it names no secret, certificate, key or repository."""
    named = launch.secrets or launch.certificates or launch.repository or launch.encryption
    return not named and launch.transfer is None


def encoded(launch: TaskLaunch) -> str:
    """Return the launch as `TaskInfo.data`."""
    if not is_complete(launch):
        return launch.encode()
    try:
        # Many times as fast as `encode` with the addresses of thousands of peers.
        text = orjson.dumps(launch.document(), option=orjson.OPT_SORT_KEYS)
    except orjson.JSONEncodeError:  # it takes no half of a surrogate pair, and no huge number
        return Complete(launch.encode())
    return (
        Complete(base64.b64encode(text), "ascii") if text.isascii() else Complete(launch.encode())
    )
