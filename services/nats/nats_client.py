"""A client of a NATS server, as small as the requests of this service need it.

It needs Python 3.8 or later and nothing else.
"""

import json
import socket
import ssl
import time
import uuid
from typing import Any, Dict, List, Mapping, NamedTuple, Optional

import instance

SYSTEM, CLIENT = "system", "nats"
"""The users: that of the servers, and that of the clients."""
ANSWER_SECONDS = 5.0


class Message(NamedTuple):
    """`status` is that of NATS, such as 503 if nobody answers a request, or empty."""

    subject: str
    reply: str
    status: str
    data: bytes


class Client:
    """A connection to a NATS server. All calls raise OSError."""

    def __init__(
        self, address: str, user: str, password: str, authority: Optional[str] = None
    ) -> None:
        """`authority` is the file that the client trusts, if the server speaks TLS."""
        host, _, port = address.rpartition(":")
        self._connection = socket.create_connection((host, int(port)), instance.SECONDS)
        if authority:
            self._connection.recv(65536)  # what the server tells of itself before it encrypts
            trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            trust.load_verify_locations(authority)
            self._connection = trust.wrap_socket(self._connection, server_hostname=host)
        self._lines = self._connection.makefile("rb")
        self.inbox = f"_INBOX.{uuid.uuid4().hex}"
        """This subject, and all below it, are for this client."""
        login = {"user": user, "pass": password, "verbose": False}
        login.update(headers=True, no_responders=True)
        subscriptions = f"SUB {self.inbox} 1\r\nSUB {self.inbox}.> 2\r\n"
        self._send(f"CONNECT {json.dumps(login)}\r\n{subscriptions}".encode())

    def __enter__(self) -> "Client":
        return self

    def __exit__(self, *_raised: object) -> None:
        self._lines.close()
        self._connection.close()

    def _send(self, text: bytes) -> None:
        self._connection.sendall(text)

    def publish(self, subject: str, data: bytes = b"", reply: str = "") -> None:
        self._send(b"%b\r\n%b\r\n" % (f"PUB {subject} {reply} {len(data)}".encode(), data))

    def receive(self, seconds: float) -> Message:
        """Return the next message. It may take a few seconds more."""
        self._connection.settimeout(seconds)
        deadline = time.monotonic() + seconds
        for line in self._lines:
            words = line.decode().split()
            if words[0] == "PING":
                self._send(b"PONG\r\n")
                if time.monotonic() > deadline:
                    raise ConnectionError(f"nothing came for {seconds:g} s")
            elif words[0] == "-ERR":
                raise ConnectionError(line.decode().strip())
            elif words[0] in ("MSG", "HMSG"):
                sizes = 1 if words[0] == "MSG" else 2
                body = self._lines.read(int(words[-1]) + 2)[:-2]
                size = int(words[-2]) if sizes == 2 else 0
                status = body[:size].split(b"\r\n")[0].partition(b" ")[2].decode()
                reply = words[3] if len(words) > 3 + sizes else ""
                return Message(words[1], reply, status, body[size:])
        raise ConnectionError("the server closed the connection")

    def request(self, subject: str, data: bytes, seconds: float) -> Message:
        """Send a request, and return what answers it."""
        reply = f"{self.inbox}.{uuid.uuid4().hex}"
        self.publish(subject, data, reply)
        while True:
            message = self.receive(seconds)
            if message.subject == reply:
                return message

    def ask(self, subject: str, question: Optional[Mapping[str, Any]] = None) -> Dict[str, Any]:
        """Return the answer to a question in JSON."""
        data = json.dumps(question).encode() if question else b""
        return answer(self.request(subject, data, ANSWER_SECONDS))

    def all(self, subject: str, key: str) -> List[Any]:
        """Return the list that NATS sends page by page."""
        found: List[Any] = []
        while True:
            page = self.ask(subject, {"offset": len(found)})
            found += page[key] or ()
            if len(found) >= page["total"]:
                return found
            if page.get("missing"):
                raise ConnectionError(f"{', '.join(page['missing'])} has no leader")


def answer(message: Message) -> Dict[str, Any]:
    """Return the answer that a message has. Raises ConnectionError if that is an error."""
    if message.status:
        raise ConnectionError(f"NATS: {message.status}")
    told: Dict[str, Any] = json.loads(message.data)
    if "error" in told:
        raise ConnectionError(f"NATS: {told['error']['description']}")
    return told
