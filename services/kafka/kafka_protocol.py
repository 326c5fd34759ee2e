"""Sends requests of Kafka's protocol, in versions that Kafka 3.9 and 4 both understand.

A request or an answer is described by its fields: `name:TYPE`, with `=DEFAULT` in a request. TYPE
is a format of `struct`, `s` for a text, `y` for bytes or `u` for a UUID; `*TYPE` is a list of them,
and `name[FIELDS]` a list of structures. The last fields of an answer may be left out. All these
versions are "flexible" ones (KIP-482).
"""

import io
import os
import re
import socket
import ssl
import struct
from functools import lru_cache
from types import SimpleNamespace
from typing import Any, BinaryIO, Container, Iterator, List, Mapping, NamedTuple, Optional, Tuple

LARGEST_ANSWER = 256 * 2**20
WAIT = "timeout:i=30000"
HEAD, ERROR = "throttle:i", "error:h message:s"
VOTER = "id:i directory:u end:q fetched:q caught_up:q"
ENTITY = "entity[type:s name:s]"
ACL = "principal:s host:s operation:b permission:b"
LISTENERS = "listeners[name:s host:s port:H]"

APIS: Mapping[str, Tuple[int, int, str, str]] = {  # key, version, request, answer
    "Produce": (
        *(0, 9, f"transaction:s acks:h {WAIT} topics[name:s partitions[index:i records:y]]"),
        "topics[name:s partitions[index:i error:h offset:q time:q start:q"
        " faults[index:i text:s] message:s]]",
    ),
    "Fetch": (
        *(1, 12),
        "replica:i=-1 wait:i=500 least:i=1 most:i=4194304 isolation:b session:i=0 epoch:i=-1"
        " topics[name:s partitions[index:i epoch:i=-1 offset:q last_epoch:i=-1 start:q=-1"
        " most:i=4194304]] forgotten:*i rack:s",
        f"{HEAD} error:h session:i topics[name:s partitions[index:i error:h end:q stable:q start:q"
        " aborted[producer:q first:q] replica:i records:y]]",
    ),
    "ListOffsets": (
        *(2, 6, "replica:i isolation:b topics[name:s partitions[index:i epoch:i=-1 time:q]]"),
        f"{HEAD} topics[name:s partitions[index:i error:h time:q offset:q epoch:i]]",
    ),
    "Metadata": (
        *(3, 9, "topics[name:s] create:?=0 cluster_rights:?=0 topic_rights:?=0"),
        f"{HEAD} brokers[id:i host:s port:i rack:s] cluster:s controller:i topics[fault:h name:s"
        " internal:? partitions[fault:h index:i leader:i epoch:i replicas:*i in_sync:*i"
        " offline:*i] rights:i]",
    ),
    "OffsetCommit": (
        *(8, 8),
        "group:s generation:i=-1 member:s instance:s"
        " topics[name:s partitions[index:i offset:q epoch:i=-1 note:s]]",
        f"{HEAD} topics[name:s partitions[index:i error:h]]",
    ),
    "OffsetFetch": (
        *(9, 7, "group:s topics[name:s partitions:*i] stable:?=0"),
        f"{HEAD} topics[name:s partitions[index:i offset:q epoch:i note:s error:h]] error:h",
    ),
    "FindCoordinator": (10, 3, "key:s type:b=0", f"{HEAD} {ERROR} id:i"),
    "ListGroups": (16, 3, "", f"{HEAD} error:h groups[name:s type:s]"),
    "CreateTopics": (
        *(19, 5),
        f"topics[name:s partitions:i replicas:h assigned:*i configs[name:s value:s]] {WAIT}"
        " dry:?=0",
        f"{HEAD} topics[name:s {ERROR} partitions:i replicas:h"
        " configs[name:s value:s fixed:? source:b secret:?]]",
    ),
    "DeleteTopics": (20, 4, f"names:*s {WAIT}", f"{HEAD} topics[name:s error:h]"),
    "DescribeAcls": (
        *(29, 2, "type:b=1 name:s pattern:b=1 principal:s host:s operation:b=1 permission:b=1"),
        f"{HEAD} {ERROR} resources[type:b name:s pattern:b acls[{ACL}]]",
    ),
    "CreateAcls": (30, 2, f"acls[type:b name:s pattern:b {ACL}]", f"{HEAD} results[{ERROR}]"),
    "DescribeConfigs": (
        *(32, 4, "resources[type:b name:s keys:*s] synonyms:?=0 help:?=0"),
        f"{HEAD} results[{ERROR} type:b name:s configs[name:s value:s fixed:? source:b secret:?"
        " synonyms[name:s value:s source:b] type:b help:s]]",
    ),
    "SaslAuthenticate": (36, 2, "login:y", ERROR),
    "CreatePartitions": (
        *(37, 2, f"topics[name:s count:i assigned[brokers:*i]] {WAIT} dry:?=0"),
        f"{HEAD} results[name:s {ERROR}]",
    ),
    "ElectLeaders": (
        *(43, 2, f"type:b=0 topics[name:s partitions:*i] {WAIT}"),
        f"{HEAD} error:h topics[name:s partitions[index:i {ERROR}]]",
    ),
    "IncrementalAlterConfigs": (
        *(44, 1, "resources[type:b name:s configs[name:s operation:b value:s]] dry:?=0"),
        f"{HEAD} results[{ERROR} type:b name:s]",
    ),
    "AlterPartitionReassignments": (
        *(45, 0, f"{WAIT} topics[name:s partitions[index:i replicas:*i]]"),
        f"{HEAD} {ERROR} topics[name:s partitions[index:i {ERROR}]]",
    ),
    "ListPartitionReassignments": (
        *(46, 0, f"{WAIT} topics[name:s partitions:*i]"),
        f"{HEAD} {ERROR} topics[name:s partitions[index:i replicas:*i adding:*i removing:*i]]",
    ),
    "DescribeClientQuotas": (
        *(48, 1, "filters:*i strict:?=0"),
        f"{HEAD} {ERROR} entries[{ENTITY} values[name:s value:d]]",
    ),
    "AlterClientQuotas": (
        *(49, 1, f"entries[{ENTITY} values[name:s value:d remove:?=0]] dry:?=0"),
        f"{HEAD} entries[{ERROR} {ENTITY}]",
    ),
    "DescribeUserScramCredentials": (
        *(50, 0, "users[name:s]"),
        f"{HEAD} {ERROR} users[name:s {ERROR} credentials[mechanism:b iterations:i]]",
    ),
    "AlterUserScramCredentials": (
        *(51, 0, "deleted:*i users[name:s mechanism:b iterations:i salt:y salted:y]"),
        f"{HEAD} users[name:s {ERROR}]",
    ),
    "DescribeQuorum": (
        *(55, 2, "topics[name:s partitions[index:i=0]]"),
        f"{ERROR} topics[name:s partitions[index:i {ERROR} leader:i epoch:i end:q voters[{VOTER}]"
        f" observers[{VOTER}]]] nodes[id:i {LISTENERS}]",
    ),
    "DescribeCluster": (
        *(60, 1, "rights:?=0 type:b"),
        f"{HEAD} {ERROR} type:b cluster:s leader:i nodes[id:i host:s port:i rack:s]",
    ),
    "UnregisterBroker": (64, 0, "id:i", f"{HEAD} {ERROR}"),
    "AddRaftVoter": (80, 0, f"cluster:s timeout:i id:i directory:u {LISTENERS}", f"{HEAD} {ERROR}"),
    "RemoveRaftVoter": (81, 0, "cluster:s id:i directory:u", f"{HEAD} {ERROR}"),
    "UnregisterController": (94, 0, "id:i", f"{HEAD} {ERROR}"),  # from Kafka 4.4 on
}

OUT_OF_RANGE, NO_TOPIC, NO_LEADER, NOT_LEADER, GROUP_IN_USE = 1, 3, 5, 6, 25
NO_AUTHORIZER, NO_GROUP, ELECTION_NOT_NEEDED, NOT_REGISTERED = 54, 69, 84, 102
UNEXPECTED, DAMAGE = -1, (2, 87)
PASSING = (NO_TOPIC, NO_LEADER, NOT_LEADER, 7, 9, 14, 15, 16, 19, 41, 56, 74, 75, 78, 80, 100)
"""Errors that end by themselves, as when a leader changes."""


class Refused(OSError):
    """Kafka has answered with an error."""

    def __init__(self, api: str, code: int, message: Optional[str]) -> None:
        super().__init__(f"Kafka answers {api} with the error {code}: {message or 'no reason'}")
        self.code = code


class Field(NamedTuple):
    name: str
    type: str
    default: Optional[int]
    members: Tuple[Any, ...]


@lru_cache(maxsize=None)
def fields_of(description: str) -> Tuple[Field, ...]:
    def read(words: Iterator[str]) -> Iterator[Field]:
        for word in words:
            if word == "]":
                return
            if word.endswith("["):
                yield Field(word[:-1], "*", None, tuple(read(words)))
            else:
                name, type_, *default = re.split("[:=]", word)
                yield Field(name, type_, int(default[0]) if default else None, ())

    return tuple(read(iter(re.findall(r"\]|[^\s\[\]]+\[?", description))))


def varint(number: int) -> bytes:
    data = bytearray()
    while number > 0x7F:
        data.append(number & 0x7F | 0x80)
        number >>= 7
    return bytes((*data, number))


def read_varint(stream: BinaryIO) -> int:
    number = shift = 0
    while True:
        (byte,) = take(stream, 1)
        number |= (byte & 0x7F) << shift
        if byte < 0x80:
            return number
        shift += 7


def take(stream: BinaryIO, size: int) -> bytes:
    data = stream.read(size)
    if len(data) != size:
        raise ConnectionError("the data from Kafka ends too early")
    return data


def encode(fields: Tuple[Field, ...], values: Mapping[str, Any]) -> bytes:
    """Return a structure. A text or a list that `values` lacks is null."""
    parts = (written(each.type, each, values.get(each.name, each.default)) for each in fields)
    return b"".join(parts) + b"\0"  # no tagged fields


def written(type_: str, field: Field, value: Any) -> bytes:
    if not type_:
        return encode(field.members, value)
    if type_ == "u":
        return bytes(value)
    if type_[0] not in "*sy":
        return struct.pack(">" + type_, value)
    if value is None:
        return b"\0"
    if type_[0] == "*":
        return varint(len(value) + 1) + b"".join(written(type_[1:], field, v) for v in value)
    data: bytes = value.encode() if type_ == "s" else value
    return varint(len(data) + 1) + data


def decode(fields: Tuple[Field, ...], stream: BinaryIO) -> SimpleNamespace:
    """Read a structure. A list that is null becomes an empty one."""
    return SimpleNamespace(**{each.name: value_of(each.type, each, stream) for each in fields})


def value_of(type_: str, field: Field, stream: BinaryIO) -> Any:
    if not type_:
        structure = decode(field.members, stream)
        skip_tags(stream)
        return structure
    if type_ == "u":
        return take(stream, 16)
    if type_[0] not in "*sy":
        return struct.unpack(">" + type_, take(stream, struct.calcsize(">" + type_)))[0]
    length = read_varint(stream) - 1
    if type_[0] == "*":
        return [value_of(type_[1:], field, stream) for _ in range(length)]
    if length < 0:
        return None
    data = take(stream, length)
    return data.decode() if type_ == "s" else data


def skip_tags(stream: BinaryIO) -> None:
    for _ in range(read_varint(stream)):
        read_varint(stream)
        take(stream, read_varint(stream))


def errors(part: SimpleNamespace) -> Iterator[Tuple[int, Optional[str]]]:
    """Yield the code and the message of each error in an answer."""
    if getattr(part, "error", 0):
        yield part.error, getattr(part, "message", None)
    lists: List[List[Any]] = [each for each in vars(part).values() if isinstance(each, list)]
    for member in (member for each in lists for member in each):
        if isinstance(member, SimpleNamespace):
            yield from errors(member)


def hosts_of(pod: str) -> List[str]:
    """Return the addresses that the instances of another pod type had at this task's launch."""
    pairs = (each.partition("=") for each in os.environ[f"POD_PEERS_{pod.upper()}"].split(","))
    return [host for _, _, host in pairs if host]


def own_certificate() -> ssl.SSLContext:
    """Return what a task of this service connects with. Kafka takes it for the user kafka."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.load_verify_locations("broker.ca")
    context.load_cert_chain("broker.crt", "broker.key")
    return context


class Connection:
    """A connection to a broker or a controller. Methods raise OSError."""

    def __init__(self, host: str, port: int, tls: Optional[ssl.SSLContext], seconds: float) -> None:
        self._address = f"{host}:{port}"
        plain = socket.create_connection((host, port), min(seconds, 5))
        plain.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        self._socket = tls.wrap_socket(plain, server_hostname=host) if tls else plain
        self._socket.settimeout(seconds)
        self._stream = self._socket.makefile("rb")

    def close(self) -> None:
        self._stream.close()
        self._socket.close()

    def exchange(self, request: bytes) -> bytes:
        self._socket.sendall(struct.pack(">i", len(request)) + request)
        head = self._stream.read(4)
        if len(head) < 4:
            raise ConnectionError(f"{self._address} closed the connection")
        (size,) = struct.unpack(">i", head)
        if not 0 <= size <= LARGEST_ANSWER:
            raise ConnectionError(f"{self._address} does not answer as Kafka does")
        return take(self._stream, size)

    def ask(self, api: str, accepted: Container[int] = (), **values: Any) -> SimpleNamespace:
        """Return the answer. Raises Refused if it has an error that is not `accepted`."""
        key, version, request, answer = APIS[api]
        head = struct.pack(">hhih8sb", key, version, 1, 8, b"holdfast", 0)
        stream = io.BytesIO(self.exchange(head + encode(fields_of(request), values)))
        take(stream, 4)  # which request it answers
        skip_tags(stream)
        found = decode(fields_of(answer), stream)
        for code, message in errors(found):
            if code not in accepted:
                raise Refused(api, code, message)
        return found
