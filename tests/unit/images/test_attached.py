"""Finds signatures and a list's entries in registries that answer otherwise than Debian's."""

import base64
import json
import time

import pytest
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, padding, rsa

from holdfast.images.errors import ImageRefused, Unreachable
from holdfast.images.names import ImageName
from holdfast.images.registry import DOCKER_LIST, DOCKER_MANIFEST, Manifest, Repository
from holdfast.images.resolve import resolve
from holdfast.images.signatures import signer_of
from holdfast.service.model import ImagePin
from holdfast.service.policy.images import ImageRules, SigningKey
from tests.registry import digest_of
from tests.web_server import answering

DIGEST, INDEX, BROKEN = (f"sha256:{each * 64}" for each in "abc")
REFERRERS, TAG = f"referrers/{DIGEST}", f"manifests/{DIGEST.replace(':', '-')}"
KEY = ec.generate_private_key(ec.SECP256R1())
BY_ECDSA = (ec.ECDSA(hashes.SHA256()),)


@pytest.fixture
def server():
    with answering() as told:
        told.status = 404
        yield told


def put(server, path, value):
    """Serve the value at the path; after a slash, under its digest. Return that."""
    content = json.dumps(value).encode()
    digest = digest_of(content)
    server.pages[f"/v2/app/{path}{digest if path.endswith('/') else ''}"] = content
    return digest


def signature(server, key=KEY, way=BY_ECDSA):
    """Return a manifest with a signature of DIGEST."""
    image = {"docker-manifest-digest": DIGEST}
    said = {"critical": {"type": "cosign container image signature", "image": image}}
    made = base64.b64encode(key.sign(json.dumps(said).encode(), *way)).decode()
    layer = {
        "mediaType": "application/vnd.dev.cosign.simplesigning.v1+json",
        "digest": put(server, "blobs/", said),
        "annotations": {"dev.cosignproject.cosign/signature": made},
    }
    return {"layers": [layer]}


def referrer(server):
    return {"digest": put(server, "manifests/", signature(server))}


def signer(server, key=KEY, index=""):
    der = key.public_key().public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
    repository = Repository(ImageName(server.url, "app", "1"), ImageRules(), time.monotonic() + 600)
    return signer_of(repository, ImagePin(DIGEST, index), [SigningKey("ours", der)]).name


def test_the_next_page_of_referrers_is_read(server):
    server.headers = {"Link": f'</before>; rel="prev", </v2/app/{REFERRERS}?last=1>; rel="next"'}
    put(server, REFERRERS, {"manifests": []})
    put(server, f"{REFERRERS}?last=1", {"manifests": [referrer(server)]})
    assert signer(server) == "ours"


@pytest.mark.parametrize(
    ("link", "said"),
    [
        (f"/v2/app/{REFERRERS}", "more than 3 pages"),
        ("/gone", "is missing"),
        ("{}/next", "on another host"),
        ("http://[", "has no address"),
    ],
)
def test_pages_that_lead_nowhere(server, monkeypatch, link, said):
    monkeypatch.setattr("holdfast.images.registry.MAX_PAGES", 3)
    put(server, REFERRERS, {"manifests": []})
    with answering() as other:
        server.headers = {"Link": f"<{link.format(other.url)}>; rel=next"}
        with pytest.raises(Unreachable, match=said):
            signer(server)
    assert other.asked == []


def test_attestations_neither_hide_a_signature_nor_cost_requests(server):
    scan = {"digest": BROKEN, "annotations": {"dev.sigstore.bundle.predicateType": "x" * 500}}
    put(server, REFERRERS, {"manifests": [referrer(server), *[scan] * 2000]})
    assert signer(server) == "ours"
    assert len(server.asked) == 4


def test_an_answer_that_is_no_list_of_referrers_leads_to_the_tag(server):
    server.pages[f"/v2/app/{REFERRERS}"] = b"<html>"
    put(server, TAG, {"manifests": [referrer(server)]})
    assert signer(server) == "ours"


@pytest.mark.parametrize("failing", [".sig", f"referrers/{INDEX}", BROKEN])
def test_what_cannot_be_read_counts_only_without_a_signature(server, failing):
    server.judge = lambda asked: 500 if asked.path.endswith(failing) else None
    put(server, REFERRERS, {"manifests": [referrer(server), {"digest": BROKEN}]})
    assert signer(server, index=INDEX) == "ours"
    with pytest.raises(Unreachable, match="HTTP 500"):
        signer(server, ec.generate_private_key(ec.SECP256R1()), INDEX)


def test_the_ways_in_which_a_kms_signs_with_rsa(server):
    key, other = (rsa.generate_private_key(65537, 2048) for _ in range(2))
    for digest in (hashes.SHA256(), hashes.SHA512()):
        for pad in (padding.PKCS1v15(), padding.PSS(padding.MGF1(digest), digest.digest_size)):
            put(server, f"{TAG}.sig", signature(server, key, (pad, digest)))
            assert signer(server, key) == "ours"
            with pytest.raises(ImageRefused, match="is signed, but by none of"):
                signer(server, other)


class Listed:
    """A repository whose tag 1 is a list. The digest of an entry ends with its place in that."""

    name = ImageName("https://r.invalid", "app", "1")

    def __init__(self, *platforms, own=DOCKER_LIST):
        keys = ("os", "architecture", "variant")
        named = (dict(zip(keys, each.split("/"), strict=False)) for each in platforms)
        entries = [{"digest": f"sha256:{n:064}", "platform": each} for n, each in enumerate(named)]
        self._list = Manifest(INDEX, DOCKER_LIST, {"mediaType": own, "manifests": entries})

    def manifest(self, version):
        entry = Manifest(version, DOCKER_MANIFEST, {"mediaType": DOCKER_MANIFEST})
        return self._list if version == "1" else entry


@pytest.mark.parametrize(
    ("platform", "listed"),
    [
        ("linux/amd64", ("linux/amd64/v3", "linux/amd64/v1")),
        ("linux/amd64/v1", ("linux/amd64/v3", "linux/amd64")),
        ("linux/amd64/v3", ("linux/amd64", "linux/amd64/v3")),
        ("linux/arm64/v8", ("linux/amd64", "linux/arm64")),
    ],
)
def test_the_basic_variant_of_a_platform_has_two_names(platform, listed, monkeypatch):
    monkeypatch.setattr("holdfast.images.resolve.with_contents", lambda pin, *_: pin)
    assert resolve(Listed(*listed), "1", ImageRules(platform=platform)).digest.endswith("1")


def test_a_registry_cannot_declare_a_manifest_to_be_a_list():
    with pytest.raises(ImageRefused, match="names another type itself"):
        resolve(Listed("linux/amd64", own=DOCKER_MANIFEST), "1", ImageRules())
