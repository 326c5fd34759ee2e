"""`holdfast import URL`, with a web server in the place of Marathon."""

import socket
import ssl
import subprocess

import pytest

from holdfast_cli.start.marathon import download
from tests.web_server import answering

APP = b'{"app": {"id": "/db", "cmd": "db"}}'


def test_a_login_and_an_authority(importer, tmp_path):
    command = (
        "openssl req -x509 -newkey ed25519 -nodes -keyout key.pem -out ca.pem -subj /CN=marathon"
        " -addext subjectAltName=IP:127.0.0.1"
    )
    subprocess.run(command.split(), cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "ca.pem", tmp_path / "key.pem")
    with answering(tls) as marathon:
        marathon.body = APP
        words = ("import", f"{marathon.url}/v2/apps/db", importer.made, "--marathon-user=a:b")
        assert importer.type(*words) == 3
        assert "--marathon-ca" in importer.output
        assert importer.type(*words, f"--marathon-ca={tmp_path}/ca.pem") == 0
    assert [each.headers["Authorization"] for each in marathon.asked] == ["Basic YTpi"]
    assert importer.load().name == "db"


def test_only_the_token_of_its_own_cluster_is_sent(importer):
    tokens = {"DCOS_ACS_TOKEN": "dcos", "HOLDFAST_TOKEN": "scheduler"}
    with answering() as marathon:
        marathon.body = APP
        marathon.judge = lambda asked: None if "Authorization" in asked.headers else 401
        words = ("import", f"{marathon.url}/service/marathon/v2/apps/db", importer.made)
        assert importer.type(*words, DCOS_URL=f"{marathon.url}/other", **tokens) == 7
        assert importer.type(*words, DCOS_URL=marathon.url, **tokens) == 0
    assert marathon.asked[-1].headers["Authorization"] == "token=dcos"


@pytest.mark.parametrize(
    ("status", "size", "code", "why"),
    [
        (404, 0, 4, "Check the id"),
        (307, 0, 3, "HTTP 307"),
        (200, 1, 9, "not valid JSON"),
        (200, 5 << 20, 3, "more than"),
    ],
)
def test_other_answers_write_nothing(importer, status, size, code, why):
    with answering() as marathon:
        marathon.status, marathon.body, marathon.headers = status, b"<" * size, {"Location": "/a"}
        assert importer.type("import", f"{marathon.url}/v2/groups/db", importer.made) == code
    assert why in importer.output
    assert (len(marathon.asked), importer.made.exists()) == (1, False)


def test_a_silent_server_and_a_password_in_the_url(importer, monkeypatch):
    monkeypatch.setattr(download, "SECONDS", 0.05)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        rest = f"127.0.0.1:{silent.getsockname()[1]}/v2/pods/db"
        assert importer.type("import", f"http://{rest}", importer.made) == 3
        assert importer.type("import", f"http://a:hunter2@{rest}", importer.made) == 2
    assert "hunter2" not in importer.output
