"""What the scheduler finds out without a policy, and what the relay and the playground serve."""

import base64
import json
import socket
import tarfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import replace

import pytest

from holdfast.core.records.pin_label import pin_in, pin_label
from holdfast.http_session import open_session
from holdfast.images.agents import AgentSource
from holdfast.images.checker import ImageChecker
from holdfast.images.contents import config_of
from holdfast.images.names import parse_name
from holdfast.images.registry import OCI_MANIFEST
from holdfast.secrets.store import SecretStore
from holdfast.service.image_pins import CheckedImages
from holdfast.service.model import ImageConfig, ImagePin, NetworkSpec, SecretSpec
from holdfast.service.policy.images import ImageRules
from holdfast.service.policy.model import NO_POLICY
from holdfast_executor.contract.pull import ENV_LOGIN, Translation
from holdfast_executor.pull import relay
from holdfast_executor.pull.attempt import listen, login_secret
from holdfast_playground.registry import Registry as PlaygroundRegistry
from tests.cluster.image_archive import write_image
from tests.images import busybox
from tests.registry import PASSWORD, USER, Registry, digest_of
from tests.unit.images.definitions import with_images
from tests.unit.images.tokens import token_server
from tests.web_server import answering

pytestmark = pytest.mark.slow

DIGEST = digest_of(b"")
LOGIN = (SecretSpec("image-pull-secret", "login", ENV_LOGIN, None),)


@pytest.fixture(scope="module")
def public(tmp_path_factory):
    with Registry(tmp_path_factory.mktemp("public")) as registry:
        busybox(User="app", StopSignal="INT", Volumes={"/data": {}}).push(registry, "app:1")
        yield registry


@pytest.fixture(scope="module")
def private(tmp_path_factory):
    with Registry(tmp_path_factory.mktemp("private"), login=True) as registry:
        registry.push("app:1", "one", OCI_MANIFEST)
        yield registry


def check(url, image="app:1", *, earlier=(), login="", agents_log_in=False, pod=None, **rules):
    spec = with_images(image)
    changes = {"secrets": LOGIN if login else (), **(pod or {})}
    spec = replace(spec, user="nobody", pods=(replace(spec.pods[0], **changes),))
    secrets = SecretStore(None, {"HOLDFAST_SECRET_LOGIN": login} if login else {})
    checker = ImageChecker(None, lambda: AgentSource(url, agents_log_in, ""), secrets)
    return checker.check(spec, earlier, replace(NO_POLICY, images=ImageRules(**rules)))


def test_an_index_gets_a_translation_and_a_config_that_survive_in_a_label(public):
    pin = check(public.url).pins["p0"]
    manifest = public.get("app", f"manifests/{pin.digest}").json()
    assert pin.blobs == tuple(each["digest"] for each in (manifest["config"], *manifest["layers"]))
    assert pin.config == ImageConfig(user="app", stop_signal="INT", volumes=("/data",))
    assert pin_in(pin_label(with_images("app:1", pin=pin).pods[0]), "app:1") == pin
    assert check(public.url, oci=True).pins["p0"] == replace(pin, source="", blobs=())


def test_the_label_of_an_earlier_release_is_read():
    label = {"image": "a", "digest": DIGEST, "index": "", "signed_by": "", "scanned_by": ""}
    assert pin_in(json.dumps(label), "a") == ImagePin(DIGEST)


def test_no_registry_is_asked_for_a_folder_or_for_an_image_that_runs():
    with answering() as server:
        image = f"{server.url.removeprefix('http://')}/app:1"
        assert check("", image) == CheckedImages()
        assert check(server.url, image, earlier=[with_images(image)]) == CheckedImages()
    assert server.asked == []


def test_a_silent_registry_refuses_an_update_only_if_it_has_answered_before():
    with answering() as server:
        server.status = 503
        assert "HTTP 503" in check(server.url, earlier=[with_images("app:0")]).unchecked["p0"]
        pinned = with_images("app:0", pin=ImagePin(DIGEST))
        assert "HTTP 503" in check(server.url, earlier=[pinned]).refused["p0"]


def test_what_agents_could_not_run_is_refused(public):
    digest = public.push("bad:1", "lost", OCI_MANIFEST)
    assert (
        "is built for linux/amd64"
        in check(public.url, "bad:1", platform="linux/arm64").refused["p0"]
    )
    assert "only root" in check(public.url, pod={"networks": (NetworkSpec("n"),)}).refused["p0"]
    manifest = public.get("bad", f"manifests/{digest}").json()
    (layer,) = manifest["layers"]
    layer["mediaType"] = "application/vnd.oci.image.layer.v1.tar+zstd"
    public.put_manifest("bad", "zstd", manifest)
    assert "tar+zstd" in check(public.url, "bad:zstd").refused["p0"]
    next(public.folder.glob(f"**/{layer['digest'][7:]}/data")).unlink()
    assert f"lacks its blob {layer['digest']}" in check(public.url, "bad:1").refused["p0"]


def test_a_private_image_needs_a_login_that_the_pull_will_have(private, tmp_path):
    assert check(private.url, login=private.docker_config()).pins["p0"].source
    assert "denies access" in check(private.url).refused["p0"]
    assert "denies access" in check(private.url, agents_log_in=True).unchecked["p0"]
    wrong = private.docker_config("wrong")
    assert "denies access" in check(private.url, login=wrong, agents_log_in=True).refused["p0"]
    assert "cannot be read" in check(private.url, pod={"secrets": LOGIN}).refused["p0"]
    assert "hush" not in check(private.url, login="me:hush").refused["p0"]
    (file := tmp_path / "docker.json").write_text(private.docker_config())
    assert "so set `image-pull-secret`" in check(private.url, docker_config=str(file)).refused["p0"]


def test_odd_configs_and_names():
    assert config_of({"config": {"Cmd": None, "Volumes": 1, "Env": [1]}}) == ImageConfig()
    assert config_of({"config": {"Cmd": ["x" * 20000]}}) is None
    assert config_of({"config": {"User": "\ud800"}}) is None
    name = parse_name("docker.io/app", "")
    assert (name.repository, name.is_alias) == ("library/app", True)
    secret = login_secret(
        '{"https://r.invalid/": {"username": "u", "password": "p"}}', {"r.invalid": "x"}
    )
    assert json.loads(base64.b64decode(secret["value"]["data"])) == {
        "auths": {"x": {"auth": "dTpw"}}
    }


@contextmanager
def relaying(source, blobs):
    image = Translation(source, blobs, False)
    with listen(image, "") as listener, ThreadPoolExecutor() as pool, open_session() as session:
        pool.submit(relay.serve, listener, "r", image)
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/v2/r"
        try:
            yield lambda path, **more: session.get(f"{url}/{path}", allow_redirects=False, **more)
        finally:
            listener.shutdown(socket.SHUT_RDWR)


def test_the_relay_gives_a_blob_only_to_a_login_of_the_registry(private):
    pin = check(private.url, login=private.docker_config()).pins["p0"]
    other = private.put_blob("app", b"other")["digest"]
    with relaying(pin.source, pin.blobs), relaying(pin.source, pin.blobs) as get:
        layer = get(f"manifests/{pin.digest}").json()["layers"][0]["digest"]
        assert digest_of(get(f"blobs/{layer}", auth=(USER, PASSWORD)).content) == layer
        assert get(f"blobs/{layer}").status_code == 401
        assert get(f"blobs/{other}", auth=(USER, PASSWORD)).status_code == 404


def test_the_relay_leaves_redirects_and_unreachable_registries_to_the_agent():
    path = f"blobs/{DIGEST}"
    with answering() as server, relaying(f"{server.url}/v2/app", (DIGEST,)) as get:
        server.status, server.headers = 307, {"Location": "/store"}
        assert get(path).headers["Location"] == f"{server.url}/store"
        server.status, server.headers = 401, {"WWW-Authenticate": 'Bearer realm="x"'}
        assert get(path).headers["WWW-Authenticate"].endswith(',scope="repository:app:pull"')
    with relaying(f"{server.url}/v2/app", (DIGEST,)) as get:
        assert get(path).headers["Location"] == f"{server.url}/v2/app/{path}"


def test_the_playground_serves_archives_and_then_its_upstream(tmp_path):
    with Registry(tmp_path / "registry") as unguarded:
        digest = unguarded.push("app:1", "one", OCI_MANIFEST)
    write_image(tmp_path / "old.tar", config={"User": "app"})
    (tmp_path / "old.tar").rename(tmp_path / "new.tar")
    with tarfile.open(tmp_path / "new.tar") as new, tarfile.open(tmp_path / "old.tar", "w") as old:
        for member in (each for each in new if each.name != "manifest.json"):
            old.addfile(member, new.extractfile(member))
    (tmp_path / "broken.tar").write_text("no archive")
    with (
        token_server(tmp_path) as (logins, settings),
        Registry(tmp_path / "registry", settings=settings) as upstream,
        PlaygroundRegistry(("127.0.0.1", 0), tmp_path, upstream.url) as server,
    ):
        logins.judge = lambda _: None
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        url = f"http://127.0.0.1:{server.server_address[1]}"
        found = {name: check(url, name) for name in ("new", "old", "broken", "app:1", "app:2")}
        server.shutdown()
    assert [found[name].pins["p0"].config.user for name in ("new", "old")] == ["app", "app"]
    assert "HTTP 502" in found["broken"].unchecked["p0"]
    assert found["app:1"].pins["p0"].digest == digest
    assert "has no 2 in app" in found["app:2"].refused["p0"]
