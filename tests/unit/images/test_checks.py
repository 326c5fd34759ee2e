"""Names, logins, the policy's section, the scanner, and registries that misbehave."""

import json
import sys
import threading
import time

import pytest
from cryptography.hazmat.primitives import serialization
from cryptography.hazmat.primitives.asymmetric import ec, ed25519

from holdfast.images import checker
from holdfast.images.checker import ImageChecker
from holdfast.images.errors import ImageRefused, StillScanning
from holdfast.images.logins import login_for
from holdfast.images.names import ImageName, parse_name
from holdfast.images.registry import DOCKER_MANIFEST, OCI_INDEX, OCI_MANIFEST, Repository
from holdfast.images.scans import Scans
from holdfast.service.image_pins import UNCHECKED
from holdfast.service.model import ImagePin
from holdfast.service.policy.images import ImageRules, Scanner
from holdfast.service.policy.model import NO_POLICY
from holdfast.service.policy.read import BadPolicy, parse_policy
from tests.registry import digest_of
from tests.unit.images.definitions import with_images
from tests.web_server import answering

DIGEST = f"sha256:{'a' * 64}"
MANIFEST = json.dumps({"schemaVersion": 2, "mediaType": DOCKER_MANIFEST}).encode()


@pytest.mark.parametrize(
    ("image", "parts"),
    [
        ("postgres", ("https://registry-1.docker.io", "library/postgres", "latest")),
        ("team/app:1.4", ("https://registry-1.docker.io", "team/app", "1.4")),
        (f"r.invalid:5000/app:1@{DIGEST}", ("https://r.invalid:5000", "app", DIGEST)),
        ("r.invalid:80/app", ("http://r.invalid:80", "app", "latest")),
        ("localhost:5000/a/b", ("http://localhost:5000", "a/b", "latest")),
        ("localhost/app", ("https://localhost", "app", "latest")),
    ],
)
def test_names_are_split_as_by_mesos(image, parts):
    assert parse_name(image, "https://registry-1.docker.io") == ImageName(*parts)


@pytest.mark.parametrize(
    "image", ["r.invalid/../app", "u:p@r.invalid/app", "r.invalid/app:$(id)", "App", "a@sha256:1"]
)
def test_other_names_are_refused(image):
    with pytest.raises(ImageRefused, match=r"expected \[HOST"):
        parse_name(image, "https://r.invalid")


@pytest.mark.parametrize(
    ("registry", "host"),
    [("https://store", "store:443"), ("http://store", "store:80"), ("http://store:1", "store:1")],
)
def test_a_scanner_cannot_take_the_registry_for_a_user_of_docker_hub(registry, host):
    assert parse_name("app", registry).at(DIGEST) == f"{host}/app@{DIGEST}"


@pytest.mark.parametrize(
    "rest", ["lab/../db:1", "lab/..:1", "lab/%2e%2e/db", "lab/a?x=", "lab/a#", "lab/a@sha256:/db"]
)
def test_a_name_that_leads_elsewhere_is_not_exempt(rest):
    policy, _ = parse_policy("images: {pin: required, exempt: [r.invalid/lab/*]}")
    assert policy.images.exempts(f"r.invalid/lab/a/b:1..2@{DIGEST}")
    found = ImageChecker().check(with_images(f"r.invalid/{rest}"), (), policy)
    assert "expected [HOST" in found.refused["p0"]


def test_only_a_preview_leaves_its_scan_to_the_next_request(tmp_path, monkeypatch):
    monkeypatch.setattr(checker, "resolve", lambda *_: ImagePin(DIGEST))
    policy, _ = parse_policy(f"images: {{scanner: {{command: 'printf x >>{tmp_path}/scans'}}}}")
    images, spec, scans = ImageChecker(), with_images("r.invalid/app:1"), []
    for is_preview in (True, False, True, False, False):
        assert images.check(spec, (), policy, pull=True, is_preview=is_preview).pins
        scans.append(len((tmp_path / "scans").read_text()))
    assert scans == [1, 1, 2, 2, 3]


def test_no_registry_is_guessed():
    found = ImageChecker().check(with_images("busybox"), (), NO_POLICY, pull=True)
    assert "its name has no registry" in found.refused["p0"]


def test_no_registry_is_asked_without_a_rule_or_for_an_image_that_runs():
    with answering() as server:
        host = server.url.removeprefix("http://")
        spec, pinning = with_images(f"{host}/app:1"), "images: {pin: required}"
        for earlier, text, pins in (
            ((), "hosts: {uris: []}", {"p0": UNCHECKED}),  # no agent has named its registry
            ((), f"images: {{pin: required, exempt: ['{host}/*']}}", {}),
            ([spec], pinning, {}),
        ):
            found = ImageChecker().check(spec, earlier, parse_policy(text)[0])
            assert (found.pins, found.refused) == (pins, {})
        policy, _ = parse_policy(f"{pinning}\nhosts: {{images: [other.invalid]}}")
        assert "image-hosts" in ImageChecker().check(spec, (), policy).refused["p0"]
    assert server.asked == []


def repository(server, **rules):
    return Repository(ImageName(server.url, "app", "1"), ImageRules(**rules), time.monotonic() + 60)


def test_content_must_have_its_digest():
    with answering() as server:
        server.body, server.headers = MANIFEST, {"Docker-Content-Digest": DIGEST}
        assert repository(server).manifest("1").digest == digest_of(MANIFEST)
        for read in (repository(server).manifest, repository(server).blob):
            with pytest.raises(ImageRefused, match="sent other content"):
                read(DIGEST)


@pytest.mark.parametrize(
    ("status", "size", "cause"),
    [(429, 0, "HTTP 429"), (307, 0, "too many redirections"), (200, 5 << 20, "more than")],
)
def test_a_failing_registry_is_named_with_the_cause(status, size, cause):
    with answering() as server:
        server.status, server.body, server.headers = status, b" " * size, {"Location": "/again"}
        with pytest.raises(ImageRefused, match=f"{server.url} .*{cause}"):
            repository(server).manifest("1")


def test_the_store_of_blobs_gets_no_login(tmp_path):
    with answering() as server, answering() as store:
        auths = {server.url: {"username": "u", "password": "p"}}
        (tmp_path / "docker.json").write_text(json.dumps({"auths": auths}))
        server.judge = lambda asked: 307 if "Authorization" in asked.headers else 401
        server.headers, store.body = {"Location": f"{store.url}/blob"}, b"blob"
        asking = repository(server, docker_config=f"{tmp_path}/docker.json")
        assert asking.blob(digest_of(b"blob")) == b"blob"
    assert "Authorization" not in store.asked[0].headers


@pytest.mark.parametrize("challenge", ['Bearer realm="{}/token"', 'Basic realm="r"'])
@pytest.mark.parametrize("who", ["registry", "token server"])
def test_a_host_that_a_redirect_leads_to_cannot_ask_for_the_login(tmp_path, challenge, who):
    with answering() as server, answering() as tokens, answering() as store:
        auths = {server.url: {"username": "u", "password": "p"}}
        (tmp_path / "docker.json").write_text(json.dumps({"auths": auths}))
        server.status, server.headers = 401, {"WWW-Authenticate": f'Bearer realm="{tokens.url}"'}
        leading = server if who == "registry" else tokens
        leading.status, leading.headers = 307, {"Location": f"{store.url}/blob?key=hush"}
        store.status, store.headers = 401, {"WWW-Authenticate": challenge.format(store.url)}
        with pytest.raises(ImageRefused, match="asks for a login and gets none") as refused:
            repository(server, docker_config=f"{tmp_path}/docker.json").blob(DIGEST)
    assert [each.headers.get("Authorization") for each in store.asked] == [None]
    assert "hush" not in str(refused.value)


def test_a_redirect_to_an_unclear_host_is_not_followed():
    with answering() as server, answering() as store:
        both = f"{store.url}\\@{server.url.removeprefix('http://')}/blob"
        server.status, server.headers = 307, {"Location": both}
        with pytest.raises(ImageRefused, match="an unclear host"):
            repository(server).blob(DIGEST)
    assert (len(server.asked), store.asked) == (1, [])


@pytest.mark.parametrize(("own", "config"), [(OCI_INDEX, "oci.image"), (OCI_MANIFEST, "cncf.helm")])
def test_an_oci_manifest_of_something_else_is_refused(own, config):
    content = {
        "mediaType": own,
        "config": {"mediaType": f"application/vnd.{config}.config.v1+json"},
    }
    with answering() as server:
        server.body, server.headers = json.dumps(content).encode(), {"Content-Type": OCI_MANIFEST}
        spec = with_images(f"{server.url.removeprefix('http://')}/app:1")
        found = ImageChecker().check(spec, (), NO_POLICY, pull=True)
    assert "not that of an image" in found.refused["p0"]


def test_the_api_for_referrers_comes_before_the_tag():
    with answering() as server:
        server.body = json.dumps(
            {"manifests": [{"digest": DIGEST}, {"digest": "../x"}, 1]}
        ).encode()
        assert list(repository(server).referrers(DIGEST)) == [{"digest": DIGEST}]
    assert [each.path for each in server.asked] == [f"/v2/app/referrers/{DIGEST}"]


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("[]", ':1: expected {"auths"'),
        ('{"auths": {\n"r.invalid": {}}}', ":2: expected `auth`"),
        ('{"r.invalid": {"auth": "u:hush"}}', ":1: `auth` is not base64"),
        ('{"auths": hush', ":1: is not valid JSON"),
    ],
)
def test_a_bad_docker_config_is_not_repeated(tmp_path, text, said):
    (tmp_path / "docker.json").write_text(text)
    with pytest.raises(ImageRefused) as refused:
        login_for("r.invalid", f"{tmp_path}/docker.json")
    assert f"docker.json{said}" in str(refused.value)
    assert "hush" not in str(refused.value)


def test_a_login_is_for_its_host_alone(tmp_path):
    file = tmp_path / "docker.json"
    file.write_text('{"auths": {"https://index.docker.io/v1/": {"auth": "dTpw"}}}')
    assert login_for("registry-1.docker.io", str(file)) == "Basic dTpw"
    assert login_for("docker.io.invalid", str(file)) == ""


def test_the_scanner_gets_the_image_and_no_secret_of_the_scheduler(tmp_path, monkeypatch):
    monkeypatch.setenv("HOLDFAST_STATE_KEY", "hush")
    scans, scanner = Scans(threading.Event()), Scanner(f"env >>{tmp_path}/seen", 60)
    for _ in range(2):
        scans.require(scanner, "r.invalid/app", None)
    seen = (tmp_path / "seen").read_text()
    assert (seen.count("IMAGE=r.invalid/app\n"), "hush" in seen) == (1, False)


def test_a_scan_outlasts_its_request_and_a_refusal_is_not_kept(tmp_path):
    command = f"cd {tmp_path}; until [ -e end ]; do sleep 0.02; done; cat end; test ! -s end"
    scans, scanner = Scans(threading.Event()), Scanner(command, 60)
    with pytest.raises(StillScanning):
        scans.require(scanner, "app", time.monotonic())
    (tmp_path / "found").write_text("CVE-1\n\x1b[31mCRITICAL")
    (tmp_path / "found").rename(tmp_path / "end")
    with pytest.raises(ImageRefused, match=r"exit code 1.*CVE-1 \\x1b\[31mCRITICAL"):
        scans.require(scanner, "app", None)
    (tmp_path / "end").write_text("")
    scans.require(scanner, "app", None)


@pytest.mark.parametrize(
    ("command", "said"), [("sleep 600", "longer than 0 s"), ("/no/scanner", "exit code 127")]
)
def test_a_scanner_that_does_not_work_refuses(command, said):
    scanner = Scanner(command, 0 if "sleep" in command else 60)
    with pytest.raises(ImageRefused, match=said):
        Scans(threading.Event()).require(scanner, "app", None)


@pytest.fixture
def keys(tmp_path):
    key, pem = ec.generate_private_key(ec.SECP256R1()), serialization.Encoding.PEM
    public = key.public_key().public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo)
    private = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    for name, content in {
        "pub": public,
        "key": private,
        "two": public * 2,
        "cut": public[:90],
    }.items():
        (tmp_path / name).write_bytes(content)
    edwards = ed25519.Ed25519PrivateKey.generate().public_key()
    (tmp_path / "ed").write_bytes(
        edwards.public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo)
    )
    weak = ec.generate_private_key(ec.SECP192R1()).public_key()
    (tmp_path / "weak").write_bytes(
        weak.public_bytes(pem, serialization.PublicFormat.SubjectPublicKeyInfo)
    )
    return tmp_path


def test_a_key_is_a_file_or_its_text(keys):
    text = json.dumps({"images": {"signed-by": ["pub", (keys / "pub").read_text()]}})
    rules = parse_policy(text, folder=keys)[0].images
    assert rules.pin
    assert rules.keys[0].fingerprint == rules.keys[1].fingerprint


@pytest.mark.parametrize(
    ("line", "said"),
    [
        ("signed-by: []", "no image would pass"),
        ("signed-by:", "has no value"),
        ("signed-by: pub", "expected a list"),
        ("signed-by: [gone]", "gone"),
        ("signed-by: [key]", "key is a private key"),
        ("signed-by: [two]", "two has several keys"),
        ("signed-by: [cut]", "cut is no public key"),
        ("signed-by: [ed]", "ed is neither ECDSA nor RSA"),
        ("signed-by: [weak]", "weak is on the curve secp192r1"),
        ("keys: [pub]", "did you mean 'signed-by'"),
        ("{pin: optional, signed-by: [pub]}", "write `required`"),
        ("pin: true", "expected required or optional"),
        ("scanner: {timeout: 1m}", "command: is required"),
        ("default-registry: https://u:hush@r.invalid", "without user and path"),
        ("oci: perhaps", "true or false"),
        ("platform: amd64", "expected OS/ARCHITECTURE"),
    ],
)
def test_a_bad_section_is_refused_with_its_line(keys, line, said):
    with pytest.raises(BadPolicy) as bad:
        parse_policy(f"images:\n  {line}\n", "policy.yml", keys)
    assert "policy.yml:2: images." in str(bad.value)
    assert said in str(bad.value)
    assert "hush" not in str(bad.value)


def test_the_plugin_for_dcos_says_why_it_reads_no_key(keys, monkeypatch):
    monkeypatch.setitem(sys.modules, "cryptography.exceptions", None)
    with pytest.raises(BadPolicy, match="pub needs the Python package cryptography"):
        parse_policy("images: {signed-by: [pub]}\n", "policy.yml", keys)
