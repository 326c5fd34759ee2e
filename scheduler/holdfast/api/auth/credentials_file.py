"""Reads users, tokens and DC/OS accounts from a file that may change at any time."""

import re
import threading
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from pathlib import Path
from stat import S_ISREG
from typing import Any

import argon2
import structlog
import yaml
from cryptography.exceptions import UnsupportedAlgorithm
from cryptography.hazmat.primitives.asymmetric.rsa import RSAPublicKey

from holdfast.api.auth.credentials import ANYBODY, Accounts, Credentials, Role, Token, User
from holdfast.inputs.document import Node, Null, Scalar
from holdfast.inputs.json_document import parse_json
from holdfast.inputs.keys import Keys
from holdfast.inputs.limits import PEM
from holdfast.inputs.pem import read_pem
from holdfast.inputs.problems import InputError, Report, Stopped
from holdfast.inputs.section import Entry, Section, open_section, open_settings
from holdfast.inputs.spelling import did_you_mean
from holdfast.inputs.text import text_of

log = structlog.get_logger("holdfast.api")

FILE = Keys(("users", "tokens", "dcos", ANYBODY))
USER = Keys(("password", "role"))
TOKEN = Keys(("sha256", "role", "expires"), synonyms={"token": "sha256", "hash": "sha256"})
DCOS = Keys(("keys", "users"))
PLACES = {
    "at the top of the file": FILE,
    "in a user": USER,
    "in a token": TOKEN,
    "under `dcos`": DCOS,
}

_PublicKeys = dict[str | None, RSAPublicKey]
_SHA256 = re.compile(r"[0-9a-f]{64}")
_DATES = yaml.constructor.SafeConstructor()


class BadCredentials(Exception):
    """The file is invalid; the message names the file and the lines, but no secret."""


class CredentialsFile:
    """The file, read again when it changes, or the key file that it names. Thread-safe.

    `is_valid` is False while former content is in use.
    """

    def __init__(self, path: Path) -> None:
        """Raises BadCredentials."""
        self._path = path
        self._lock = threading.Lock()
        self.is_valid = True
        self._seen: dict[Path, object] = {}
        self._current = read(path, self._watch)

    def current(self) -> Credentials:
        """Return the latest valid content. An invalid change is logged, and the former content
        stays in use.
        """
        with self._lock:
            if any(_stamp(path) != stamp for path, stamp in self._seen.items()):
                self._read_again()
            return self._current

    def _read_again(self) -> None:
        self._seen = {}
        try:
            self._current = read(self._path, self._watch, regular=True)
        except BadCredentials as error:
            self.is_valid = False
            log.error(
                "the changed credentials are invalid; the former ones stay in use", why=str(error)
            )
        else:
            self.is_valid = True
            log.info("read the changed credentials", file=str(self._path))

    def _watch(self, path: Path) -> None:
        self._seen[path] = _stamp(path)


def _stamp(path: Path) -> object:
    """Return a value that changes with the content, the owner or the mode of a regular file."""
    try:
        stat = path.stat()
    except OSError, ValueError:
        return None
    if not S_ISREG(stat.st_mode):  # a pipe can be read only once
        return stat.st_ino
    return stat.st_ctime_ns, stat.st_mtime_ns, stat.st_size, stat.st_ino


def read(
    path: Path, watch: Callable[[Path], object] = lambda _: None, *, regular: bool = False
) -> Credentials:
    """Return the content of the file. Raises BadCredentials.

    `watch` gets each file before it is read, so that no later change is missed.
    """
    report, found = Report(str(path), PLACES, has_secrets=True), None

    def keys_in(name: str) -> _PublicKeys:
        watch(path.parent / name)
        return _public_keys(path.parent / name, regular)

    watch(path)
    with suppress(Stopped):  # the report says why
        found = _credentials(open_settings(path, FILE, report, regular=regular), keys_in)
    if found is None or report.errors:
        raise BadCredentials("\n".join(map(str, sorted(report.errors))))
    for problem in report.warnings:
        log.warning(str(problem))
    return found


def _credentials(top: Section, keys_in: Callable[[str], _PublicKeys]) -> Credentials:
    users, tokens = {}, dict[str, Token]()
    for entry in top.named("users", what="user"):
        if user := open_section(entry, USER, top.report):
            users[entry.name] = User(_role(user), _password_hash(user))
    for entry in top.named("tokens", what="token"):
        if token := open_section(entry, TOKEN, top.report):
            if (digest := _digest(token)) in tokens:
                other = tokens[digest].name
                token.remark("sha256", f"is also that of {other!r}, which is ignored; remove one")
            tokens[digest] = Token(entry.name, _role(token), _expiry(token))
    dcos = top.child("dcos", DCOS)
    accounts = _accounts(dcos, keys_in) if dcos else None
    if not (users or tokens or accounts or top.report.errors):
        top.error("", "contains no users: expected users, tokens or dcos")
    if top.has(ANYBODY) and _text(top.node.entries[ANYBODY]) != Role.READ_ONLY:
        top.error(ANYBODY, f"can only be {Role.READ_ONLY}; to allow nothing, remove it")
    return Credentials(users, tokens, accounts, top.has(ANYBODY))


def _text(node: Node | None) -> str:
    return node.text.strip() if isinstance(node, Scalar) else ""


def _role(section: Section) -> Role:
    node = section.node.entries.get("role", Null(section.line))
    return _role_in(Entry("role", node, node.line, section.at("role")), section.report)


def _role_in(entry: Entry, report: Report) -> Role:
    text, roles = _text(entry.node), [role.value for role in Role]
    if text in roles:
        return Role(text)
    expected = f"expected the role {' or '.join(roles)}{did_you_mean(text, roles)}"
    report.error(entry.line, entry.path, expected)
    return Role.READ_ONLY


def _password_hash(user: Section) -> str:
    hashed = _text(user.node.entries.get("password"))
    with suppress(argon2.exceptions.InvalidHashError):  # reported below
        argon2.extract_parameters(hashed)
        if hashed.isascii():
            return hashed
    user.error(
        "password",
        "expected an argon2 hash, in single quotes; to make one, type `holdfast access password`",
    )
    return ""


def _digest(token: Section) -> str:
    digest = _text(token.node.entries.get("sha256")).lower()
    if not _SHA256.fullmatch(digest):
        token.error(
            "sha256", "expected 64 hex digits; to make a token, type `holdfast access token`"
        )
    return digest


def _expiry(token: Section) -> float | None:
    """Return the seconds since the epoch of a time of YAML or ISO 8601; UTC without a zone."""
    if not token.has("expires"):
        return None
    text, cause = _text(token.node.entries["expires"]), ""
    try:
        if _DATES.timestamp_regexp.match(text):
            cause = f"{text} does not exist; "
            text = _DATES.construct_yaml_timestamp(yaml.ScalarNode("", text)).isoformat()
        if re.match(r"[0-9]{4}-", text):  # digits alone could be seconds
            moment = datetime.fromisoformat(text)
            return (moment if moment.tzinfo else moment.replace(tzinfo=UTC)).timestamp()
    except ValueError:
        pass  # reported below
    expected = "expected a date or time such as 2027-01-31 or 2027-01-31T12:00:00Z"
    token.error("expires", f"{cause}{expected}, or no such key")
    return None


def _accounts(dcos: Section, keys_in: Callable[[str], _PublicKeys]) -> Accounts:
    entries = dcos.named("users", what="account")
    roles = {each.name: _role_in(each, dcos.report) for each in entries}
    name = _text(dcos.node.entries.get("keys"))
    if not name:
        dcos.error("keys", "expected the path of a JWKS or PEM file")
        return Accounts(roles, {})
    try:
        return Accounts(roles, keys_in(name))
    except InputError as error:
        dcos.error("keys", str(error))
        return Accounts(roles, {})


def _public_keys(path: Path, regular: bool) -> _PublicKeys:
    """Return the RSA keys of a JWKS by id, or that of a PEM file under None. Raises InputError."""
    import jwt  # it slows each start, and only DC/OS needs it
    from cryptography.hazmat.primitives.serialization import load_pem_public_key

    content, source = read_pem(path, regular=regular), str(path)
    try:
        if b"-----BEGIN" in content:
            found: dict[str | None, Any] = {None: load_pem_public_key(content)}
        else:
            given = parse_json(text_of(content, source, PEM), source, PEM).value
            found = {key.key_id: key.key for key in jwt.PyJWKSet.from_dict(given).keys}
    except (ValueError, TypeError, AttributeError, UnsupportedAlgorithm, jwt.PyJWTError) as error:
        raise InputError(source, 0, f"expected a JWKS, or a public key in PEM: {error}") from error
    if not all(isinstance(key, RSAPublicKey) for key in found.values()):
        raise InputError(source, 0, "contains a key that is not an RSA public key")
    return found
