"""Finds the name of an object for each placement group of a pool."""

from __future__ import annotations

import itertools
import struct

_WORD = 0xFFFFFFFF
_GOLDEN_RATIO = 0x9E3779B9
_BLOCK = struct.Struct("<III")
_SHIFTS = ((13, 8, 13), (12, 16, 5), (3, 10, 15))


def one_in_each_group(prefix: str, groups: int) -> list[str]:
    """Return names that begin so, by the number of their group. The hash's last bits choose it."""
    mask = (1 << (groups - 1).bit_length()) - 1
    found: dict[int, str] = {}
    names = (f"{prefix}{number}" for number in itertools.count())
    while len(found) < groups:
        name = next(names)
        if (group := object_hash(name) & mask) < groups:
            found.setdefault(group, name)
    return [found[group] for group in range(groups)]


def object_hash(name: str) -> int:
    """Return Bob Jenkins' hash of 1996, by which Ceph places objects. The bindings lack it."""
    data = name.encode()
    whole = len(data) - len(data) % _BLOCK.size
    rest = _BLOCK.unpack(data[whole:].ljust(_BLOCK.size, b"\0"))
    last = (rest[0], rest[1], (rest[2] << 8) + len(data))
    a, b, c = _GOLDEN_RATIO, _GOLDEN_RATIO, 0
    for x, y, z in (*_BLOCK.iter_unpack(data[:whole]), last):
        a, b, c = (a + x) & _WORD, (b + y) & _WORD, (c + z) & _WORD
        for first, second, third in _SHIFTS:
            a = ((a - b - c) ^ (c >> first)) & _WORD
            b = ((b - c - a) ^ (a << second)) & _WORD
            c = ((c - a - b) ^ (b >> third)) & _WORD
    return c
