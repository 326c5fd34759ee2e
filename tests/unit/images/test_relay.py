"""The executor's relay between curl, which agents pull with, and registries that misbehave."""

import base64
import json
import socket
import subprocess
from concurrent.futures import ThreadPoolExecutor

import pytest

from holdfast_executor.contract.pull import Pull
from holdfast_executor.pull.attempt import listen, login_secret
from holdfast_executor.pull.relay import Relay, manifest_of
from tests.images.layers import digest_of
from tests.web_server import answering

pytestmark = pytest.mark.slow

BLOB = b"layer" * 100_000
DIGEST, MANIFEST = digest_of(BLOB), digest_of(b"manifest")
LOGIN = "Basic dTpw"


def pull(registry, path=f"blobs/{DIGEST}", login=LOGIN):
    """Return the body or the redirect that curl gets (None if it fails), and the relay's words."""
    image = Pull("", f"{registry.url}/v2/team/app", (DIGEST,))
    with listen(image, "") as listener, ThreadPoolExecutor() as pool:
        told = pool.submit(Relay(image, MANIFEST).serve, listener)
        url = f"http://127.0.0.1:{listener.getsockname()[1]}/v2/holdfast/{path}"
        curl = ["curl", "-sf", "-w", "%{redirect_url}", "-H", f"Authorization: {login}", url]
        try:
            done = subprocess.run(curl, capture_output=True, env={}, timeout=60)
        finally:
            listener.shutdown(socket.SHUT_RDWR)
        return None if done.returncode else done.stdout, told.result()


def only_with(authorization, status=200):
    return lambda asked: status if asked.headers.get("Authorization") == authorization else 401


def test_a_private_blob_needs_the_login_and_the_manifest_needs_its_digest():
    with answering() as registry:
        registry.body, registry.judge = BLOB, only_with(LOGIN)
        assert pull(registry) == (BLOB, "")
        body, told = pull(registry, login="")
        assert body is None
        assert "HTTP 401. Check the pod's `image-pull-secret`" in told
        assert pull(registry, f"manifests/{MANIFEST}") == (manifest_of((DIGEST,)), "")
        for path in ("manifests/latest", f"blobs/{MANIFEST}"):
            assert pull(registry, path) == (None, "")


@pytest.mark.parametrize("key", ["token", "access_token"])
def test_a_blob_behind_a_token_and_a_redirect_is_verified(key):
    with answering() as registry, answering() as tokens, answering() as store:
        tokens.body, tokens.judge = json.dumps({key: "t"}).encode(), only_with(LOGIN)
        registry.judge = only_with("Bearer t", 307)
        registry.headers = {
            "WWW-Authenticate": f'Bearer realm="{tokens.url}/t"',
            "Location": f"{store.url}/blob?key=hush",
        }
        store.body = BLOB
        assert pull(registry) == (BLOB, "")
        assert tokens.asked[0].path == "/t?scope=repository%3Ateam%2Fapp%3Apull"
        store.body = BLOB.upper()
        body, told = pull(registry)
    assert body is None
    assert "sent incomplete or wrong content" in told
    assert "hush" not in told
    assert "Authorization" not in store.asked[0].headers
    assert store.asked[0].headers["User-Agent"] == "holdfast"


def test_a_store_cannot_ask_for_the_login_and_one_out_of_reach_is_not_left_to_the_agent():
    with answering() as registry:
        with answering() as store:
            registry.status, registry.headers = 307, {"Location": f"{store.url}/blob"}
            store.status, store.headers = 401, {"WWW-Authenticate": f'Bearer realm="{store.url}"'}
            assert pull(registry)[0] is None
        assert len(store.asked) == 1
        body, told = pull(registry)
    assert body is None  # the agent would not verify it
    assert "the pod cannot reach" in told


def test_a_repeated_layer_keeps_its_last_place():
    layers = json.loads(manifest_of(("config", "a", "b", "a", "c")))["layers"]
    assert [each["digest"] for each in layers] == ["b", "a", "c"]


def test_the_agent_gets_the_login_that_the_scheduler_has_checked():
    auths = {
        "https://r.invalid/v1/": {"username": "u", "password": "p"},
        "https://r.invalid/v1/refresh-token": {"auth": "other"},
    }
    for renamed, hosts in (({"r.invalid": "x"}, ["x"]), ({}, ["r.invalid", "r.invalid:443"])):
        secret = login_secret(json.dumps({"auths": auths}), renamed)
        told = json.loads(base64.b64decode(secret["value"]["data"]))
        assert told == {"auths": {host: {"auth": "dTpw"} for host in hosts}}
