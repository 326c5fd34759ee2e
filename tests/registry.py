"""Debian's registry of images on loopback, images for it, and conda-forge's cosign."""

import base64
import gzip
import json
import os
import re
import select
import socket
import subprocess
import time
from contextlib import contextmanager
from functools import cache
from pathlib import Path

import requests

from holdfast.images.registry import DOCKER_LIST, DOCKER_MANIFEST, OCI_MANIFEST
from tests.cluster.image_archive import layer_of
from tests.images.layers import digest_of
from tests.services import makers

USER, PASSWORD = "reader", "open-sesame"
_HTPASSWD = "$2b$04$OE9mEb8a1AcU5wpo4W.45earvfzDlXpHzRlRXZdOYTglCBwF4fdWO"


@cache
def _program():
    return makers.debian("docker-registry", "bookworm") / "usr/bin/docker-registry"


class Registry:
    """`settings` are added to its configuration. With `login` it asks for USER and PASSWORD."""

    def __init__(self, folder: Path, *, login=False, settings=None, tls=None, address="127.0.0.1"):
        self._address = address
        self.folder, self.port, self._process = folder, 0, None
        self._settings, self._tls = dict(settings or {}), tls
        self.session = requests.Session()
        self.session.trust_env = False
        folder.mkdir(parents=True, exist_ok=True)
        if login:
            (folder / "htpasswd").write_text(f"{USER}:{_HTPASSWD}\n")
            self._settings["auth"] = {"htpasswd": {"realm": "r", "path": f"{folder}/htpasswd"}}
            self.session.auth = (USER, PASSWORD)

    @property
    def host(self):
        return f"{self._address}:{self.port}"

    @property
    def url(self):
        return f"{'https' if self._tls else 'http'}://{self.host}"

    @property
    def log(self):
        return (self.folder / "log").read_text()

    def __enter__(self):
        """Start it; a second time on the same port."""
        http = {"addr": self.host, **({"tls": self._tls} if self._tls else {})}
        storage = {"filesystem": {"rootdirectory": f"{self.folder}/data"}}
        config = {"version": "0.1", "http": http, "storage": storage, **self._settings}
        (self.folder / "config.yml").write_text(json.dumps(config))
        with (self.folder / "log").open("w") as log:
            command = [_program(), "serve", self.folder / "config.yml"]
            self._process = subprocess.Popen(command, stdout=log, stderr=log, env={})
        deadline = time.monotonic() + 60
        while not (found := re.search(r"listening on [\d.]+:(\d+)", self.log)):
            assert self._process.poll() is None, self.log
            assert time.monotonic() < deadline, self.log
            time.sleep(0.02)
        self.port = int(found[1])
        return self

    def __exit__(self, *_raised):
        self._process.kill()
        self._process.wait()

    def push(self, name, version, media_type=DOCKER_MANIFEST, *, runs=False, architecture="amd64"):
        """Push an image whose /etc/version has `version` as REPOSITORY:TAG; return its digest.

        Only one that `runs` has programs."""
        repository, _, tag = name.partition(":")
        layer = layer_of({"etc/version": f"{version}\n".encode()}) if runs else version.encode()
        config = {
            "architecture": architecture,
            "os": "linux",
            "config": {"Env": ["PATH=/bin"]},
            "rootfs": {"type": "layers", "diff_ids": [digest_of(layer)]},
        }
        kinds = ("docker.container.image.v1+json", "docker.image.rootfs.diff.tar.gzip")
        if media_type == OCI_MANIFEST:
            kinds = ("oci.image.config.v1+json", "oci.image.layer.v1.tar+gzip")
        blobs = (json.dumps(config).encode(), gzip.compress(layer, 1, mtime=0))
        first, second = (
            {"mediaType": f"application/vnd.{kind}", **self.put_blob(repository, blob)}
            for kind, blob in zip(kinds, blobs, strict=True)
        )
        manifest = {"schemaVersion": 2, "mediaType": media_type, "config": first}
        return self.put_manifest(repository, tag, {**manifest, "layers": [second]})

    def push_list(self, name, by_architecture, media_type=DOCKER_LIST):
        """Push a list of manifests, given by their digests; return its own."""
        repository, _, tag = name.partition(":")
        entries = []
        for architecture, digest in by_architecture.items():
            manifest = self.get(repository, f"manifests/{digest}")
            entries.append(
                {
                    "mediaType": manifest.json()["mediaType"],
                    "digest": digest,
                    "size": len(manifest.content),
                    "platform": {"os": "linux", "architecture": architecture},
                }
            )
        index = {"schemaVersion": 2, "mediaType": media_type, "manifests": entries}
        return self.put_manifest(repository, tag, index)

    def get(self, repository, path):
        accept = f"{DOCKER_MANIFEST}, {OCI_MANIFEST}, application/vnd.oci.image.index.v1+json"
        answer = self.session.get(f"{self.url}/v2/{repository}/{path}", headers={"Accept": accept})
        assert answer.status_code == 200, answer.text
        return answer

    def put_blob(self, repository, content):
        begun = self.session.post(f"{self.url}/v2/{repository}/blobs/uploads/")
        assert begun.status_code == 202, begun.text
        digest = digest_of(content)
        done = self.session.put(begun.headers["Location"], content, params={"digest": digest})
        assert done.status_code == 201, done.text
        return {"digest": digest, "size": len(content)}

    def put_manifest(self, repository, tag, manifest):
        content = json.dumps(manifest).encode()
        url = f"{self.url}/v2/{repository}/manifests/{tag or digest_of(content)}"
        done = self.session.put(url, content, headers={"Content-Type": manifest["mediaType"]})
        assert done.status_code == 201, done.text
        return digest_of(content)

    def docker_config(self, password=PASSWORD):
        """Return the text of Docker's config.json with a login for it."""
        auth = base64.b64encode(f"{USER}:{password}".encode()).decode()
        return json.dumps({"auths": {self.host: {"auth": auth}}})


@contextmanager
def kept_local():
    """Yield a proxy for programs in Go, which use it for all but loopback. Nobody must call it."""
    with socket.create_server(("127.0.0.1", 0)) as trap:
        yield f"http://127.0.0.1:{trap.getsockname()[1]}"
        assert not select.select([trap], [], [], 0)[0], "a program tried to leave this machine"


class Cosign:
    """The real program, without a transparency log."""

    def __init__(self, home: Path, version="3.0.4"):
        self.home, self.version, self.variables = home, version, {}
        self._program = makers.conda(f"cosign={version}") / "bin/cosign"

    def key(self, name):
        """Make NAME.key and NAME.pub; return the latter."""
        self.run("generate-key-pair", f"--output-key-prefix={name}")
        return self.home / f"{name}.pub"

    def sign(self, key, image, *options, verb="sign"):
        offline = ["--tlog-upload=false"]
        offline += [] if self.version.startswith("2.") else ["--use-signing-config=false"]
        self.run(verb, "--yes", f"--key={key}.key", *offline, *options, image)

    def run(self, *words):
        with kept_local() as proxy:
            environment = {"HOME": str(self.home), "PATH": os.defpath, "COSIGN_PASSWORD": ""}
            environment |= {"HTTP_PROXY": proxy, "HTTPS_PROXY": proxy, **self.variables}
            done = subprocess.run(
                [self._program, *words],
                cwd=self.home,
                env=environment,
                capture_output=True,
                text=True,
                timeout=120,
            )
        assert done.returncode == 0, done.stderr
