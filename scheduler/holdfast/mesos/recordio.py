"""Decodes RecordIO, the format of Mesos' event streams: a decimal length, a newline, that many
bytes.

https://mesos.apache.org/documentation/latest/recordio/
"""

MAX_RECORD_BYTES = 1 << 30
_LONGEST_LENGTH_LINE = 20


class RecordIOError(ValueError):
    """The stream is not valid RecordIO; it cannot be resynchronised and must be closed."""


class RecordDecoder:
    """Assembles whole records from pieces of a stream.

    The time is linear in the length of the stream, for any size of records and pieces.
    """

    def __init__(self) -> None:
        self._line = bytearray()
        self._missing: int | None = None
        self._record = bytearray()

    def feed(self, data: bytes) -> list[bytes]:
        """Add the next piece of the stream and return the records that it completes.

        Raises RecordIOError if a length is not a decimal number of at most MAX_RECORD_BYTES.
        """
        records: list[bytes] = []
        view = memoryview(data)
        position = 0
        while position < len(data):
            if self._missing is None:
                position = self._read_length(data, position)
                if self._missing == 0:
                    self._missing = None
                    records.append(b"")
                continue
            taken = view[position : position + self._missing]
            position += len(taken)
            self._missing -= len(taken)
            if self._missing:
                self._record += taken
                continue
            self._missing = None
            if self._record:
                self._record += taken
                records.append(bytes(self._record))
                self._record = bytearray()
            else:
                records.append(bytes(taken))
        return records

    def _read_length(self, data: bytes, position: int) -> int:
        end = data.find(b"\n", position, position + _LONGEST_LENGTH_LINE + 1)
        if end < 0:
            self._line += data[position : position + _LONGEST_LENGTH_LINE + 1]
            if len(self._line) > _LONGEST_LENGTH_LINE:
                raise RecordIOError(_not_a_length(self._line))
            return len(data)
        self._line += data[position:end]
        line = bytes(self._line)
        if not line.isdigit() or len(line) > _LONGEST_LENGTH_LINE or int(line) > MAX_RECORD_BYTES:
            raise RecordIOError(_not_a_length(line))
        self._line.clear()
        self._missing = int(line)
        return end + 1


def _not_a_length(line: bytes | bytearray) -> str:
    return (
        f"expected the length of a RecordIO record (a decimal number up to {MAX_RECORD_BYTES} "
        f"and a newline), found {bytes(line[:_LONGEST_LENGTH_LINE])!r}"
    )
