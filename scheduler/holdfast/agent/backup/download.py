"""Fetches the backup program and restic from the scheduler, once for each sandbox.

The text of this file also begins each launch's command, so it imports only the standard library.
"""

import hashlib
import json
import os
import stat
import sys
from contextlib import suppress
from typing import Any

FOLDER = ".holdfast-backup"
"""In the sandbox: what is kept from one backup to the next."""

UNTRUSTED = f"{FOLDER}.untrusted-"
"""Begins the new name of a FOLDER that others could write to. The program removes it."""

REPOSITORY = "HOLDFAST_BACKUP_REPOSITORY"
"""The variable with the repository and its credentials. No command of the service sees it."""

PROGRAM, RESTIC = "holdfast-backup", "restic"


class NotFetched(Exception):
    """Says why a program is not on the agent."""


def make_importable(sha256: str) -> None:
    """Fetch the backup program that has this digest, and put it on the path of imports."""
    try:
        archive = fetch(json.loads(os.environ[REPOSITORY])["artifacts"], PROGRAM, sha256)
    except NotFetched as error:
        sys.exit(str(error))
    sys.path.insert(0, archive)


def artifact(name: str, sha256: str) -> str:
    """Return the name under which the scheduler serves a program."""
    return f"{name}-{sha256}"


def fetch(artifacts: str, name: str, sha256: str) -> str:
    """Return the path of a program. If it is missing, fetch it from below the URL `artifacts`."""
    path = os.path.abspath(os.path.join(FOLDER, artifact(name, sha256)))
    try:
        _make_own_folder()
        if not os.path.exists(path):
            _download(f"{artifacts}/{artifact(name, sha256)}", sha256, path)
    except OSError as error:
        why = getattr(error, "reason", error)  # urllib wraps it
        why = getattr(why, "strerror", None) or why
        raise NotFetched(f"{name} could not be fetched from the scheduler: {why}") from error
    return path


def _make_own_folder() -> None:
    """Make FOLDER, unless it is there and nobody else could have left a link or a program in it."""
    with suppress(FileNotFoundError):
        found = os.lstat(FOLDER)
        if not stat.S_ISDIR(found.st_mode) or found.st_uid != os.geteuid() or found.st_mode & 0o022:
            os.rename(FOLDER, UNTRUSTED + os.urandom(8).hex())
    os.makedirs(FOLDER, mode=0o700, exist_ok=True)


def _download(url: str, sha256: str, path: str) -> None:
    from http.client import HTTPException  # only the first backup waits for this import

    partial, digest = f"{path}.{os.getpid()}", hashlib.sha256()
    try:
        with _request(url) as answer, open(partial, "wb") as file:
            while block := answer.read(1 << 20):
                digest.update(block)
                file.write(block)
        if digest.hexdigest() != sha256:
            raise OSError("it was changed or cut off on its way")
        os.chmod(partial, 0o700)
        os.replace(partial, path)
    except HTTPException as error:
        raise OSError("the answer was cut off, or is not HTTP") from error
    finally:
        with suppress(FileNotFoundError):
            os.unlink(partial)


def _request(url: str) -> Any:
    """Return the answer, whatever proxy and certificate authorities the service has set for itself.

    The digest proves the content and no secret is sent, so the certificate need not be trusted.
    """
    from urllib import request

    tls = []
    if url.startswith("https:"):
        import ssl  # a Python may lack it

        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
        tls.append(request.HTTPSHandler(context=context))
    if request.getproxies():
        with suppress(OSError):  # the proxy may lead only out of the cluster
            return request.build_opener(*tls).open(url, timeout=60)
    return request.build_opener(request.ProxyHandler({}), *tls).open(url, timeout=60)
