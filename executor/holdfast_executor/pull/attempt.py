"""One pull. An agent has no call for that, so it gets a container that ends at once."""

from __future__ import annotations

import base64
import json
import os
import socket
import sys
from collections.abc import Callable

from holdfast_executor.containers.nested import NestedContainer
from holdfast_executor.contract.pull import Translation, registry_host
from holdfast_executor.operator_api import Message, OperatorApi
from holdfast_executor.preparation import TaskPlan
from holdfast_executor.reactor import Reactor
from holdfast_executor.volumes.child_call import call_in_child

PORTS = range(61000, 65000)
"""Above those that agents offer by default, and those that Linux gives to clients."""


def listen(image: Translation, address: str) -> socket.socket:
    """Return a socket where Mesos speaks plain HTTP: on its loopback, or on port 80.

    An image prefers one port, because the agent's store keeps an entry for each name.
    """
    if image.own_network:
        return socket.create_server((address, 80))
    try:
        return socket.create_server(("127.0.0.1", PORTS[int(image.blobs[0][-8:], 16) % len(PORTS)]))
    except OSError:
        return socket.create_server(("127.0.0.1", 0))


def login_secret(config: str, renamed: dict[str, str]) -> Message:
    """Return Docker's config.json as a secret of Mesos, with these hosts renamed."""
    auths = {}
    try:
        document = json.loads(config.lstrip("\ufeff"))
        for name, entry in document.get("auths", document).items():
            login = f"{entry.get('username', '')}:{entry.get('password', '')}"
            auth = entry.get("auth") or base64.b64encode(login.encode()).decode()
            auths[renamed.get(registry_host(name), name)] = {"auth": auth.strip()}
    except (AttributeError, RecursionError, ValueError):
        raise ValueError("its `image-pull-secret` is not a config.json of Docker") from None
    data = base64.b64encode(json.dumps({"auths": auths}).encode()).decode()
    return {"type": "VALUE", "value": {"data": data}}


class Attempt:
    """`name` is the image's name in the agent's store. `on_end` gets why the pull failed, or ""."""

    def __init__(self, reactor: Reactor, name: str, on_end: Callable[[str], None]) -> None:
        self.name, self._reactor, self._on_end = name, reactor, on_end
        self._listener: socket.socket | None = None
        self._problem = "the relay of its image has ended early"

    def start(
        self, plan: TaskPlan, api: OperatorApi, executor: Message | None, groups: dict[int, str]
    ) -> None:
        image = plan.launch.translation
        try:
            renamed = self._serve(image, plan.address, groups) if image else {}
            login = {"config": login_secret(plan.image_login, renamed)} if plan.image_login else {}
        except (OSError, ValueError) as error:
            self._end(str(error))
            return
        launch = {
            "command": {"shell": False, "value": "/dev/null"},  # nothing of the image may run
            "container": {
                "type": "MESOS",
                "mesos": {"image": {"type": "DOCKER", "docker": {"name": self.name, **login}}},
                "linux_info": {"share_cgroups": False},
            },
            "resources": [
                {"name": name, "type": "SCALAR", "scalar": {"value": amount}}
                for name, amount in (("cpus", 1), ("mem", 128))
            ],
        }
        container = NestedContainer(
            self._reactor,
            api,
            {"value": f"pull-{plan.mark}", "parent": executor},
            launch,
            on_launched=lambda: container.kill(),
            on_exit=lambda exited: self._end("" if container.launched else exited.description),
            on_failure=self._end,
            is_alive=lambda: False,
        )

    def _serve(self, image: Translation, address: str, groups: dict[int, str]) -> dict[str, str]:
        """Start the relay, and return its host under that of the registry. Raises OSError."""
        listener = listen(image, address)
        host = "{}:{}".format(*listener.getsockname())
        # Other machines can reach the address of a pod, but cannot guess this path.
        repository = os.urandom(16).hex() if image.own_network else "holdfast"
        self.name = f"{host}/{repository}@{self.name.rpartition('@')[2]}"

        def serve() -> str:
            from holdfast_executor.pull import relay  # only the child pays for HTTP and TLS

            return relay.serve(listener, repository, image)

        def ended(unreached: str | None) -> None:
            listener.close()
            cause = f"the pod cannot reach {image.source} ({unreached}), and " if unreached else ""
            self._on_end(self._problem and cause + self._problem)

        archive = [int(os.path.basename(p)) for p in sys.path if p.startswith("/proc/self/fd/")]
        if not call_in_child(self._reactor, groups, serve, ended, listener.fileno(), *archive):
            listener.close()
            raise OSError("the executor cannot start a process")
        self._listener = listener
        return {registry_host(image.source): host}

    def _end(self, problem: str) -> None:
        """The tasks may need the relay's port, so the pull ends only with the relay."""
        self._problem = problem
        if self._listener is None:
            self._on_end(problem)
        elif self._listener.fileno() >= 0:
            self._listener.shutdown(socket.SHUT_RDWR)
