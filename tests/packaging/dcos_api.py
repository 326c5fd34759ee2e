"""Stands for the HTTP APIs of Marathon and DC/OS, in front of the framework that runs the app.

Sources: Marathon's AppsResource.scala, AppHelpers.scala and AppConversion.scala; Cosmos 0.6.3,
ServiceUpdateHandler.scala and ServiceDescribeHandler.scala. That Cosmos is the open edition.
"""

import base64
import gzip
import json
import threading
import time
import uuid
from contextlib import contextmanager
from datetime import UTC, datetime
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import parse_qs, urlsplit

import requests
from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa

from holdfast_cli.dcos_package import merged
from holdfast_package import render


def _base64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Dcos:
    """The state of the APIs. `versions` has each version of the one app, the present one last."""

    def __init__(self):
        self.marathon = None
        self.url = ""
        self.versions = []
        self._deploying = False
        self._key = rsa.generate_private_key(65537, 2048)
        claims = {"uid": "operator", "exp": int(time.time()) + 3600}
        parts = ({"alg": "RS256", "typ": "JWT", "kid": "1"}, claims)
        signed = ".".join(_base64(json.dumps(part).encode()) for part in parts)
        signature = self._key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256())
        self.token = f"{signed}.{_base64(signature)}"

    @property
    def app(self):
        return self.versions[-1]

    def deploy(self, app):
        """Store a version of the app as Marathon completes it, and run it."""
        artifact = {"extract": True, "executable": False, "cache": False}
        version = datetime.now(UTC).isoformat(timespec="milliseconds").replace("+00:00", "Z")
        completed = {
            "id": f"/{app['id'].strip('/')}",
            "fetch": [artifact | item for item in app["fetch"]],
            "version": version,
        }
        self.versions.append(app | completed)
        self._deploying = True
        self.marathon.put(self.app)
        return {"version": version, "deploymentId": str(uuid.uuid4())}

    def answer(self, method, target, headers, body):
        """Return the status, the content type and the body of an answer."""
        url = urlsplit(target)
        if url.path == "/acs/api/v1/auth/jwks":
            modulus = _base64(self._key.public_key().public_numbers().n.to_bytes(256))
            return _json(200, {"keys": [{"kty": "RSA", "kid": "1", "n": modulus, "e": "AQAB"}]})
        if url.path == f"/v2/apps{self.app['id']}":
            return self._app(method, url, headers, body)
        if headers["Authorization"] != f"token={self.token}":
            return 401, "text/html", b"<html>Unauthorized</html>"
        if url.path == f"/service/marathon/v2/apps{self.app['id']}":
            return self._app(method, url, headers, body)
        if url.path == "/cosmos/service/update":
            return self._update(json.loads(body))
        if url.path.startswith(prefix := f"/service{self.app['id']}"):
            return self._forward(method, target.removeprefix(prefix), headers, body)
        return _json(404, {"message": "not found"})

    def _app(self, method, url, headers, body):
        if method == "GET":
            status = {"tasks": [], "tasksRunning": 1, "deployments": [], "versionInfo": {}}
            return _json(200, {"app": self.app | status})
        if headers["Content-Type"] != "application/json":
            return _json(415, {"message": "Unsupported Media Type"})
        # A deployment is over when the health check has passed.
        locked = self._deploying and not 200 <= (self.marathon.health() or 0) < 400
        if locked and parse_qs(url.query).get("force") != ["true"]:
            return _json(409, {"message": "App is locked by one or more deployments."})
        update = json.loads(body)
        if "version" not in update:
            return _json(200, self.deploy(self.app | update))
        if update.keys() - {"id", "version"}:
            return _json(422, {"message": "The 'version' field may only be combined with 'id'"})
        (former,) = (one for one in self.versions if one["version"] == update["version"])
        return _json(200, self.deploy(former))

    def _update(self, asked):
        """Cosmos takes the package from the labels of the app, not from a repository."""
        labels = self.app["labels"]
        envelope = json.loads(base64.b64decode(labels["DCOS_PACKAGE_DEFINITION"]))
        package = json.loads(gzip.decompress(base64.b64decode(envelope["data"])))
        if asked.get("packageVersion", package["version"]) != package["version"]:
            message = "Version Upgrades are an Enterprise DC/OS feature only"
            return _json(400, {"type": "VersionUpgradeNotSupportedInOpen", "message": message})
        stored = json.loads(base64.b64decode(labels["DCOS_PACKAGE_OPTIONS"]))
        options = merged({} if asked["replace"] else stored, asked.get("options", {}))
        done = self.deploy(render.app(package, options, source=labels["DCOS_PACKAGE_SOURCE"]))
        return _json(200, {"package": package, "marathonDeploymentId": done["deploymentId"]})

    def _forward(self, method, path, headers, body):
        """Admin Router keeps `Host`, and the user's token."""
        if self.marathon.health() is None:
            return 502, "text/html", b"<html>Bad Gateway</html>"
        with requests.Session() as session:
            session.trust_env = False
            sent = {**headers, "Host": "dcos.example"}
            got = session.request(
                method, f"{self.marathon.url}{path}", headers=sent, data=body, timeout=60
            )
        return got.status_code, got.headers.get("Content-Type", ""), got.content


def _json(status, body):
    return status, "application/json", json.dumps(body).encode()


@contextmanager
def serving():
    """Answer on loopback inside the `with` block."""
    dcos = Dcos()

    class Handler(BaseHTTPRequestHandler):
        def answer(self):
            body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
            status, kind, content = dcos.answer(self.command, self.path, self.headers, body)
            self.send_response(status)
            self.send_header("Content-Type", kind)
            self.send_header("Content-Length", str(len(content)))
            self.end_headers()
            self.wfile.write(content)

        do_GET = do_POST = do_PUT = do_PATCH = answer  # the names of http.server

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        dcos.url = f"http://127.0.0.1:{server.server_port}"
        thread = threading.Thread(target=server.serve_forever, daemon=True)
        thread.start()
        try:
            yield dcos
        finally:
            server.shutdown()
            thread.join()
