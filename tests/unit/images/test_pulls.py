"""What the scheduler finds out without a policy, and what the playground serves."""

import json
import tarfile
import threading
from dataclasses import replace

import pytest

from holdfast.core.records.pin_label import pin_from_label, pin_label
from holdfast.images.agents import AgentSource, common_source
from holdfast.images.checker import ImageChecker
from holdfast.images.contents import config_of
from holdfast.images.names import parse_name
from holdfast.images.registry import OCI_INDEX, OCI_MANIFEST
from holdfast.secrets.store import SecretStore
from holdfast.service.image_pins import UNCHECKED, CheckedImages, with_pins
from holdfast.service.model import ImageConfig, ImagePin, MountSpec, NetworkSpec, SecretSpec
from holdfast.service.policy.images import ImageRules
from holdfast.service.policy.model import NO_POLICY
from holdfast_executor.contract.pull import ENV_LOGIN
from holdfast_playground.registry import Registry as PlaygroundRegistry
from tests.cluster.image_archive import write_image
from tests.images import busybox
from tests.registry import Registry, digest_of
from tests.unit.images.definitions import with_images
from tests.unit.images.tokens import token_server
from tests.web_server import answering

pytestmark = pytest.mark.slow

DIGEST = digest_of(b"")
LOGIN = (SecretSpec("image-pull-secret", "login", ENV_LOGIN, None),)
MOUNTED = {"mounts": (MountSpec("data", "/data"),)}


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
    assert pin_from_label(pin_label(with_images("app:1", pin=pin).pods[0]), "app:1") == pin


def test_the_label_of_an_earlier_release_is_read():
    label = {"image": "a", "digest": DIGEST, "index": "", "signed_by": "", "scanned_by": ""}
    assert pin_from_label(json.dumps(label), "a") == ImagePin(DIGEST)


def test_no_registry_is_asked_for_a_folder_or_for_an_image_that_runs():
    with answering() as server:
        image = f"{server.url.removeprefix('http://')}/app:1"
        assert check("", image) == CheckedImages()
        assert check(server.url, image, earlier=[with_images(image)]) == CheckedImages()
    assert server.asked == []


def test_an_unchecked_image_never_replaces_a_checked_one():
    with answering() as server:
        server.status = 503
        read = ImagePin(DIGEST, config=ImageConfig())
        for pin in (None, ImagePin(DIGEST), replace(read, digest=""), read):
            plain = with_images("app:0", pin=pin)
            assert "HTTP 503" in check(server.url, earlier=[plain]).unchecked["p0"]
        mounted = replace(plain, pods=(replace(plain.pods[0], **MOUNTED),))
        translated = with_images("other:0", pin=replace(read, source=server.url))
        for checked in (mounted, translated):
            assert "HTTP 503" in check(server.url, earlier=[checked]).refused["p0"]


def test_a_definition_of_an_earlier_release_runs_by_its_tag(public):
    def pulled(image, **keys):
        (pod,) = with_pins(with_images(image), check(public.url, image, **keys).pins).pods
        assert pod.pin.config is not None
        return pod.image_reference

    digest = public.push("plain:1", "one")
    listed = public.push_list("plain:list", {"amd64": digest})
    for image in ("plain:1", "plain:list"):
        assert pulled(image) == image
        assert pulled(image, pod=MOUNTED) == pulled(image, pin=True) == f"plain@{digest}"
    assert pulled(f"plain@{listed}") == f"plain@{digest}"  # Mesos would get the list itself
    assert "has no image" in check(public.url, "plain:2").refused["p0"]


def test_an_oci_image_is_not_left_to_the_agents_if_its_registry_fails_halfway(public):
    with answering() as server:
        server.pages = {"/v2/app/manifests/1": public.get("app", "manifests/1").content}
        server.status, server.headers = 429, {"Content-Type": OCI_INDEX}
        assert "HTTP 429" in check(server.url).refused["p0"]


def test_an_index_may_be_nested_and_need_not_name_a_platform(public):
    inner = public.get("app", "manifests/1").content
    entry = {"mediaType": OCI_INDEX, "digest": digest_of(inner), "size": len(inner)}
    outer = {"schemaVersion": 2, "mediaType": OCI_INDEX, "manifests": [entry]}
    index = public.put_manifest("app", "nested", outer)
    expected = replace(check(public.url).pins["p0"], index=index)
    assert check(public.url, "app:nested").pins["p0"] == expected
    assert "no manifest for linux/s390x" in check(public.url, platform="linux/s390x").refused["p0"]


def test_with_different_mirrors_a_name_with_a_host_is_resolved_once(public):
    digest = public.push("once:1", "one", OCI_MANIFEST)
    spec = with_images(f"{public.host}/once:1", f"{public.host}/once:1", "once:1")

    def check_with(*places):
        agents = common_source([{"docker_registry": each} for each in places])
        return ImageChecker(None, lambda: agents).check(spec, (), NO_POLICY)

    found = check_with("https://a.invalid", "https://b.invalid")
    assert [pin.digest for pin in found.pins.values()] == [digest, digest, ""]
    assert public.log.count("GET /v2/once/manifests/") == 1
    assert "differs between agents" in found.unchecked["p2"]
    assert set(check_with("https://a.invalid", "/images").pins.values()) == {UNCHECKED}
    assert check_with("/one", "/two") == CheckedImages()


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
    assert "is empty" in check(private.url, login="\ufeff").refused["p0"]
    assert "hush" not in check(private.url, login="me:hush").refused["p0"]
    (file := tmp_path / "docker.json").write_text(private.docker_config())
    assert "so set `image-pull-secret`" in check(private.url, docker_config=str(file)).refused["p0"]


def test_odd_configs_and_names():
    assert config_of({"config": {"Cmd": None, "Volumes": 1, "Env": [1]}}) == ImageConfig()
    assert config_of({"config": {"Cmd": ["x" * 20000]}}) is None
    assert config_of({"config": {"User": "\ud800"}}) is None
    name = parse_name("docker.io/app", "")
    assert (name.repository, name.is_alias) == ("library/app", True)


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
    assert "has no image app:2" in found["app:2"].refused["p0"]
