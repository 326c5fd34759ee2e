"""Masks the body of a response: known secrets by their values, and others by their form."""

import re
from collections.abc import Collection

import orjson

from holdfast.api.answers import encoded
from holdfast.service.file_secrets import without_redis_passwords, without_secret_entries
from holdfast.service.redact import spans_of, without_private_keys
from holdfast_executor.contract import credentials

_TEXT = rb'"[^"\\\n]*(?:\\.[^"\\\n]*)*"'
_STRING = re.compile(rb"(?P<key>%s: ?)?(?P<value>%s)(?P<colon>:)?" % (_TEXT, _TEXT))
"""A string in JSON or a label's value in metrics. With a `colon` it is itself a key."""
_OF_FILE = re.compile(rb'(content|"input)": ?$')
"""The keys under which definitions have the texts of files."""
_SEPARATOR = re.compile(rb"[ =@%\\]")
"""A credential that its form gives away has one of these. Names and ids have none."""


def masked_text(body: bytes, secrets: Collection[str]) -> bytes:
    """Return a body that is one text, such as a template, without secrets."""
    text = body.decode(errors="surrogateescape")
    return _masked(text, secrets, is_file=True).encode(errors="surrogateescape")


def without_values(body: bytes, secrets: Collection[str]) -> bytes:
    """Return a text for clients without known secrets and private keys. The rest stays usable."""
    text = body.decode(errors="surrogateescape")
    forms = [*secrets, *(encoded(each)[1:-1].decode() for each in secrets)]
    shown = without_private_keys(credentials.replaced(text, spans_of(forms, text)))
    return shown.encode(errors="surrogateescape")


def masked_strings(lines: bytes, secrets: Collection[str]) -> bytes:
    """Return whole lines of JSON or of metrics without secrets. Keys and numbers stay."""
    present = [each for each in secrets if encoded(each)[1:-1] in lines]

    def masked(found: re.Match[bytes]) -> bytes:
        key, value = found["key"] or b"", found["value"]
        if found["colon"] or not (present or _SEPARATOR.search(value)):
            return found[0]
        try:
            text = orjson.loads(value)
        except orjson.JSONDecodeError:  # a label can have a control character without an escape
            return key + masked_text(value, present)
        shown = _masked(text, present, is_file=_OF_FILE.search(key) is not None)
        return found[0] if shown == text else key + encoded(shown)

    return _STRING.sub(masked, lines)


def _masked(text: str, secrets: Collection[str], is_file: bool) -> str:
    found = [*spans_of(secrets, text), *credentials.spans(text)]
    text = without_private_keys(credentials.replaced(text, found))
    return without_secret_entries(text) if is_file else without_redis_passwords(text)
