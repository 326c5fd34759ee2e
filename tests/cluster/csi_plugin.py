"""A CSI node plugin whose volumes are folders. It speaks gRPC, and keeps the calls that it gets.

The numbers of fields are those of csi.proto, version 1.
"""

import subprocess
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import grpc

NAME = "folders.csi.example"
STAGE_UNSTAGE_VOLUME = b"\x08\x01"


def encoded(number, data):
    """Return a field of less than 128 bytes."""
    return bytes([number << 3 | 2, len(data)]) + data


def decoded(message):
    """Return the values of a message by the numbers of their fields: integers and bytes."""
    found, position = defaultdict(list), 0

    def number():
        nonlocal position
        end = next(at for at in range(position, len(message)) if message[at] < 128) + 1
        digits, position = message[position:end], end
        return sum((digit & 127) << 7 * place for place, digit in enumerate(digits))

    while position < len(message):
        tag, value = number(), number()
        if tag & 7 == 2:
            value, position = message[position : position + value], position + value
        found[tag >> 3].append(value)
    return found


class Plugin(grpc.GenericRpcHandler):
    """`published` has what each NodePublishVolume asked for; `calls` all on volumes, with ids."""

    def __init__(self, volumes):
        self.calls, self.published, self.targets = [], [], set()
        self._volumes = volumes

    def service(self, details):
        service, _, method = details.method.strip("/").partition("/")
        if not service.startswith("csi.v1."):
            return None
        return grpc.unary_unary_rpc_method_handler(
            lambda request, context: self._answer(method, decoded(request), context)
        )

    def _answer(self, method, request, context):
        if method.endswith("Volume"):
            id_ = request[1][0].decode()
            if not (self._volumes / id_).is_dir():
                context.abort(grpc.StatusCode.NOT_FOUND, f"there is no volume {id_}")
            self.calls.append((method, id_))
            if method == "NodePublishVolume":
                self._publish(id_, request)
            elif method == "NodeUnpublishVolume":
                self.unpublish(Path(request[2][0].decode()))
        return {
            "GetPluginInfo": encoded(1, NAME.encode()) + encoded(2, b"1"),
            "NodeGetInfo": encoded(1, b"node"),
            "NodeGetCapabilities": encoded(1, encoded(1, STAGE_UNSTAGE_VOLUME)),
        }.get(method, b"")

    def _publish(self, id_, request):
        target, capability = Path(request[4][0].decode()), decoded(request[5][0])
        mount, pairs = decoded(capability[2][0]), map(decoded, request[8])
        self.published.append(
            {
                "id": id_,
                "access": decoded(capability[3][0])[1][0],
                "mount": [each.decode() for each in (*mount[1], *mount[2])],
                "context": {pair[1][0].decode(): pair[2][0].decode() for pair in pairs},
            }
        )
        if target not in self.targets:
            target.mkdir(parents=True, exist_ok=True)
            subprocess.run(["mount", "--bind", self._volumes / id_, target], check=True)
            self.targets.add(target)

    def unpublish(self, target):
        if target in self.targets:
            self.targets.remove(target)
            if subprocess.run(["umount", target], capture_output=True).returncode == 0:
                target.rmdir()


@contextmanager
def serving(socket, volumes):
    """Serve the folders in `volumes` at that Unix socket."""
    plugin = Plugin(volumes)
    server = grpc.server(ThreadPoolExecutor(2), [plugin])
    server.add_insecure_port(f"unix://{socket}")
    server.start()
    try:
        yield plugin
    finally:
        server.stop(0).wait()
        for target in list(plugin.targets):
            plugin.unpublish(target)
