"""Reads the `uris` of a pod: addresses, and mappings with a checksum and mirrors."""

import re
from collections.abc import Mapping, Sequence
from urllib.parse import urlsplit

from holdfast.inputs.document import MapNode, Scalar
from holdfast.inputs.section import Section, open_section
from holdfast.service import vocabulary
from holdfast.service.model import DownloadSpec
from holdfast.service.sandbox_files import BOOTSTRAP_URI, SDK_BOOTSTRAP, Item, fetched_name
from holdfast_executor.contract import downloads
from holdfast_executor.contract.downloads import Download, is_http

MOST_MIRRORS = 10
_DIGITS = {"sha256": 64, "sha512": 128}
_HOST = re.compile(r"[\w.:%-]+\Z")


def read_uris(
    section: Section, settings: Mapping[str, str]
) -> tuple[list[Item], tuple[DownloadSpec, ...]]:
    """Return the addresses that a pod fetches, and those of them that are proven and cached.

    The `bootstrap` of dcos-commons is left out: it waits for names that only DC/OS resolves.
    """
    items: list[Item] = []
    found: dict[str, DownloadSpec] = {}
    for entry in section.items("uris", "texts"):
        download = None
        if isinstance(entry.node, Scalar) and entry.node.text.strip():
            uri = entry.node.text
        elif not isinstance(entry.node, MapNode):
            section.unexpected(entry, "a text")
            continue
        else:
            mapping = open_section(entry, vocabulary.URI, section.report)
            if mapping is None or not (uri := mapping.words("uri")).strip():
                continue
            download = _download(mapping, uri)
        if uri == settings.get(BOOTSTRAP_URI) or fetched_name(uri) == SDK_BOOTSTRAP:
            text = (
                "is not fetched, because Holdfast has its own `bootstrap`, which works without "
                "DC/OS"
            )
            section.report.warn(entry.line, entry.path, text)
            continue
        items.append((entry.line, entry.path, uri))
        if download is not None and found.setdefault(uri, download) != download:
            text = "has the `uri` of an earlier item, with other keys; remove one of them"
            section.report.error(entry.line, entry.path, text)
    # A path without a checksum is neither proven nor cached: it is a plain address.
    specs = tuple(
        each for each in found.values() if is_http(each.uri) or each.sha256 or each.sha512
    )
    size = len(downloads.encode(downloads_of([uri for _, _, uri in items], specs)))
    if size > downloads.LONGEST:
        text = f"its mappings take {size} characters; at most {downloads.LONGEST} are allowed"
        section.error("uris", text)
    return items, specs


def downloads_of(uris: Sequence[str], specs: Sequence[DownloadSpec]) -> list[Download]:
    """Return the files that the executor proves and caches, with their places among the `uris`."""
    by_uri = {spec.uri: spec for spec in specs}
    return [
        Download(number, fetched_name(uri), uri, spec.sha256, spec.sha512, spec.mirrors)
        for number, uri in enumerate(uris)
        if (spec := by_uri.get(uri)) is not None
    ]


def _download(section: Section, uri: str) -> DownloadSpec:
    """No message repeats an address: it may have a credential in a form that is not recognised."""
    if is_http(uri) and (problem := _not_an_address(uri)):
        section.error("uri", problem)
    sha256, sha512 = _checksum(section, "sha256"), _checksum(section, "sha512")
    mirrors = []
    for line, path, mirror in section.texts("mirrors"):
        if problem := _not_an_address(mirror):
            section.report.error(line, path, problem)
        mirrors.append(mirror.strip())
    if len(mirrors) > MOST_MIRRORS:
        section.error("mirrors", f"has {len(mirrors)} items; at most {MOST_MIRRORS} are allowed")
    elif mirrors and not is_http(uri):
        section.error("mirrors", "need a `uri` that begins with http:// or https://")
    elif mirrors and not (sha256 or sha512):
        text = "need `sha256` or `sha512`: nothing else shows that a mirror has the same file"
        section.error("mirrors", text)
    return DownloadSpec(uri, sha256, sha512, tuple(mirrors))


def _not_an_address(uri: str) -> str:
    """Return why the executor could not download from there; "" if it could."""
    if not is_http(uri):
        return "expected the file's whole address, which begins with http:// or https://"
    try:
        parts = urlsplit(uri.strip())
        valid = _HOST.match(parts.hostname or "") and parts.port != 0
    except ValueError:
        valid = False
    if not valid:
        return "has no valid host and port; in a password, write / ? # as %2F %3F %23"
    if parts.path.endswith("/") and not parts.query:
        return "expected the file's whole address, found that of a folder; add the file's name"
    return ""


def _checksum(section: Section, key: str) -> str:
    """Return the digits. Projects publish them also in upper case, and in groups."""
    digits = "".join(section.text(key, "").split()).lower().removeprefix(f"{key}:")
    if not digits or re.fullmatch(f"[0-9a-f]{{{_DIGITS[key]}}}", digits):
        return digits
    if not re.fullmatch("[0-9a-f]+", digits):
        found = "other characters; leave out the file's name"
    elif other := next((name for name in _DIGITS if _DIGITS[name] == len(digits)), ""):
        found = f"{len(digits)}, which is a `{other}`"
    else:
        found = str(len(digits))
    expected = f"{_DIGITS[key]} hexadecimal digits, as `{key}sum FILE` prints them"
    section.error(key, f"expected {expected}, found {found}")
    return digits
