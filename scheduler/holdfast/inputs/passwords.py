"""Reads files that hold one password, and doubts bytes that an editor may have added.

Such bytes stay part of the password, because data may already be locked with them.
"""

import codecs
from pathlib import Path

import structlog

from holdfast.inputs.characters import BYTE_ORDER_MARK
from holdfast.inputs.limits import PASSWORD
from holdfast.inputs.text import encoding_of, read_bytes, text_of

log = structlog.get_logger("holdfast")

_HAS_MARK = "begins with a byte order mark, which editors on Windows add"
_WITHOUT_MARK = "save the file as UTF-8 without BOM"


def read_password(path: Path) -> str:
    """Return the text of the file without white space around it. Raises InputError."""
    text = _read(path)
    if text.startswith(BYTE_ORDER_MARK):
        log.warning(f"{path}:1: {_kept(_HAS_MARK, _WITHOUT_MARK)}")
    return text


def read_keys(path: Path) -> list[str]:
    """Return the words of the file; a byte order mark is part of the first. Raises InputError."""
    return _read(path).split()


def _read(path: Path) -> str:
    content = read_bytes(path, PASSWORD)
    text = text_of(content, str(path), PASSWORD)
    is_json = text.lstrip().startswith("{") and '"uid"' in text  # a service account
    has_mark = text.strip() and not is_json and content.startswith(codecs.BOM_UTF8)
    return (BYTE_ORDER_MARK + text if has_mark else text).strip()


def doubt_about(secret: bytes) -> str:
    """Return what a secret has that its author may not mean, with the remedy; "" if nothing.

    `secret` is the content of its file. One newline at the end is usual.
    """
    if (encoding := encoding_of(secret)) in ("utf-16", "utf-32"):
        return f"is {encoding.upper()}, and is passed on unchanged; if it is text, {_WITHOUT_MARK}"
    if secret.startswith(codecs.BOM_UTF8):
        return _kept(_HAS_MARK, _WITHOUT_MARK)
    value = secret.removesuffix(b"\n")
    core = value.strip().decode(errors="surrogateescape")
    if not core.isprintable():  # several lines, or a binary key
        return ""
    if not core:
        return "is empty; write the value into it"
    if value.endswith(b"\r"):
        cause = "ends with a carriage return (CR LF, the line end of Windows)"
        return _kept(cause, "save the file with LF line ends, as `dos2unix` does")
    if value != value.strip():
        return _kept("has white space or an empty line before or after its text", "remove that")
    return ""


def _kept(cause: str, remedy: str) -> str:
    return (
        f"{cause}. That is part of the value. If nothing was set up with this value yet, {remedy};"
        " else keep the file until you have changed the password there"
    )
