"""Marks the launches that need nothing filled in, so that nobody reads them again to find out."""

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
    return Complete(launch.encode()) if is_complete(launch) else launch.encode()
