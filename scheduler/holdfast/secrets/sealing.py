"""The stored form of a volume's key: sealed under the state key, or derived from a secret."""

import base64
import os
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Annotated

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA512
from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from holdfast.codec import OMIT_EMPTY, Codec
from holdfast.state.store import Record
from holdfast_executor.contract.encryption import KEY_BYTES

KEYS = "keys/"
"""The records of keys belong to the framework. Each has the id of its volume as its name."""

_NONCE_BYTES = 12


@dataclass(frozen=True, slots=True)
class StoredKey:
    """The key of a volume of that `service`; `identifier` is the kernel's name of it.

    It is `sealed` here, or derived from that `secret`. Once it is `shredded` the record stays
    without it, so that no other copy brings it back. That of a destroyed volume is `dropped`, and
    stays only until no second place has the key. Without an identifier no key could be made yet.
    A clone has the key that was made or derived for the volume `origin`.
    """

    service: str
    identifier: str
    secret: Annotated[str, OMIT_EMPTY] = ""
    sealed: Annotated[str, OMIT_EMPTY] = ""
    shredded: Annotated[bool, OMIT_EMPTY] = False
    dropped: Annotated[bool, OMIT_EMPTY] = False
    origin: Annotated[str, OMIT_EMPTY] = ""


STORED_KEY = Codec(StoredKey)
"""Its record requires no feature. That of its volume does, and without one an earlier release may
pass over it."""


def without_keys(records: Mapping[str, Record]) -> dict[str, Record]:
    """Return the records for a copy, from which nobody could shred a sealed key."""
    return {
        path: {name: value for name, value in record.items() if name != "sealed"}
        if path.startswith(KEYS)
        else record
        for path, record in records.items()
    }


def derived(secret: bytes, volume_id: str) -> bytes:
    """Return the key that a secret gives the volume. Never change this: data depends on it."""
    return HKDF(SHA512(), KEY_BYTES, volume_id.encode(), b"holdfast volume key").derive(secret)


def sealed(key: bytes, volume_id: str, state_key: str) -> str:
    """Return the key encrypted with AES-256-GCM, for that volume only."""
    nonce = os.urandom(_NONCE_BYTES)
    return base64.b64encode(
        nonce + _cipher(volume_id, state_key).encrypt(nonce, key, None)
    ).decode()


def unsealed(text: str, volume_id: str, state_keys: Sequence[str]) -> tuple[bytes, str] | None:
    """Return the key, and the state key that opens it; None if none does, or it is damaged."""
    for state_key in state_keys:
        try:
            raw = base64.b64decode(text, validate=True)
            cipher = _cipher(volume_id, state_key)
            return cipher.decrypt(raw[:_NONCE_BYTES], raw[_NONCE_BYTES:], None), state_key
        except InvalidTag, ValueError:
            continue
    return None


def _cipher(volume_id: str, state_key: str) -> AESGCM:
    kdf = HKDF(SHA512(), 32, volume_id.encode(), b"holdfast sealed volume key")
    return AESGCM(kdf.derive(state_key.encode(errors="surrogateescape")))
