"""What `./package build` keeps from being served."""

import base64
import io
import json
import tarfile
from pathlib import Path

import pytest
from cryptography.hazmat.primitives.asymmetric import rsa
from jwt.algorithms import RSAAlgorithm

from holdfast.api.auth.credentials import Role
from holdfast.api.auth.credentials_file import read
from holdfast_package import credentials, server
from holdfast_package.tools import BuildError

URL = "http://10.0.0.9:8000/"


def contents(archive: bytes) -> dict[str, int]:
    with tarfile.open(fileobj=io.BytesIO(archive)) as packed:
        return {member.name: member.mode for member in packed if member.isfile()}


def test_it_is_made_once_and_packed_anew(tmp_path: Path) -> None:
    private = tmp_path / "private"
    credentials.make(private, URL, None)
    login = (private / "credentials" / "zookeeper-auth").read_text()
    (private / "credentials" / "api-tls-key").touch(0o600)
    credentials.make(private, URL, None)
    assert (private / "credentials" / "zookeeper-auth").read_text() == login
    archive = (private / "credentials.tar.gz").read_bytes()
    names = ("api-credentials", "api-tls-key", "zookeeper-auth")
    assert contents(archive) == {f"credentials/{name}": 0o600 for name in names}
    app = json.loads((private / "marathon.json").read_text())
    assert base64.b64decode(app["env"]["CREDENTIALS"]) == archive
    assert app["fetch"][0]["uri"].startswith("http://10.0.0.9:8000/holdfast-scheduler-")
    for file in ("credentials.tar.gz", "marathon.json"):
        assert (private / file).stat().st_mode & 0o777 == 0o600


def test_accounts_of_dcos_may_use_the_api(tmp_path: Path) -> None:
    public = rsa.generate_private_key(65537, 2048).public_key()
    key = {**json.loads(RSAAlgorithm.to_jwk(public)), "kid": "one"}
    served = tmp_path / "cluster" / "acs" / "api" / "v1" / "auth"
    served.mkdir(parents=True)
    (served / "jwks").write_text(json.dumps({"keys": [key]}))
    credentials.make(tmp_path / "private", URL, None)
    with server.serving(tmp_path / "cluster", "127.0.0.1", 0) as url:
        credentials.make(tmp_path / "private", URL, url)
        with pytest.raises(BuildError, match="Cannot read"):
            credentials.make(tmp_path / "other", URL, f"{url}/no-cluster")
    known = read(tmp_path / "private" / "credentials" / "api-credentials")
    assert known.accounts is not None
    assert known.accounts.roles == {"*": Role.OPERATOR}
    assert known.accounts.keys["one"].public_numbers() == public.public_numbers()
    assert not (tmp_path / "other").exists()
