"""Reads text files as editors and shells save them, within a limit."""

import codecs
import os
import stat
from pathlib import Path
from typing import IO

from holdfast.inputs.characters import BYTE_ORDER_MARK, SAVE_AS_UTF_8
from holdfast.inputs.limits import Limit
from holdfast.inputs.problems import InputError

_BYTES_PER_CHARACTER = 4
_REMEDIES = {
    FileNotFoundError: "check the path",
    PermissionError: "check its owner and mode",
    IsADirectoryError: "give the path of a file",
}


def read_text(path: Path, limit: Limit, *, regular: bool = False) -> str:
    """Return the text of a file, without a byte order mark, and with \\n at the end of lines.

    `regular` refuses a pipe, which could block. Raises InputError.
    """
    return text_of(read_bytes(path, limit, regular=regular), str(path), limit)


def read_stream(stream: IO[bytes], source: str, limit: Limit) -> str:
    """Like `read_text`, for an open file."""
    return text_of(_read(stream, source, limit), source, limit)


def read_bytes(path: Path, limit: Limit, *, regular: bool = False) -> bytes:
    """Return the content of a file, unless it is too large in any encoding. Raises InputError."""
    try:
        if regular and not stat.S_ISREG(path.stat().st_mode):
            raise InputError(str(path), 0, "cannot be read: it is not a regular file")
        with path.open("rb") as stream:
            return _read(stream, str(path), limit)
    except OSError as error:
        why = "; ".join(filter(None, (error.strerror or str(error), _REMEDIES.get(type(error)))))
        raise InputError(str(path), 0, f"cannot be read: {why}") from None
    except ValueError:  # a zero byte, or half a character
        raise InputError(str(path), 0, "cannot be read: no file can have this name") from None


def instead_of_file(path: Path) -> str:
    """Say what is at the path in place of a regular file; "" if there is a file, or nothing."""
    if not os.path.lexists(path) or path.is_file():
        return ""
    if path.is_dir():
        return "is a folder, as Docker makes one for a missing file; replace it with the file"
    if not path.exists():
        return f"is a link to {path.readlink()}, which does not exist; correct the link"
    return "is not a regular file; replace it with one"


def _read(stream: IO[bytes], source: str, limit: Limit) -> bytes:
    most = (limit.characters + 1) * _BYTES_PER_CHARACTER
    content = stream.read(most + 1)
    if len(content) > most:
        raise too_long(source, limit)
    return content


def text_of(content: bytes, source: str, limit: Limit) -> str:
    """Like `read_text`, for content that was read from `source`."""
    text = _with_line_feeds(decode(content, source).lstrip(BYTE_ORDER_MARK))
    if len(text) > limit.characters:
        raise too_long(source, limit)
    return text


def too_long(source: str, limit: Limit) -> InputError:
    """Return the error for a file with too many characters."""
    return InputError(
        source,
        0,
        f"is too large: a {limit.name} can have at most {limit.characters} characters."
        " Check that it is the right file",
    )


def decode(content: bytes, source: str) -> str:
    """Return the text with its line ends, and with the byte order mark of UTF-8 if it has one.

    Raises InputError. Other encodings are not guessed: a wrong guess would change a password.
    """
    encoding = encoding_of(content)
    try:
        return content.decode(encoding)
    except UnicodeDecodeError as error:
        before = _with_line_feeds(content[: error.start].decode(encoding, "replace"))
        column = len(before.rpartition("\n")[2]) + 1
        cause = "it has a character of another encoding, such as Latin-1 or Windows-1252,"
        if encoding != "utf-8" or error.reason == "unexpected end of data":
            cause = "it is cut off, or goes on in another encoding,"
        elif b"\0" in content:
            cause = "it has binary data, or goes on in UTF-16,"
        raise InputError(
            source,
            before.count("\n") + 1,
            f"is not {encoding[:6].upper()} text: {cause} in column {column}; {SAVE_AS_UTF_8}",
        ) from None


def encoding_of(content: bytes) -> str:
    """Return the encoding by the byte order mark, or by the zero bytes of its first characters."""
    if content.startswith((codecs.BOM_UTF32_LE, codecs.BOM_UTF32_BE)):
        return "utf-32"
    if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        return "utf-16"
    match [byte == 0 for byte in content[:4]]:
        case [False, True, False, True]:
            return "utf-16-le"
        case [True, False, True, False]:
            return "utf-16-be"
    return "utf-8"


def _with_line_feeds(text: str) -> str:
    return text.replace("\r\n", "\n").replace("\r", "\n")
