"""The users, tokens and DC/OS accounts that may use the API."""

import hashlib
import hmac
import secrets
from collections.abc import Mapping
from dataclasses import dataclass, field
from enum import StrEnum

import argon2
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

ANY_ACCOUNT = "*"
ANYBODY = "anonymous"


class Role(StrEnum):
    """The rights of a user: read only, or also send commands."""

    READ_ONLY = "read-only"
    OPERATOR = "operator"


@dataclass(frozen=True, slots=True)
class User:
    role: Role
    password_hash: str = field(repr=False)


@dataclass(frozen=True, slots=True)
class Token:
    """`expires` is in seconds since the epoch, None for never."""

    name: str
    role: Role
    expires: float | None


@dataclass(frozen=True, slots=True)
class Accounts:
    """DC/OS accounts by `uid`, and the keys that sign their tokens, by key id."""

    roles: Mapping[str, Role]
    keys: Mapping[str | None, RSAPublicKey]


@dataclass(slots=True)
class Credentials:
    """The content of the file. Tokens are stored as the SHA-256 of their value, in hex.

    `anyone_reads`: requests without credentials may read.
    """

    users: Mapping[str, User]
    tokens: Mapping[str, Token]
    accounts: Accounts | None
    anyone_reads: bool = False
    _salt: bytes = field(default_factory=lambda: secrets.token_bytes(32), repr=False)
    _verified: set[bytes] = field(default_factory=set, repr=False)

    def is_password(self, name: str, password: str) -> bool:
        """Return True if that is the user's password. Slow on purpose."""
        user = self.users.get(name)
        # Compute a hash for unknown users, too: otherwise the time would show which users exist.
        looked_at = user or next(iter(self.users.values()), None)
        if looked_at is None:
            return False
        try:
            _HASHER.verify(looked_at.password_hash, password)
        except argon2.exceptions.VerificationError:
            return False
        if user is None:
            return False
        self._verified.add(self._mark(name, password))
        return True

    def was_verified(self, name: str, password: str) -> bool:
        """Return True if `is_password` has already confirmed it."""
        return self._mark(name, password) in self._verified

    def _mark(self, name: str, password: str) -> bytes:
        return hmac.digest(self._salt, f"{name}\0{password}".encode(), "sha256")


_HASHER = argon2.PasswordHasher()


def digest_of(token: str) -> str:
    """Return the digest of a token, as stored in the file."""
    return hashlib.sha256(token.encode()).hexdigest()
