"""Encodes the instructions for the executor as `TaskInfo.data`, and marks those that are complete.

The core names secrets, certificates, keys and backup repositories in a launch, but never has their
values. The engine fills those in before it sends the launch, and must decode the data to do so.
Most launches name none. They get the type `Complete`, so that the engine can skip that work.
"""

import base64

import orjson

from holdfast_executor.contract.launch import TaskLaunch


class Complete(str):
    """A value of `TaskInfo.data` that can be sent as it is."""

    __slots__ = ()


def is_complete(launch: TaskLaunch) -> bool:
    """Return whether the engine has nothing to add to the launch."""
    needs_values = launch.secrets or launch.certificates or launch.repository or launch.encryption
    # A task that copies the data of a move needs the credentials of that transfer.
    return not needs_values and launch.transfer is None


def encode_task_data(launch: TaskLaunch) -> str:
    """Return the launch as `TaskInfo.data`, which is JSON in base64."""
    if not is_complete(launch):
        return launch.encode()
    # orjson is many times as fast as `encode` if a launch has the addresses of thousands of peers.
    try:
        json_bytes = orjson.dumps(launch.document(), option=orjson.OPT_SORT_KEYS)
    except orjson.JSONEncodeError:  # it accepts no lone surrogate and no huge integer
        return Complete(launch.encode())
    if not json_bytes.isascii():  # `encode` escapes other characters, and orjson does not
        return Complete(launch.encode())
    return Complete(base64.b64encode(json_bytes), "ascii")
