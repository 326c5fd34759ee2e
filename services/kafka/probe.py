"""The probe of failure drills: it sends messages with acks=all.

Each number goes to all partitions of its topic, of which each broker leads one. So the loss of any
broker holds it up. It needs Python 3.8 or later and nothing else.
"""

import os
import re
import ssl
import struct
import time
from typing import Iterable, List, Set

import kafka_admin
import kafka_batches
import kafka_protocol as protocol
import probing
from kafka_admin import EARLIEST, LATEST, Address, Admin, Key, by_topic
from kafka_batches import HEAD, UNCOUNTED, Head
from kafka_copy import SASL_HANDSHAKE
from kafka_protocol import Connection, Refused, varint

TOPIC = "holdfast-probe"
SETTINGS = {
    **{"cleanup.policy": "delete", "compression.type": "producer"},
    **{"retention.ms": str(7 * 86400 * 1000), "retention.bytes": "-1"},
}
"""With other defaults of the brokers, Kafka could remove messages or compress them."""
TOPIC_EXISTS = 36
MESSAGE = re.compile(rb"<%s (\d+)>" % probing.ID.encode())
ANSWER_SECONDS = 20.0
DELETE_RECORDS = (
    *(21, 2, f"topics[name:s partitions[index:i offset:q]] {protocol.WAIT}"),
    f"{protocol.HEAD} topics[name:s partitions[index:i start:q error:h]]",
)


def with_password(address: Address) -> Connection:
    trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    trust.load_verify_locations("broker.ca")
    connection = Connection(*address, trust, ANSWER_SECONDS)
    connection.exchange(struct.pack(">hhihh5s", SASL_HANDSHAKE, 1, 1, -1, 5, b"PLAIN"))
    connection.ask("SaslAuthenticate", login=os.fsencode(f"\0kafka\0{os.environ['PASSWORD']}"))
    return connection


def batch_of(value: bytes) -> bytes:
    """Return a batch with one message without a key. Signed numbers are doubled in it."""
    message = bytes(3) + varint(1) + varint(len(value) << 1) + value + bytes(1)
    payload, now = varint(len(message) << 1) + message, int(time.time() * 1000)
    head = Head(0, HEAD.size - UNCOUNTED + len(payload), -1, 2, 0, 0, 0, now, now, -1, -1, -1, 1)
    checksum = kafka_batches.checksum(HEAD.pack(*head) + payload)
    return HEAD.pack(*head._replace(checksum=checksum)) + payload


class Brokers(probing.Client):
    """A client that finds the others through one broker.

    At the port for clients it is the user kafka only with a password. Otherwise ACLs could keep it
    out there, so it takes the port for brokers.
    """

    def __init__(self, address: str) -> None:
        if os.environ["SECURITY_PROTOCOL"] == "SASL_SSL":
            self._admin = Admin([(address, int(os.environ["BROKER_PORT"]))], with_password)
        else:
            self._admin = kafka_admin.of_brokers([address], ANSWER_SECONDS)
        self._admin.refresh()

    def _keys(self) -> List[Key]:
        """Return the partitions. A broker that starts may not know them yet."""
        if TOPIC not in self._admin.topics or not self._admin.keys_of(TOPIC):
            raise ConnectionError(f"it does not know the topic {TOPIC} yet")
        return self._admin.keys_of(TOPIC)

    def _create(self) -> None:
        try:
            self._admin.create(TOPIC, len(probing.ADDRESSES), -1, SETTINGS)
        except Refused as error:
            if error.code != TOPIC_EXISTS:
                raise

    def write(self, number: int) -> None:
        if TOPIC not in self._admin.topics:
            self._create()
        batch = batch_of(f"<{probing.ID} {number}>".encode())
        for key in self._keys():
            kafka_batches.send(self._admin, key, batch)

    def _numbers(self, key: Key) -> Set[int]:
        start, end = (self._admin.offsets([key], at)[key] for at in (EARLIEST, LATEST))
        batches = kafka_batches.committed(self._admin, key, start, end)
        return {int(number) for batch in batches for number in MESSAGE.findall(batch)}

    def read(self) -> Iterable[int]:
        return set.intersection(*map(self._numbers, self._keys()))

    def clean(self) -> None:
        """The topic stays: a backup fails if one is deleted meanwhile."""
        protocol.APIS = {**protocol.APIS, "DeleteRecords": DELETE_RECORDS}
        for key in self._keys():
            self._admin.ask("DeleteRecords", to=key, topics=by_topic({key: {"offset": LATEST}}))

    def close(self) -> None:
        self._admin.close()


if __name__ == "__main__":
    probing.main(Brokers, seconds=8, every=0.1, read_seconds=50)
