"""The request `multiRead` of ZooKeeper 3.6, which kazoo lacks: many reads with one answer."""

import struct
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Any, ClassVar

from kazoo.exceptions import EXCEPTIONS
from kazoo.protocol.serialization import GetChildren, GetData, stat_struct
from kazoo.protocol.states import ZnodeStat

_HEADER = struct.Struct("!i?i")
"""Before each part: its type, whether the list ends here, and an error code."""

_INT = struct.Struct("!i")
_ERROR = -1


@dataclass(frozen=True, slots=True)
class MultiRead:
    """A request for kazoo's connection. Its result has an item for each read, in their order: what
    kazoo returns for that read, or the exception that it raises.
    """

    reads: Sequence[GetData | GetChildren]
    type: ClassVar[int] = 22

    def serialize(self) -> bytes:
        parts = [_HEADER.pack(read.type, False, -1) + read.serialize() for read in self.reads]
        return b"".join([*parts, _HEADER.pack(-1, True, -1)])

    def deserialize(self, answer: bytes, offset: int) -> list[Any]:
        """Raises ValueError or struct.error for an answer that does not fit the request."""
        results: list[Any] = []
        for read in self.reads:
            kind, ends, _ = _HEADER.unpack_from(answer, offset)
            offset += _HEADER.size
            if ends or kind not in (read.type, _ERROR):
                raise ValueError(f"ZooKeeper did not answer the read of {read.path}")
            (number,) = _INT.unpack_from(answer, offset)
            offset += _INT.size
            if kind == _ERROR:
                results.append(EXCEPTIONS[number]())
            elif kind == GetData.type:
                end = offset + max(number, 0)
                stat = ZnodeStat._make(stat_struct.unpack_from(answer, end))
                results.append((answer[offset:end] if number >= 0 else None, stat))
                offset = end + stat_struct.size
            else:
                names = []
                for _ in range(number):
                    start = offset + _INT.size
                    offset = start + _INT.unpack_from(answer, offset)[0]
                    names.append(answer[start:offset].decode())
                results.append(names)
        if answer[offset:] != _HEADER.pack(-1, True, -1):
            raise ValueError("ZooKeeper's answer does not end after the last read")
        return results
