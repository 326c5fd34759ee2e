"""Checks the name of a service, which becomes part of DNS names, ids and names of images."""

import re

LONGEST = 63  # a DNS label that contains the name
_PART = re.compile(r"[A-Za-z0-9]([A-Za-z0-9._-]*[A-Za-z0-9])?\Z")


def why_no_service_name(name: str) -> str:
    """Return what is wrong with the name; "" if nothing."""
    parts = name.removeprefix("/").split("/")
    if "__" in name:
        return f"must not contain '__', found {name!r}"
    if not all(_PART.match(part) for part in parts):
        return (
            "expected letters, digits, '.', '_' and '-', in folders separated by '/', each "
            f"starting and ending with a letter or digit; found {name!r}"
        )
    if len("".join(parts)) > LONGEST:
        return (
            f"is too long: it becomes part of DNS names, so at most {LONGEST} characters "
            f"without slashes are allowed, found {len(''.join(parts))}"
        )
    return ""
