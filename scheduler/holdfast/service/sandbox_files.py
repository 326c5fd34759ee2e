"""Checks the files that a pod puts into its sandbox: none may end up on a volume by accident."""

import posixpath
import re
from collections.abc import Iterable, Sequence

from holdfast.inputs.section import Section
from holdfast.service.model import PodSpec
from holdfast.service.redact import without_logins
from holdfast_executor.contract import BOOTSTRAP_NAME, CONFIG_TEMPLATE_FOLDER

TAKEN = frozenset({BOOTSTRAP_NAME, CONFIG_TEMPLATE_FOLDER, "containers", "stdout", "stderr"})
"""Files that the executor and the agent write to the top of every sandbox."""

Item = tuple[int, str, str]
"""The line, path and text of an item in a list."""

BOOTSTRAP_URI = "BOOTSTRAP_URI"
"""The variable with the address of `bootstrap` in definitions of dcos-commons."""
SDK_BOOTSTRAP = "bootstrap.zip"
"""The archive that contains `bootstrap`."""


def fetched_name(uri: str) -> str:
    """Return the name of the file that a URI fetches, "" if it names none.

    Mesos uses the text after the last slash; a query or fragment is removed.
    """
    _, scheme, rest = uri.strip().rpartition("://")
    if scheme and "/" not in rest:
        return ""
    return re.split(r"[?#]", posixpath.basename(rest))[0]


def check_files(
    section: Section, pod: PodSpec, uris: Sequence[Item], volumes: Iterable[str]
) -> None:
    """Report files that would end up on one of these `volumes` (paths in the sandbox)."""
    taken = {posixpath.normpath(path) for path in volumes if path}
    for line, path, uri in uris:
        name = fetched_name(uri)
        if name in ("", ".", ".."):
            text = f"expected an address that ends with a file name, found {without_logins(uri)!r}"
            section.report.error(line, path, text)
        elif name in taken:
            text = f"would be saved as {name!r}, which is a volume; rename the file or the volume"
            section.report.error(line, path, text)
    for secret in pod.secrets:
        volume = _volume_of(secret.file or "", taken)
        if volume is not None:
            section.report.error(
                section.node.lines["secrets"],
                section.at(f"secrets.{secret.name}.file"),
                f"{secret.file!r} is on volume {volume!r}, so the secret would stay on disk "
                "after the task ends; choose another `file`",
            )


def _volume_of(file: str, volumes: Iterable[str]) -> str | None:
    clean = posixpath.normpath(file) if file else ""
    return next((v for v in volumes if clean == v or clean.startswith(f"{v}/")), None)
