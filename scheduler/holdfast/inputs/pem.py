"""Reads PEM files, and checks those that OpenSSL opens by their path."""

import codecs
import re
from pathlib import Path

from holdfast.inputs.characters import SAVE_AS_UTF_8
from holdfast.inputs.limits import PEM
from holdfast.inputs.problems import InputError
from holdfast.inputs.text import decode, encoding_of, read_bytes, too_long

_DER = (b"\x30\x81", b"\x30\x82")


def read_pem(path: Path, *, regular: bool = False) -> bytes:
    """Return the content as libraries expect it. Raises InputError.

    Text around the blocks can have any encoding.
    """
    return _as_utf_8(read_bytes(path, PEM, regular=regular), path)


def check_pem(path: Path, *, is_key: bool = False) -> None:
    """Raise InputError with the cause if OpenSSL would refuse the file without naming one."""
    if path.is_dir() or path.is_fifo():  # a pipe can be read only once
        return
    content = read_bytes(path, PEM)
    _as_utf_8(content, path)
    if (encoding := encoding_of(content)) != "utf-8":
        why = f"is {encoding[:6].upper()}, which OpenSSL cannot read; {SAVE_AS_UTF_8}"
        raise InputError(str(path), 1, why)
    if is_key:
        check_no_passphrase(content, path)
    joined = content.find(b"CERTIFICATE----------BEGIN")
    if joined >= 0 and b"PRIVATE KEY" not in content[:joined]:  # OpenSSL stops after a key
        why = "two blocks share this line, as after `cat`; begin a new line before -----BEGIN"
        raise InputError(str(path), content.count(b"\n", 0, joined) + 1, why)


def check_no_passphrase(content: bytes, path: Path) -> None:
    """Raise InputError for an encrypted key: OpenSSL would wait for somebody to type."""
    if found := re.search(rb"BEGIN ENCRYPTED PRIVATE KEY|Proc-Type: 4,ENCRYPTED", content):
        why = f"the key has a passphrase; remove it with `openssl pkey -in {path} -out NEW_FILE`"
        raise InputError(str(path), content.count(b"\n", 0, found.start()) + 1, why)


def _as_utf_8(content: bytes, path: Path) -> bytes:
    if encoding_of(content) != "utf-8":
        content = decode(content, str(path)).encode()
    if len(content) > PEM.characters:
        raise too_long(str(path), PEM)
    if content.startswith(_DER) and b"-----BEGIN" not in content:
        raise InputError(
            str(path),
            0,
            "is binary (DER or PKCS #12), not PEM; convert it with `openssl x509 -inform DER`,"
            " `openssl pkey -inform DER` or `openssl pkcs12 -nodes`",
        )
    return content.replace(codecs.BOM_UTF8, b"")
