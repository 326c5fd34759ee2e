"""Hides values that look like secrets, so that a configuration can be shown."""

import base64
import json
import re
from bisect import bisect
from collections.abc import Iterable, Iterator, Mapping
from itertools import pairwise
from typing import Any, TypeGuard
from urllib.parse import quote, quote_plus

from holdfast_executor.contract import credentials, masking, mustache

NOT_SHOWN = credentials.NOT_SHOWN
ZOOKEEPER = "FRAMEWORK_ZOOKEEPER"

_AFTER_HOST = re.compile(r"://[^\s/?]*([/?]\S*)")
_PRIVATE_KEY = re.compile(r"(?<=PRIVATE KEY-----)(?:(?!-----)[\w\s+/=:,\\-])+(?=-----END)")
_KEPT_BY_CLIENTS = "!#$%&'()*+,/:;=?@[]~"
"""The characters that HTTP clients do not encode in a URL."""
_PAIRS = frozenset(
    (
        *("env", "derived_env", "environment", "labels", "task-labels"),
        *("driver_options", "driver-options", "volume_context"),
    )
)
"""Parts of a configuration with names and values that the author of svc.yml chose."""


def looks_secret(name: str) -> bool:
    """Return True if a variable of that name may contain a secret."""
    return credentials.SECRET_NAME.search(name) is not None


def forms_of(value: str) -> set[str]:
    """Return a secret as it is, and as URLs, Mustache, JSON, a shell and base64 spell it."""
    raw = value.encode(errors="replace")
    text = raw.decode()
    return {
        text,
        quote(raw, safe=""),
        quote(raw, safe=_KEPT_BY_CLIENTS),
        quote_plus(raw),
        text.translate(mustache.DEFINITION.escapes),
        json.dumps(text)[1:-1],
        text.replace("'", "''"),
        text.replace("'", "'\"'\"'"),
        base64.b64encode(raw).decode().rstrip("="),
    }


def spans_of(forms: Iterable[str], text: str) -> Iterator[tuple[int, int]]:
    """Yield the start and end of each of the forms in the text."""
    for form in forms:
        start = text.find(form)
        while start >= 0:
            yield start, start + len(form)
            start = text.find(form, start + len(form))


class SecretVariables:
    """The values of the variables with names of secrets that definitions were rendered with.

    A rendered definition does not say which of its parts they are. One thread adds, any may search.
    """

    def __init__(self) -> None:
        self._forms: frozenset[str] = frozenset()

    def add(self, variables: Mapping[str, str]) -> None:
        for value in masking.secret_values(variables):
            if not credentials.names_secrets(value):
                self._forms |= forms_of(value)

    def spans(self, text: str) -> Iterator[tuple[int, int]]:
        """Yield the start and end of each value in the text."""
        return spans_of(self._forms, text)


rendered = SecretVariables()
"""Those of this scheduler. They only ever change texts for people, never a decision."""


def has_login(text: str) -> bool:
    """Return True if the text has a URL with `user:password@`."""
    return credentials.LOGIN.search(text) is not None


def without_login(environment: Mapping[str, str]) -> tuple[Mapping[str, str], str | None]:
    """Remove `user:password@` from FRAMEWORK_ZOOKEEPER; return the variables and the removed part.

    svc.yml can use these variables, so they reach records, API answers and tasks.
    """
    login, at, hosts = environment.get(ZOOKEEPER, "").rpartition("@")
    return ({**environment, ZOOKEEPER: hosts}, login) if at else (environment, None)


def without_url_logins(text: str) -> str:
    """Return the text without `user:password@` in URLs, but with other credentials."""
    return credentials.LOGIN.sub(NOT_SHOWN, text)


def without_private_keys(text: str) -> str:
    """Return the text with each line of a private key in PEM hidden."""
    return _PRIVATE_KEY.sub(lambda key: re.sub(r"\S.*", NOT_SHOWN, key[0]), text)


def without_logins(text: str, *, anywhere: bool = False) -> str:
    """Return the text without credentials: logins in URLs, `password=...` and the like, signatures
    of URLs, private keys, and the values of `rendered`.

    Those values are hidden only in the path and query of URLs, because a password can also be the
    name of a service. `anywhere` is for commands and their output.
    """
    known = list(rendered.spans(text))
    if known and not anywhere:
        edges = [edge for url in _AFTER_HOST.finditer(text) for edge in url.span(1)]
        known = [span for span in known if bisect(edges, span[0]) % 2]
    return without_private_keys(credentials.replaced(text, [*known, *credentials.spans(text)]))


def _shown_value(value: str) -> str:
    """Names and ids, which programs read, have neither spaces nor `=`; commands and options do."""
    return without_logins(value, anywhere=" " in value or "=" in value)


def redacted(document: Any) -> Any:
    """Return a configuration (service.encode.to_json) or Mesos message without values that look
    secret.
    """
    if isinstance(document, str):
        return _shown_value(document)
    if isinstance(document, list):
        return [redacted(each) for each in document]
    if not isinstance(document, dict):
        return document
    name, value = document.get("key", document.get("name")), document.get("value")
    if isinstance(name, str) and isinstance(value, str):  # a label or variable in a Mesos message
        document = {**document, "value": shown_pairs({name: value})[name]}
    for key in ("entrypoint", "args", "cmd"):
        if isinstance(document.get(key), list):
            document = {**document, key: list(_shown_arguments(document[key]))}
    return {
        key: shown_pairs(value) if key in _PAIRS and _is_pairs(value) else redacted(value)
        for key, value in document.items()
    }


def precedes_secret(argument: str) -> bool:
    """Return True for an option such as `--password`, whose value is the next argument."""
    return credentials.hidden(f"{argument} value").endswith(NOT_SHOWN)


def _shown_arguments(words: list[str]) -> Iterator[str]:
    for before, word in pairwise(["", *words]):
        yield NOT_SHOWN if precedes_secret(before) else without_logins(word, anywhere=True)


def _is_pairs(value: object) -> TypeGuard[dict[str, str]]:
    return isinstance(value, dict) and all(isinstance(each, str) for each in value.values())


def shown_pairs(pairs: Mapping[str, str]) -> dict[str, str]:
    """Return variables as they can be shown: secret values hidden by name, others by form."""
    return {
        name: NOT_SHOWN if looks_secret(name) else _shown_value(value)
        for name, value in pairs.items()
    }
