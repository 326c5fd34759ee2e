"""Reads the fields of a serialized protocol buffer by their numbers, without a schema.

dcos-commons stores Mesos' messages, such as TaskInfo, in ZooKeeper in this encoding. An adoption
needs only a few of their fields, so Holdfast does without the protobuf library.
The format is described at https://protobuf.dev/programming-guides/encoding/
"""

from collections import defaultdict

_VARINT = 0
"""The wire type of integers, booleans and enums."""

_LENGTH_DELIMITED = 2
"""The wire type of strings, bytes and nested messages."""

_FIXED_LENGTHS = {1: 8, 5: 4}
"""The number of bytes of a value, for each wire type with a fixed length."""


class Message:
    """One decoded message. Raises ValueError if the data is damaged.

    A `path` leads into nested messages, with one field number for each level. For example,
    `text(2, 1)` of a TaskInfo is its `task_id.value`.
    """

    def __init__(self, data: bytes) -> None:
        self._bytes: dict[int, list[bytes]] = defaultdict(list)
        """All values of the fields that are no varints, by field number."""
        self._numbers: dict[int, int] = {}
        """The last value of each varint field, by field number."""

        position = 0
        while position < len(data):
            tag, position = _read_varint(data, position)
            field, wire_type = tag >> 3, tag & 7
            if wire_type == _VARINT:
                self._numbers[field], position = _read_varint(data, position)
                continue
            length = _FIXED_LENGTHS.get(wire_type)
            if wire_type == _LENGTH_DELIMITED:
                length, position = _read_varint(data, position)
            if length is None or position + length > len(data):
                raise ValueError("a protocol buffer is damaged")
            self._bytes[field].append(data[position : position + length])
            position += length

    def all(self, *path: int) -> list[Message]:
        """Return every nested message at the path. Each field on the way may be repeated."""
        if not path:
            return [self]
        messages = []
        for data in self._bytes[path[0]]:
            messages.extend(Message(data).all(*path[1:]))
        return messages

    def text(self, *path: int) -> str:
        """Return the string at the path, or "" if it is not set. The last of several wins."""
        values = []
        for parent in self.all(*path[:-1]):
            values.extend(parent._bytes[path[-1]])
        return values[-1].decode() if values else ""

    def number(self, field: int) -> int:
        """Return the value of an integer field, or 0 if it is not set."""
        return self._numbers.get(field, 0)

    def labels(self, field: int) -> dict[str, str]:
        """Return the keys and values of a field of the type mesos.Labels."""
        return {label.text(1): label.text(2) for label in self.all(field, 1)}


def _read_varint(data: bytes, position: int) -> tuple[int, int]:
    """Return the varint at the position, and the position after it.

    Each of its at most ten bytes has seven bits of the value, the lowest first. The top bit of a
    byte says that another byte follows.
    """
    value = 0
    for count, byte in enumerate(data[position : position + 10]):
        value |= (byte & 0x7F) << 7 * count
        if byte < 0x80:
            return value, position + count + 1
    raise ValueError("a protocol buffer is damaged")
