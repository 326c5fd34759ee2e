"""Creates the credentials for the installation recipes, once. They are never served."""

import base64
import io
import json
import tarfile
from pathlib import Path
from typing import Any

import requests
import yaml

from holdfast.daemon import credentials_dir
from holdfast.http_session import CONNECT_SECONDS, open_session, proxies_for
from holdfast_package.tools import ROOT, BuildError

FOLDER = "credentials"
JWKS = "jwks.json"
EXAMPLE_URL = "http://files.example:8000"
_SECONDS = 30


def make(private: Path, url: str, dcos: str | None) -> None:
    """Create the folder of credentials if it is missing, and the files that recipes need.

    These are an archive of it, and the Marathon app with that archive. `url` is where the artifacts
    are served, `dcos` the cluster whose accounts may use the API. Raises BuildError.
    """
    folder = private / FOLDER
    keys = _keys(dcos) if dcos else None
    if not folder.exists():
        credentials_dir.create(folder)
    if keys:
        (folder / JWKS).write_bytes(keys)
        file = folder / credentials_dir.API_CREDENTIALS
        accounts = {"keys": JWKS, "users": {"*": "operator"}}
        file.write_text(yaml.safe_dump({"dcos": accounts, **yaml.safe_load(file.read_text())}))
    archive = _archive(folder)
    text = (ROOT / "deploy" / "marathon.json").read_text().replace(EXAMPLE_URL, url.rstrip("/"))
    app: dict[str, Any] = json.loads(text)
    app["env"]["CREDENTIALS"] = base64.b64encode(archive).decode()
    for name, content in (
        (f"{FOLDER}.tar.gz", archive),
        ("marathon.json", f"{json.dumps(app, indent=2)}\n".encode()),
    ):
        (private / name).touch(0o600)
        (private / name).write_bytes(content)


def _archive(folder: Path) -> bytes:
    """Write the folder as .tar.gz, without the operator's token."""

    def kept(info: tarfile.TarInfo) -> tarfile.TarInfo | None:
        info.uid = info.gid = 0
        info.uname = info.gname = ""
        return None if info.name == f"{FOLDER}/{credentials_dir.TOKEN}" else info

    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as archive:
        archive.add(folder, FOLDER, filter=kept)
    return packed.getvalue()


def _keys(dcos: str) -> bytes:
    """Return the keys that sign the tokens of the cluster's accounts."""
    try:
        url = f"{dcos.rstrip('/')}/acs/api/v1/auth/jwks"
        with open_session(proxies=proxies_for(url)) as session:
            answer = session.get(url, timeout=(CONNECT_SECONDS, _SECONDS))
        answer.raise_for_status()
    except requests.exceptions.SSLError as error:
        raise BuildError(
            f"The certificate of {dcos} is not trusted. Set REQUESTS_CA_BUNDLE to the file in "
            "`dcos config show core.ssl_verify`"
        ) from error
    except requests.RequestException as error:
        raise BuildError(f"Cannot read the keys of {dcos}: {error}") from error
    return answer.content
