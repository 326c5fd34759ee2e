"""Reads the mappings among `uris`, and changes them without a restart."""

import json

import pytest

from holdfast.service.changes import executor_changed, pod_changed
from holdfast.service.differences import differences
from holdfast.service.encode import from_json, to_json
from holdfast.service.model import DownloadSpec
from holdfast.service.one_off import work_changes
from holdfast.service.update_warnings import update_warnings
from tests.unit.service.definitions import definition, model, only

URI, MIRROR = "https://files.example/db.tgz", "http://near.example/db.tgz"
SHORT, LONG = "0123abcd" * 8, "4567ef01" * 16


def text_of(*items):
    return definition(pod=f"uris: {json.dumps(items)}")


def test_mappings_and_plain_addresses_keep_their_order():
    item = {"uri": URI, "sha256": SHORT, "sha512": LONG, "mirrors": [MIRROR]}
    service = model(text_of("/opt/a", item, {"uri": "/opt/b", "sha256": "", "mirrors": None}))
    (pod,) = service.pods
    assert pod.uris == ("/opt/a", URI, "/opt/b")
    assert pod.downloads == (DownloadSpec(URI, SHORT, LONG, (MIRROR,)),)
    assert to_json(service)["requires"] == ["downloads"]
    assert from_json(to_json(service)) == service
    assert "downloads" not in json.dumps(to_json(model(text_of(URI))))


@pytest.mark.parametrize("written", [LONG.upper(), "4567EF01 " * 16, f"sha512:{LONG}\n"])
def test_a_checksum_can_be_pasted_as_it_is_published(written):
    assert model(text_of({"uri": URI, "sha512": written})).pods[0].downloads[0].sha512 == LONG


@pytest.mark.parametrize(
    ("item", "key", "message"),
    [
        ({"uri": None}, "uri", "has no value"),
        ({"sha256": LONG}, "sha256", "found 128, which is a `sha512`"),
        ({"sha256": SHORT[1:]}, "sha256", "expected 64 hexadecimal digits"),
        ({"sha256": f"{SHORT}  db.tgz"}, "sha256", "leave out the file's name"),
        ({"checksum": SHORT}, "checksum", "did you mean 'sha256'?"),
        ({"mirrors": [MIRROR]}, "mirrors", "need `sha256` or `sha512`"),
        ({"sha256": SHORT, "mirrors": MIRROR}, "mirrors", "expected a list"),
        ({"sha256": SHORT, "mirrors": [MIRROR] * 11}, "mirrors", "at most 10"),
        ({"sha256": SHORT, "mirrors": ["ftp://a:MARK@b/c"]}, "mirrors[0]", "begins with http://"),
        ({"sha256": SHORT, "mirrors": ["http://near/dist/"]}, "mirrors[0]", "add the file's name"),
        ({"sha256": SHORT, "mirrors": [MIRROR], "uri": "/opt/a"}, "mirrors", "need a `uri` that"),
        ({"uri": "http://me:MARK/x@files/a"}, "uri", "no valid host and port"),
        ({"uri": "http://[files/a"}, "uri", "no valid host and port"),
    ],
)
def test_refused(item, key, message):
    path, told = only(text_of({"uri": URI, **item}))
    assert path == f"pods.node.uris[0].{key}"
    assert message in told
    assert "MARK" not in told


def test_one_address_has_one_checksum():
    path, told = only(text_of({"uri": URI, "sha256": SHORT}, {"uri": URI}))
    assert (path, "earlier item" in told) == ("pods.node.uris[1]", True)


@pytest.mark.parametrize(
    ("item", "told"),
    [
        ({"uri": MIRROR, "sha256": SHORT}, "has another address and the same checksum"),
        ({"uri": URI, "sha256": "f" * 64}, "has another checksum and the same address"),
        ({"uri": MIRROR, "sha256": "f" * 64}, None),
        ({"uri": URI, "sha256": SHORT, "sha512": LONG}, None),
        ({"uri": MIRROR}, None),
        (URI, None),
    ],
)
def test_an_update_warns_if_only_the_address_or_only_the_checksum_changes(item, told):
    old = model(text_of({"uri": URI, "sha256": SHORT}))
    warnings = update_warnings(old, model(text_of(item)), deployed=True)
    assert [(each.path, told in each.message) for each in warnings] == (
        [("pods.node.uris[0]", True)] if told else []
    )


def test_only_another_address_restarts_or_runs_a_task_again():
    forms = [URI, {"uri": URI}, {"uri": URI, "sha512": LONG, "mirrors": [MIRROR]}]
    plain, *others = (model(text_of(form)) for form in forms)
    old = plain.pods[0]
    for other in others:
        (new,) = other.pods
        assert not pod_changed(old, new)
        assert not executor_changed(old, new)
        assert not work_changes(old, new, old.tasks[0].name)
        assert list(differences(plain, other)) == ["node.uris"]
    moved = model(text_of({"uri": MIRROR}))
    assert executor_changed(old, moved.pods[0])
    assert list(differences(plain, moved)) == ["node.uris"]
