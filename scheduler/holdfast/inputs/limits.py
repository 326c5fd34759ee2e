"""The limits of each kind of file. docs/understand/limits.md has them as a table."""

from typing import NamedTuple

_K = 1024


class Limit(NamedTuple):
    """`name` is the kind of file in messages. `values` and `levels` apply to YAML and JSON."""

    name: str
    characters: int
    values: int = 0
    levels: int = 0


DEFINITION = Limit("definition", 256 * _K, 10_000, 20)
TEMPLATE = Limit("template", 4 * _K * _K)
SETTINGS = Limit("file of settings", _K * _K, 30_000, 20)
"""Credentials of the API, routes of notifications, repositories."""
VARIABLES = Limit("file of variables", _K * _K)
PASSWORD = Limit("file of a password or key", 64 * _K)
PEM = Limit("file of certificates or keys", 4 * _K * _K, 30_000, 20)
"""Also JSON with keys."""
PACKAGE = Limit("file of a package", 4 * _K * _K, 30_000, 50)
"""Also options, apps of Marathon, and the settings of `dcos`."""

LONGEST_KEY = 255
