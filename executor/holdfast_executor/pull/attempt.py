"""One pull. An agent has no call for that, so it gets a container that ends at once."""

from __future__ import annotations

import base64
import json
import os
import socket
import sys
from collections.abc import Callable

from holdfast_executor.containers.nested import NestedContainer
from holdfast_executor.containers.surroundings import Surroundings, small_launch
from holdfast_executor.contract.pull import RELAYED, Pull, registry_host
from holdfast_executor.operator_api import Message
from holdfast_executor.transfer.file_systems import flush
from holdfast_executor.volumes.child_call import call_in_child

PORTS = range(61000, 65000)
"""Above those that agents offer by default, and those that Linux gives to clients."""
OVERTAKEN = "after extraction: No such file"
"""How Mesos fails if another pull has stored one of the layers meanwhile (registry_puller.cpp)."""


def listen(image: Pull, address: str) -> socket.socket:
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
    """Return Docker's config.json as a secret of Mesos, with these hosts renamed.

    The first entry for a host counts, as in the scheduler. Mesos compares hosts letter by letter.
    """
    auths: Message = {}
    try:
        document = json.loads(config.lstrip("\ufeff"))
        for name, entry in document.get("auths", document).items():
            login = f"{entry.get('username', '')}:{entry.get('password', '')}"
            auth = entry.get("auth") or base64.b64encode(login.encode()).decode()
            host = registry_host(name)
            for spelling in [renamed[host]] if host in renamed else [host, f"{host}:443"]:
                auths.setdefault(spelling, {"auth": auth.strip()})
    except (AttributeError, RecursionError, ValueError):
        raise ValueError("its `image-pull-secret` is not a config.json of Docker") from None
    data = base64.b64encode(json.dumps({"auths": auths}).encode()).decode()
    return {"type": "VALUE", "value": {"data": data}}


class Attempt:
    """`name` is the image's name in the agent's store. `on_end` gets why the pull failed, or ""."""

    def __init__(
        self, executor: Surroundings, image: Pull, name: str, on_end: Callable[[str], None]
    ) -> None:
        self.name, self._executor, self._image, self._on_end = name, executor, image, on_end
        self._listener: socket.socket | None = None
        self._problem = "the relay of its image has ended early"
        self._store_before = _changed_at(image.store)

    def start(self, login: str, address: str) -> None:
        """`login` is the text of Docker's config.json, or "". `address` is that of the pod."""
        try:
            renamed = self._serve(address) if self._image.source else {}
            secret = {"config": login_secret(login, renamed)} if login else {}
        except (OSError, ValueError) as error:
            self._end(str(error))
        else:
            image = {"type": "DOCKER", "docker": {"name": self.name, **secret}}
            nothing = {"shell": False, "value": "/dev/null"}  # no program of the image runs
            self._launch(small_launch(nothing, mesos={"image": image}), tries=3)

    def _launch(self, launch: Message, tries: int) -> None:
        def failed(problem: str) -> None:
            if OVERTAKEN in problem and tries > 1:
                self._launch(launch, tries - 1)
            else:
                self._end(problem)

        container: NestedContainer = NestedContainer(
            self._executor.reactor,
            self._executor.api,
            {"value": f"pull-{os.urandom(8).hex()}", "parent": self._executor.parent()},
            launch,
            on_launched=lambda: container.kill(),
            on_exit=lambda exited: self._end("" if container.launched else exited.description),
            on_failure=failed,
            is_alive=lambda: False,
        )

    def _serve(self, address: str) -> dict[str, str]:
        """Start the relay, and return its host under that of the registry. Raises OSError."""
        executor, listener = self._executor, listen(self._image, address)
        host, digest = "{}:{}".format(*listener.getsockname()), self.name.rpartition("@")[2]
        self.name = f"{host}/{RELAYED}@{digest}"

        def serve() -> str:
            from holdfast_executor.pull.relay import Relay  # only the child pays for HTTP and TLS

            return Relay(self._image, digest).serve(listener)

        def ended(cause: str | None) -> None:
            listener.close()
            if cause and self._problem:
                self._problem = f"{cause}; {self._problem}"
            self._finish(self._problem)

        archive = [int(os.path.basename(p)) for p in sys.path if p.startswith("/proc/self/fd/")]
        # A connection must not get the number of stderr, or errors would be written into a blob.
        kept = (listener.fileno(), 2, *archive)
        if not call_in_child(executor.reactor, executor.groups, serve, ended, *kept):
            listener.close()
            raise OSError("the executor cannot start a process")
        self._listener = listener
        return {registry_host(self._image.source): host}

    def _end(self, problem: str) -> None:
        """The tasks may need the relay's port, so the pull ends only with the relay."""
        self._problem = problem
        if self._listener is None:
            self._finish(problem)
        elif self._listener.fileno() >= 0:
            self._listener.shutdown(socket.SHUT_RDWR)

    def _finish(self, problem: str) -> None:
        """Sync what is new. Mesos does not, and after a power cut would keep using empty files."""
        executor, store = self._executor, self._image.store

        def sync() -> bool:
            flush(os.fsencode(store))
            return True

        def ended(is_synced: bool | None) -> None:
            if not is_synced:
                executor.log(f"cannot sync the agent's images in {store!r} to its disk")
            self._on_end(problem)

        if self._store_before and self._store_before == _changed_at(store):
            self._on_end(problem)
        elif not call_in_child(executor.reactor, executor.groups, sync, ended):
            ended(False)


def _changed_at(store: str) -> int | None:
    """Return when the agent last replaced its list of images; None if the store is out of reach."""
    try:
        return os.stat(store).st_mtime_ns
    except OSError:
        return None
