"""An authority without a key usage, as `openssl req -x509` makes it, is trusted by every client."""

import re
import ssl
import subprocess
import sys
from pathlib import Path

import pytest

from tests import collecting
from tests.web_server import answering

ROOT = Path(__file__).parents[2]
MAKE = """
key='-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
for name in ca other; do
    openssl req -x509 $key -subj /CN=$name -keyout $name.key -out $name.crt
done
openssl req -x509 $key -subj /CN=server -CA ca.crt -CAkey ca.key -keyout server.key \
    -out server.crt -addext subjectAltName=IP:127.0.0.1 -addext basicConstraints=CA:FALSE
"""
# Each runs in a process of its own, because the first client changes the defaults for all.
CLIENTS = {
    "session": """
from holdfast.http_session import open_session
open_session(ca).get(url)
""",
    "mesos": """
from holdfast.http_session import open_session
from holdfast.mesos.tls import MesosAdapter
open_session(ca, adapter=MesosAdapter()).get(url)
""",
    "leader": """
from holdfast.discovery.leader_watch import _Trusting
from holdfast.http_session import open_session
open_session(adapter=_Trusting(open(ca).read())).get(url)
""",
    "zookeeper": """
from holdfast.zookeeper.client import ZkTls
urllib.request.urlopen(url, context=ZkTls(ca).context())
""",
    "apprise": """
import requests
from holdfast.notify.apprise_trace import Trace
with Trace(url).following():
    requests.get(url, verify=ca)
    urllib.request.urlopen(url, context=ssl.create_default_context(cafile=ca))  # as for mail
""",
}


@pytest.fixture(scope="module")
def server(tmp_path_factory):
    folder = tmp_path_factory.mktemp("authority")
    subprocess.run(["sh", "-ec", MAKE], cwd=folder, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(folder / "server.crt", folder / "server.key")
    with answering(tls) as web:
        yield web.url, folder


def ask(client, url, authority):
    program = f"import ssl, sys, urllib.request\nurl, ca = sys.argv[1:]\n{client}"
    command = [sys.executable, "-c", program, url, authority]
    return subprocess.run(command, capture_output=True, text=True, env={})


def test_python_itself_refuses_this_authority(server):
    url, folder = server
    plain = "urllib.request.urlopen(url, context=ssl.create_default_context(cafile=ca))"
    assert "key usage" in ask(plain, url, folder / "ca.crt").stderr


@pytest.mark.parametrize("client", CLIENTS)
def test_a_client_trusts_the_given_authority_and_no_other(server, client):
    url, folder = server
    trusting = ask(CLIENTS[client], url, folder / "ca.crt")
    assert trusting.returncode == 0, trusting.stderr
    assert "CERTIFICATE_VERIFY_FAILED" in ask(CLIENTS[client], url, folder / "other.crt").stderr


def test_each_default_context_on_agents_leaves_out_the_formal_rules():
    """A plain `SSLContext(PROTOCOL_TLS_CLIENT)`, which the services use, never has them."""
    folders = ("services", "executor", "scheduler/holdfast/agent", "scheduler/holdfast/doctor")
    for file in collecting.files("**/*.py", *(ROOT / folder for folder in folders)):
        text = file.read_text()
        tolerant = re.findall(r"verify_flags &= ~ssl\.VERIFY_X509_STRICT", text)
        assert len(tolerant) == text.count("create_default_context("), file
