"""What the check makes of denials, rate limits and unusable images, in both manifest formats."""

import json
from dataclasses import replace

import pytest

from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.start_images import for_installation
from holdfast.engine.exit import Fatal
from holdfast.images.agents import AgentSource
from holdfast.images.checker import ImageChecker
from holdfast.images.registry import DOCKER_MANIFEST, OCI_MANIFEST
from holdfast.service.image_pins import UNCHECKED, CheckedImages
from holdfast.service.policy.model import NO_POLICY
from tests.registry import digest_of
from tests.unit.images.definitions import with_images
from tests.web_server import answering

CONFIG = {"os": "linux", "architecture": "amd64", "config": {"Cmd": ["server"]}}
SPEC = with_images("app:1")
in_both_formats = pytest.mark.parametrize("kind", [OCI_MANIFEST, DOCKER_MANIFEST])


@pytest.fixture
def server():
    with answering() as running:
        yield running


def push(server, kind=OCI_MANIFEST, config=CONFIG, compression="gzip"):
    blob = json.dumps(config).encode()
    described = {"mediaType": "application/vnd.oci.image.config.v1+json", "digest": digest_of(blob)}
    layer = {"mediaType": f"application/vnd.layer.tar+{compression}", "digest": digest_of(b"")}
    manifest = {"schemaVersion": 2, "mediaType": kind, "config": described, "layers": [layer]}
    server.headers = {"Content-Type": kind}
    server.pages = {
        "/v2/app/manifests/1": json.dumps(manifest).encode(),
        f"/v2/app/blobs/{digest_of(blob)}": blob,
    }


def checker(server):
    return ImageChecker(None, lambda: AgentSource(server.url, False, ""))


def check(server, earlier=(), **keys):
    return checker(server).check(SPEC, earlier, NO_POLICY, **keys)


def install(server):
    return for_installation(SchedulerStart("ours", SPEC), checker(server), NO_POLICY).images


@in_both_formats
@pytest.mark.parametrize("rest", [{}, {"config": None}, {"config": []}])
def test_an_image_without_config_reaches_no_agent(server, kind, rest):
    push(server, kind, {"os": "linux", "architecture": "amd64", **rest})
    assert "no object `config`" in check(server).refused["p0"]
    with pytest.raises(Fatal, match="no object `config`"):
        install(server)


@in_both_formats
def test_the_processor_and_the_compression_are_checked(server, kind):
    push(server, kind, {**CONFIG, "config": {}})
    assert check(server).pins["p0"].config is not None
    push(server, kind, {**CONFIG, "architecture": "arm64"})
    assert "is built for linux/arm64" in check(server).refused["p0"]
    push(server, kind, compression="zstd")
    assert "tar+zstd" in check(server).refused["p0"]


@in_both_formats
def test_an_image_whose_config_cannot_be_read_does_not_pass_for_checked(server, kind):
    push(server, kind)
    server.judge = lambda asked: 429 if "/blobs/" in asked.path else None
    found = check(server)
    assert "HTTP 429" in {**found.refused, **found.unchecked}["p0"]
    assert install(server).pins == {"p0": UNCHECKED}


def test_a_403_is_a_denial_with_its_code_or_from_the_login_server(server):
    server.status, server.body = 403, b"<html>The proxy forbids this</html>"
    assert check(server).pins == {"p0": UNCHECKED}
    server.body = b'{"errors": [{"code": "DENIED", "message": "Your token has expired"}]}'
    assert "denies access to app (HTTP 403)" in check(server).refused["p0"]
    server.body, server.headers = b"", {"WWW-Authenticate": f'Bearer realm="{server.url}/token"'}
    server.judge = lambda asked: 403 if asked.path.startswith("/token") else 401
    assert "denies access to app (HTTP 403)" in check(server).refused["p0"]


def test_after_a_rate_limit_the_same_definition_is_checked_again(server):
    push(server)
    server.judge = lambda _: 429
    first = install(server)
    assert "To check it again, type `holdfast update start" in first.unchecked["p0"]
    stored = replace(SPEC, pods=(replace(SPEC.pods[0], pin=first.pins["p0"]),))
    assert check(server, [stored]) == first
    server.judge = lambda _: None
    assert check(server, [stored]).pins["p0"].source
    assert check(server, [stored], has_run={"p0"}) == CheckedImages(), "a pin would restart it"
