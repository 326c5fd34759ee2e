"""A master of open DC/OS: nginx as Admin Router, before stand-ins for Marathon and Cosmos."""

import json
import os
import shutil
import socket
import subprocess
import threading
from contextlib import ExitStack, contextmanager
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urljoin

import pytest
import requests

from tests.cluster.running_service import wait_until
from tests.packaging import marathon_api
from tests.packaging.accounts import Accounts
from tests.packaging.cosmos import Cosmos, CosmosError
from tests.packaging.marathon import SECONDS, Marathon

_ERROR_TYPE = "application/vnd.dcos.package.error+json;charset=utf-8;version=v1"


class Dcos:
    """`url` is that of Admin Router. At `backend` Marathon answers without a token."""

    def __init__(self, marathon, url, backend):
        self.marathon, self.url, self.backend = marathon, url, backend
        self.accounts = Accounts()
        self.cosmos = Cosmos(marathon, self.get)

    def get(self, target):
        """Send a request with the token of the account."""
        with requests.Session() as session:
            session.trust_env = False
            headers = {"Authorization": f"token={self.accounts.token}"}
            return session.get(urljoin(self.url, target), headers=headers, timeout=60)

    def wait_for_scheduler(self):
        """Return the status of /v1/health when the app is deployed, and has subscribed."""
        marathon, known = self.marathon, len(self.marathon.ended)
        marathon.wait_deployed()

        def health():
            assert "TASK_FAILED" not in dict(marathon.ended[known:]), marathon.ended
            status = self.get(f"/service{marathon.app['id']}/v1/health").status_code
            return status not in (404, 502, 503) and status

        return wait_until("the scheduler answers", health, SECONDS, every=0.5)

    def answer(self, method, target, headers, body):
        """Return the status, the headers and the body of an answer."""
        if target.startswith("/resolve/"):
            if headers["Authorization"] != f"token={self.accounts.token}":
                return 401, {"WWW-Authenticate": "oauthjwt"}, {}
            return 200, {"Location": self._upstream(target.removeprefix("/resolve"))}, {}
        if target == "/acs/api/v1/auth/jwks":
            return 200, {}, self.accounts.jwks
        if target.startswith("/v2/apps"):
            if body and headers["Content-Type"] != "application/json":
                return 415, {}, {"message": "Unsupported Media Type"}
            status, said = marathon_api.answer(self.marathon, method, target, body)
            return status, {}, said
        endpoint = getattr(self.cosmos, target[1:].replace("/", "_"), None)
        if endpoint is None:
            return 404, {"Content-Type": "text/html"}, "Not Found"
        try:
            return 200, {"Content-Type": headers["Accept"]}, endpoint(body)
        except CosmosError as error:
            said = {"type": error.args[0], "message": error.args[1], "data": {"errors": []}}
            return 400, {"Content-Type": _ERROR_TYPE}, said

    def _upstream(self, target):
        app, url = self.marathon.app, self.marathon.url
        name = app and app["labels"].get("DCOS_SERVICE_NAME")
        if name and url and target.startswith(f"/service/{name}/"):
            return url + target.removeprefix(f"/service/{name}")
        return self.backend + target.removeprefix("/service/marathon")


class _Handler(BaseHTTPRequestHandler):
    def answer(self):
        body = json.loads(self.rfile.read(int(self.headers.get("Content-Length", 0))) or "null")
        status, headers, said = self.server.dcos.answer(self.command, self.path, self.headers, body)
        content = json.dumps(said).encode()
        self.send_response_only(status)
        usual = {"Content-Type": "application/json", "Content-Length": len(content)}
        for name, value in (usual | headers).items():
            self.send_header(name, value)
        self.end_headers()
        self.wfile.write(content)

    do_GET = do_POST = do_PUT = do_PATCH = do_DELETE = answer  # the names of http.server


@contextmanager
def serving(cluster, folder):
    """Answer inside the `with` block, at the address of the cluster's ZooKeeper."""
    program = shutil.which("nginx", path=f"{os.environ['PATH']}:/usr/sbin")
    if program is None or os.geteuid() != 0:
        pytest.skip("Admin Router needs nginx, and root for port 80")
    address = cluster.zookeeper_address.split(":")[0]
    with ExitStack() as stack:
        marathon = stack.enter_context(Marathon(cluster))
        server = stack.enter_context(ThreadingHTTPServer((address, 0), _Handler))
        backend = f"http://{address}:{server.server_port}"
        server.dcos = dcos = Dcos(marathon, f"http://{address}", backend)
        threading.Thread(target=server.serve_forever, daemon=True).start()
        stack.callback(server.shutdown)

        text = Path(__file__).with_name("admin_router.conf").read_text()
        folder.mkdir()
        config = folder / "nginx.conf"
        config.write_text(text.replace("@ADDRESS@", address).replace("@BACKEND@", backend))
        command = [program, "-p", folder, "-c", config, "-e", "error.log"]
        nginx = stack.enter_context(subprocess.Popen(command))
        stack.callback(nginx.terminate)
        stack.callback(dcos.cosmos.ended.set)

        def listens():
            assert nginx.poll() is None, (folder / "error.log").read_text()
            with socket.socket() as probe:
                return probe.connect_ex((address, 80)) == 0

        wait_until("nginx listens", listens)
        yield dcos
