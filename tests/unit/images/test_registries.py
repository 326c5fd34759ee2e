"""Resolves and verifies images in Debian's registry, signed by the real cosign."""

import json
from dataclasses import replace
from functools import partial

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa

from holdfast.images.checker import ImageChecker
from holdfast.images.registry import DOCKER_LIST, OCI_INDEX, OCI_MANIFEST
from holdfast.service.image_pins import UNCHECKED
from holdfast.service.model import ImageConfig, ImagePin
from holdfast.service.policy.images import image_faults
from holdfast.service.policy.read import parse_policy
from tests.registry import Cosign, Registry, kept_local
from tests.services import makers
from tests.unit.images.definitions import with_images
from tests.unit.images.tokens import certificate, token_server

pytestmark = pytest.mark.slow

PEM = serialization.Encoding.PEM
pin_of = partial(ImagePin, config=ImageConfig())
OLD_FORMAT = "--new-bundle-format=false"


@pytest.fixture(scope="module")
def registry(tmp_path_factory):
    with Registry(tmp_path_factory.mktemp("registry")) as running:
        yield running


@pytest.fixture(scope="module")
def cosign(tmp_path_factory):
    program = Cosign(tmp_path_factory.mktemp("cosign"))
    program.key("ours"), program.key("theirs")
    return program


def policy_of(folder, **images):
    return parse_policy(json.dumps({"images": images}), folder=folder)[0]


def check(image, folder, **images):
    """Return the pin, or why there is none."""
    found = ImageChecker().check(
        with_images(image), (), policy_of(folder, pin="required", **images)
    )
    (result,) = (*found.pins.values(), *found.refused.values())
    return result


def signed(cosign, image, key="ours.pub"):
    return check(image, cosign.home, **{"signed-by": [key]})


def test_a_tag_is_resolved_once_until_it_is_pulled(registry, tmp_path):
    image, policy = f"{registry.host}/team/moving:1", policy_of(tmp_path, pin="required")
    first = pin_of(registry.push("team/moving:1", "one"))
    assert check(image, tmp_path) == first
    running = [with_images(image, pin=first)]
    second = pin_of(registry.push("team/moving:1", "two"))
    checker = ImageChecker()
    assert checker.check(with_images(image, image), running, policy).pins == {"p1": first}
    assert checker.check(with_images(image), running, policy, pull=True).pins == {"p0": second}
    assert check("team/moving:1", tmp_path, **{"default-registry": registry.url}) == second
    assert "has no image team/moving:2" in check(f"{registry.host}/team/moving:2", tmp_path)


@pytest.mark.parametrize("kind", [DOCKER_LIST, OCI_INDEX])
def test_of_a_list_the_manifest_of_the_platform_is_pinned(registry, tmp_path, kind):
    each = {name: registry.push("many", name, architecture=name) for name in ("arm64", "amd64")}
    index = registry.push_list("many:1", each, kind)
    for version in (":1", f"@{index}"):
        assert check(f"{registry.host}/many{version}", tmp_path) == pin_of(each["amd64"], index)
    image = f"{registry.host}/many:1"
    assert check(image, tmp_path, platform="linux/arm64").digest == each["arm64"]
    assert "(found: linux/amd64, linux/arm64)" in check(image, tmp_path, platform="linux/s390x")


def test_the_signature_of_an_oci_index_is_that_of_its_own_digest(registry, cosign):
    image, digest = f"{registry.host}/oci:1", registry.push("oci", "one", OCI_MANIFEST)
    index = registry.push_list("oci:1", {"amd64": digest}, OCI_INDEX)
    assert "has no signature" in signed(cosign, image)
    cosign.sign("ours", f"{image}@{index}")
    pin = signed(cosign, image)
    assert (pin.digest, pin.index, pin.source) == (digest, index, f"{registry.url}/v2/oci")


@pytest.mark.parametrize("options", [(), (OLD_FORMAT,)], ids=["bundle", "tag"])
def test_only_a_key_of_the_policy_counts(registry, cosign, options):
    name = f"signed{len(options)}"
    image, digest = f"{registry.host}/{name}:1", registry.push(f"{name}:1", "one")
    assert "has no signature" in signed(cosign, image)
    cosign.sign("theirs", f"{image}@{digest}", *options)
    assert "is signed, but by none of `images.signed-by` (ours.pub)" in signed(cosign, image)
    cosign.sign("ours", f"{image}@{digest}", *options)
    pin = signed(cosign, image)
    (pod,) = with_images(image, pin=pin).pods
    ours, theirs = (
        policy_of(cosign.home, **{"signed-by": [key]}).images for key in ("ours.pub", "theirs.pub")
    )
    assert (pin.digest, list(image_faults(pod, ours))) == (digest, [])
    assert [rule for rule, _ in image_faults(pod, theirs)] == ["image-signed"]

    # The tag moves, and the signatures of the former image are copied to the new one.
    other = registry.push(f"{name}:1", "two")
    tags = [f"{each.replace(':', '-')}{'.sig' if options else ''}" for each in (digest, other)]
    registry.put_manifest(name, tags[1], registry.get(name, f"manifests/{tags[0]}").json())
    assert "has no signature" in signed(cosign, image)


@pytest.mark.long
def test_a_signature_is_found_among_many_attestations(registry, cosign):
    digest = registry.push("nightly", "one")
    image, tag = f"{registry.host}/nightly@{digest}", digest.replace(":", "-")
    cosign.sign("ours", image)
    signature = registry.get("nightly", f"manifests/{tag}").json()["manifests"]
    (cosign.home / "scan.json").write_text("{}")
    cosign.sign("ours", image, "--predicate=scan.json", "--type=custom", verb="attest")
    index = registry.get("nightly", f"manifests/{tag}").json()
    (attestation,) = (each for each in index["manifests"] if each not in signature)
    index["manifests"] = signature + [attestation] * 100
    registry.put_manifest("nightly", tag, index)
    assert signed(cosign, image).signed_by


@pytest.mark.long
def test_a_signature_of_cosign_2_that_is_a_referrer(registry, tmp_path):
    cosign = Cosign(tmp_path, "2.6.0")
    cosign.key("ours")
    image = f"{registry.host}/referring@{registry.push('referring', 'one')}"
    cosign.variables["COSIGN_EXPERIMENTAL"] = "1"
    cosign.sign("ours", image, "--registry-referrers-mode=oci-1-1")
    assert signed(cosign, image).signed_by


def test_the_signature_of_a_list_covers_its_manifests(registry, cosign):
    digest = registry.push("listed", "amd64")
    index = registry.push_list("listed:1", {"amd64": digest})
    cosign.sign("ours", f"{registry.host}/listed@{index}")
    assert replace(signed(cosign, f"{registry.host}/listed:1"), signed_by="") == (
        pin_of(digest, index)
    )


def test_an_attestation_is_no_signature(registry, cosign):
    image = f"{registry.host}/attested@{registry.push('attested', 'one')}"
    (cosign.home / "said.json").write_text('{"verdict": "do not use"}')
    cosign.sign("ours", image, "--predicate=said.json", "--type=custom", verb="attest")
    assert "has no signature" in signed(cosign, image)


def private_pem(key):
    return key.private_bytes(PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption())


@pytest.mark.long
@pytest.mark.parametrize("version", ["2.6.0", "3.0.4"])
@pytest.mark.parametrize("kind", ["p256", "p384", "rsa"])
def test_each_kind_of_key(registry, tmp_path, version, kind):
    key = {
        "p256": lambda: ec.generate_private_key(ec.SECP256R1()),
        "p384": lambda: ec.generate_private_key(ec.SECP384R1()),
        "rsa": lambda: rsa.generate_private_key(65537, 2048),
    }[kind]()
    (tmp_path / "own.pem").write_bytes(private_pem(key))
    cosign = Cosign(tmp_path, version)
    cosign.run("import-key-pair", "--key=own.pem", "--output-key-prefix=ours")
    digest = registry.push("kinds", f"{version} {kind}")
    cosign.sign("ours", f"{registry.host}/kinds@{digest}")
    pin = signed(cosign, f"{registry.host}/kinds@{digest}")
    assert isinstance(pin, ImagePin), pin


@pytest.mark.long
def test_trivy_as_the_scanner(registry, tmp_path):
    """It looks for secrets here: for vulnerabilities it would download a database."""
    registry.push("scanned:clean", "one", runs=True)
    registry.push("scanned:leaky", f"TOKEN=ghp_{'a1B2c3' * 6}", runs=True)
    trivy = makers.conda("trivy=0.70.0") / "bin/trivy"
    with kept_local() as proxy:
        command = (
            f"HOME={tmp_path} HTTP_PROXY={proxy} HTTPS_PROXY={proxy} {trivy} image -q"
            ' --image-src remote --exit-code 1 --severity CRITICAL "$IMAGE"'
            " --scanners secret --skip-version-check --disable-telemetry"
        )
        clean, leaky = (
            check(f"{registry.host}/scanned:{tag}", tmp_path, scanner={"command": command})
            for tag in ("clean", "leaky")
        )
    assert clean.scanned_by.startswith("sha256:")
    assert "CRITICAL: GitHub (github-pat)" in leaky


def test_a_private_registry_and_one_that_is_away(tmp_path):
    login = {"docker-config": "docker.json"}
    with Registry(tmp_path / "registry", login=True) as private:
        image, digest = f"{private.host}/app:1", private.push("app:1", "one")
        assert "denies access to app (HTTP 401)" in check(image, tmp_path)
        assert "docker.json" in check(image, tmp_path, **login)
        (tmp_path / "docker.json").write_text(private.docker_config("wrong"))
        assert "denies access" in check(image, tmp_path, **login)
        (tmp_path / "docker.json").write_text(private.docker_config())
        assert check(image, tmp_path, **login) == pin_of(digest)
    assert "(no connection). Try again" in check(image, tmp_path)
    by_digest = with_images(f"{image}@{digest}")
    found = ImageChecker().check(by_digest, (), policy_of(tmp_path, pin="required"))
    assert (found.pins, found.refused) == ({"p0": UNCHECKED}, {}), "svc.yml has pinned it"
    assert "no connection" in check(f"{image}@{digest}", tmp_path, scanner={"command": "true"})


def test_a_private_certificate_authority(tmp_path):
    certificate(tmp_path)
    tls = {"certificate": f"{tmp_path}/cert.pem", "key": f"{tmp_path}/key.pem"}
    with Registry(tmp_path / "registry", tls=tls) as secure:
        secure.session.verify = tls["certificate"]
        digest, where = secure.push("app:1", "one"), {"default-registry": secure.url}
        assert "`images.ca-file`" in check("app:1", tmp_path, **where)
        assert "missing.pem" in check("app:1", tmp_path, **where, **{"ca-file": "missing.pem"})
        assert check("app:1", tmp_path, **where, **{"ca-file": "cert.pem"}) == pin_of(digest)


def test_a_registry_that_asks_for_a_token(tmp_path):
    """As Docker Hub, Harbor and GitLab do. The registry judges the token."""
    with Registry(tmp_path / "registry") as unguarded:
        digest = unguarded.push("app:1", "one")
    with (
        token_server(tmp_path) as (logins, auth),
        Registry(tmp_path / "registry", settings=auth) as guarded,
    ):
        image = f"{guarded.host}/app:1"
        assert "denies access" in check(image, tmp_path)
        (tmp_path / "docker.json").write_text(guarded.docker_config())
        assert check(image, tmp_path, **{"docker-config": "docker.json"}) == pin_of(digest)
    assert logins.asked[-1].path == "/token?scope=repository%3Aapp%3Apull&service=images"
