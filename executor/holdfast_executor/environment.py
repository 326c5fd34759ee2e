"""Builds the environment of a task from the executor's own."""

from __future__ import annotations

from collections.abc import Callable, Mapping

from holdfast_executor.contract import (
    ENV_CONTAINER_IP,
    ENV_LAUNCH,
    ENV_SANDBOX,
    ENV_SECRET_FILES,
    ENV_SECRET_VARIABLES,
    ENV_TASK_ID,
)

HIDDEN_PREFIXES = ("LIBPROCESS_", "MESOS_CONTAINERIZER_", "PYTHON")
"""Variables for the executor only: they would change how a task's programs behave."""
ANY_ADDRESS = ("0.0.0.0", "::")
LIBPROCESS_IP = "LIBPROCESS_IP"
"""Another name for the task's address, used by definitions of dcos-commons."""


def own_address(executor: Mapping[str, str], agent_host: str, resolve: Callable[[], str]) -> str:
    """Return the IP address of this container.

    In a container network Mesos sets LIBPROCESS_IP to 0.0.0.0, and the host name resolves to the
    container's address (network/cni isolator).
    """
    address = executor.get(LIBPROCESS_IP, "")
    if address not in ("", *ANY_ADDRESS):
        return address
    if address in ANY_ADDRESS:
        try:
            found = resolve()
        except OSError:
            return agent_host
        if not found.startswith("127."):
            return found
    return agent_host


def inherited(executor: Mapping[str, str], address: str, *, image: bool = False) -> dict[str, str]:
    """Return the variables that a task gets from the executor, and may override.

    `address` is the task's IP address, unless MESOS_CONTAINER_IP is already set. An image has its
    own PATH and similar variables, so its task gets only the secrets that the agent added.
    """
    if image:
        secret = executor.get(ENV_SECRET_VARIABLES, "").split(",")
        names = [*secret, ENV_SECRET_VARIABLES, ENV_SECRET_FILES]
        address = executor.get(ENV_CONTAINER_IP) or address
    else:
        names = [name for name in executor if not name.startswith(HIDDEN_PREFIXES)]
    environment = {name: executor[name] for name in names if name in executor}
    environment[LIBPROCESS_IP] = environment.setdefault(ENV_CONTAINER_IP, address)
    return environment


def identity(task_id: str, sandbox: str, mark: str) -> dict[str, str]:
    """Return the variables that a task cannot override. `mark` identifies this launch."""
    return {ENV_SANDBOX: sandbox, ENV_TASK_ID: task_id, ENV_LAUNCH: mark}
