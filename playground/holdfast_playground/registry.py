"""The agents' registry: it serves the archives in a folder, and else the public images of another.

Mesos itself takes images either from a folder or from registries, never from both.
"""

import hashlib
import io
import json
import re
import shutil
import socketserver
import tarfile
import tempfile
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler
from pathlib import Path
from typing import IO, Any, Final
from urllib.error import HTTPError
from urllib.parse import urlencode
from urllib.request import Request, urlopen

SILENT_SECONDS: Final = 30.0
MOST_BYTES: Final = 4 << 20
MANIFEST: Final = "application/vnd.docker.distribution.manifest.v2+json"
LAYER: Final = "application/vnd.docker.image.rootfs.diff.tar"
_CLIENT: Final = {"User-Agent": "holdfast"}
"""Cloudflare, which serves the blobs of several registries, blocks the name of urllib."""
_PATH: Final = re.compile(r"/v2/((?:\w[\w.+-]*/)+)(manifests|blobs)/(\w[\w.+:-]*)", re.ASCII)


def _member(archive: tarfile.TarFile, name: str) -> IO[bytes]:
    return archive.extractfile(name if name in archive.getnames() else f"./{name}") or io.BytesIO()


def _files_of(archive: tarfile.TarFile, repository: str, tag: str) -> list[str]:
    """Return the names of the config and the layers, in either format of `docker save`."""

    def read(name: str) -> Any:
        return json.loads(_member(archive, name).read(MOST_BYTES))

    if {"manifest.json", "./manifest.json"} & set(archive.getnames()):
        images = read("manifest.json")
        image = max(images, key=lambda each: f"{repository}:{tag}" in (each["RepoTags"] or ()))
        return [image["Config"], *image["Layers"]]
    ids = [read("repositories")[repository][tag]]
    while (parent := read(f"{ids[0]}/json").get("parent")) and parent not in ids:
        ids.insert(0, parent)
    return [f"{ids[-1]}/json", *(f"{each}/layer.tar" for each in ids)]


class Registry(socketserver.ThreadingTCPServer):
    """`upstream` is the URL of the registry for images without an archive in `folder`."""

    allow_reuse_address = daemon_threads = True
    request_queue_size = 128

    def __init__(self, address: tuple[str, int], folder: Path, upstream: str) -> None:
        super().__init__(address, _Handler)
        self._folder, self._blobs, self._upstream = folder, folder / ".blobs", upstream.rstrip("/")
        self._tokens: dict[str, str] = {}

    def local(self, repository: str, version: str) -> Path | None:
        """Return the file with that manifest or blob, if it comes from an archive."""
        if (self._blobs / version).exists():
            return self._blobs / version
        names = [f"{repository}:{version}", *([repository] if version == "latest" else [])]
        for path in filter(Path.is_file, (self._folder / f"{name}.tar" for name in names)):
            with tarfile.open(path) as archive:
                files = _files_of(archive, repository, version)
                config, *layers = (self._keep(_member(archive, name)) for name in files)
            layers = [{**each, "mediaType": LAYER} for each in layers]
            made = {"schemaVersion": 2, "mediaType": MANIFEST, "config": config, "layers": layers}
            return self._blobs / str(self._keep(io.BytesIO(json.dumps(made).encode()))["digest"])
        return None

    def _keep(self, content: IO[bytes]) -> dict[str, object]:
        """Store a blob, and return its entry for a manifest. Mesos ignores type and size."""
        self._blobs.mkdir(exist_ok=True)
        digest = hashlib.sha256()
        with tempfile.NamedTemporaryFile(dir=self._blobs, delete=False) as file:
            while piece := content.read(MOST_BYTES):
                digest.update(piece)
                file.write(piece)
        kept = Path(file.name).replace(self._blobs / f"sha256:{digest.hexdigest()}")
        return {"mediaType": "application/octet-stream", "size": 0, "digest": kept.name}

    def remote(self, method: str, repository: str, rest: str, accept: str) -> Any:
        """Return the other registry's answer, with an anonymous token if it asks for one."""
        if "docker.io" in self._upstream and "/" not in repository:
            repository = f"library/{repository}"
        url = f"{self._upstream}/v2/{repository}/{rest}"
        request = Request(url, headers={"Accept": accept, **_CLIENT}, method=method)
        if token := self._tokens.get(repository):
            request.add_unredirected_header("Authorization", f"Bearer {token}")
        try:
            return urlopen(request, timeout=SILENT_SECONDS)
        except HTTPError as error:
            challenge = error.headers.get("WWW-Authenticate", "")
            asked = dict(re.findall(r'(\w+)="([^"]*)"', challenge))
            if not (realm := asked.pop("realm", "")).startswith(("http://", "https://")):
                raise
        asked["scope"] = f"repository:{repository}:pull"
        login = Request(f"{realm}?{urlencode(asked)}", headers=_CLIENT)
        with urlopen(login, timeout=SILENT_SECONDS) as answer:
            told = dict(json.loads(answer.read(MOST_BYTES)))
        token = self._tokens[repository] = told.get("token") or told["access_token"]
        request.add_unredirected_header("Authorization", f"Bearer {token}")
        return urlopen(request, timeout=SILENT_SECONDS)


class _Handler(BaseHTTPRequestHandler):
    server: Registry
    timeout = SILENT_SECONDS

    def do_GET(self) -> None:
        if not (found := _PATH.fullmatch(self.path)):
            self.send_error(HTTPStatus.NOT_FOUND)
            return
        repository, kind, version = found[1][:-1], found[2], found[3]
        try:
            if file := self.server.local(repository, version):
                headers = {"Content-Type": MANIFEST, "Content-Length": str(file.stat().st_size)}
                content = file.open("rb")
            else:
                accept = self.headers.get("Accept", "*/*")
                content = self.server.remote(self.command, repository, f"{kind}/{version}", accept)
                headers = content.headers
        except HTTPError as error:
            self.send_error(error.code)
        except (OSError, EOFError, LookupError, TypeError, ValueError, tarfile.TarError) as error:
            self.log_error("cannot read the image %s: %r", repository, error)
            self.send_error(HTTPStatus.BAD_GATEWAY)
        else:
            self._send(content, headers)

    def do_HEAD(self) -> None:
        self.do_GET()

    def _send(self, content: IO[bytes], headers: Any) -> None:
        with content:
            self.send_response(HTTPStatus.OK)
            for name in filter(headers.get, ("Content-Type", "Content-Length")):
                self.send_header(name, headers[name])
            self.end_headers()
            if self.command == "GET":
                shutil.copyfileobj(content, self.wfile)


def main(host: str, port: str, folder: str, upstream: str) -> None:
    """Serve for ever."""
    with Registry((host, int(port)), Path(folder), upstream) as server:
        server.serve_forever()
