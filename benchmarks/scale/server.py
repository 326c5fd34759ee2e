"""The process of the played master: Mesos' HTTP API, and `/play/NAME` for the benchmark.

python -m benchmarks.scale.server HOST PORT AGENTS ZONES

It shares the machine with the scheduler, so it reads HTTP itself: a library would take longer for a
call than the scheduler does.
"""

import asyncio
import gc
import re
import sys
import time
from dataclasses import asdict
from typing import Any

import orjson

from benchmarks.scale.agents import TOTAL, Json
from benchmarks.scale.master import Master

_LENGTH = re.compile(rb"\r\ncontent-length: *(\d+)", re.IGNORECASE)
_STREAM = (
    b"HTTP/1.1 200 OK\r\nContent-Type: application/json\r\nTransfer-Encoding: chunked\r\n"
    b"Mesos-Stream-Id: 00000000-0000-4000-8000-000000000000\r\n\r\n"
)


class Connection(asyncio.Protocol):
    """Answers requests in their order, also several that were sent at once."""

    def __init__(self, master: Master, address: str) -> None:
        self._master, self._address = master, address
        self._input = bytearray()
        self._output: list[bytes] = []

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport

    def connection_lost(self, exc: Exception | None) -> None:
        if self._master.send == self._event:
            self._master.disconnect()

    def data_received(self, data: bytes) -> None:
        self._input += data
        start = 0
        while (head := self._input.find(b"\r\n\r\n", start)) >= 0:
            length = _LENGTH.search(self._input, start, head)
            end = head + 4 + (int(length[1]) if length else 0)
            if end > len(self._input):
                break
            path = self._input[start:head].split(maxsplit=2)[1].decode()
            self._take(path, orjson.loads(self._input[head + 4 : end] or b"{}"))
            start = end
        del self._input[:start]

    def _take(self, path: str, body: Json) -> None:
        if path == "/api/v1/scheduler" and body["type"] == "SUBSCRIBE":
            self._write(_STREAM)
            self._master.subscribe(body["subscribe"], self._event)
        elif path == "/api/v1/scheduler":
            self._master.take(body)
            self._answer("202 Accepted")
        elif path == "/api/v1":
            kind = body["type"].lower()
            self._answer("200 OK", b'{"%s":%s}' % (kind.encode(), self._operator(kind)))
        elif path == "/master/redirect":
            self._answer(f"307 Temporary Redirect\r\nLocation: //{self._address}")
        elif path == "/roles":
            self._answer("200 OK", b'{"roles":[]}')
        elif path == "/play/tally":
            self._answer("200 OK", orjson.dumps(asdict(self._master.tally)))
        elif path.startswith("/play/"):
            began = time.monotonic()
            result: Any = getattr(self._master, path.removeprefix("/play/"))(**body)
            self._answer("200 OK", orjson.dumps({"at": began, "result": result}))
        else:
            self._answer("404 Not Found")

    def _operator(self, kind: str) -> bytes:
        """The scheduler asks for frameworks only before its first subscription: there is none."""
        agents = [agent for agent in self._master.agents.values() if agent.reachable]
        if kind == "get_agents":
            return b'{"agents":[%s]}' % b",".join(agent.described() for agent in agents)
        if kind == "get_metrics":
            values = {f"{name}_total": amount * len(agents) for name, amount in TOTAL.items()}
            values |= {"frameworks_connected": 0, "frameworks_disconnected": 0, "uptime_secs": 1e6}
            metrics = [{"name": f"master/{name}", "value": each} for name, each in values.items()]
            return orjson.dumps({"metrics": metrics})
        return b"{}"

    def _answer(self, status: str, body: bytes = b"") -> None:
        head = f"HTTP/1.1 {status}\r\nContent-Length: {len(body)}\r\n\r\n"
        self._write(head.encode() + body)

    def _event(self, event: Json) -> None:
        text = orjson.dumps(event)
        record = b"%d\n%s" % (len(text), text)
        self._write(b"%x\r\n%s\r\n" % (len(record), record))

    def _write(self, data: bytes) -> None:
        if not self._output:
            asyncio.get_running_loop().call_soon(self._flush)
        self._output.append(data)

    def _flush(self) -> None:
        data, self._output = b"".join(self._output), []
        if not self._transport.is_closing():
            self._transport.write(data)


async def serve(host: str, port: int, agents: int, zones: int) -> None:
    """Serve until the process is ended."""
    gc.disable()  # its pauses would count as the scheduler's
    master = Master(agents, zones)
    loop = asyncio.get_running_loop()
    server = await loop.create_server(lambda: Connection(master, f"{host}:{port}"), host, port)
    await server.serve_forever()


if __name__ == "__main__":
    asyncio.run(serve(sys.argv[1], *map(int, sys.argv[2:])))
