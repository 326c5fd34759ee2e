"""A service's own backup tool gets a folder of the repository, and restic keeps its receipts."""

import asyncio
import json
import socket
import subprocess
from dataclasses import replace
from types import SimpleNamespace

import pytest
from starlette.exceptions import HTTPException

from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast.agent.backup.rules.work import Mode
from holdfast.agent.backup.tool_folder import described
from holdfast.api.routes.tool_folders import require_tool_folders
from holdfast.backup import index
from holdfast.backup.password import State
from holdfast.core.launch.secrets import needs, tool_folders
from holdfast.core.records.catalog import Backup, BackupListing
from holdfast.secrets.delivery import Delivery, RepositoryAccess
from holdfast.secrets.store import Unavailable
from holdfast.service.policy.definition import of_backups
from holdfast.service.policy.guardrails import Guardrails
from holdfast.service.policy.model import NO_POLICY, DataClass
from holdfast.service.problems import ServiceError
from holdfast_executor.contract.launch import TaskLaunch
from tests.unit.backup.archive import Archive, needs_restic
from tests.unit.backup.shelf import FIRST, Shelf
from tests.unit.backup.test_password import DB0, NEW, change
from tests.unit.core.repository.fakes import Instance
from tests.unit.service.definitions import model

OWN = "tool-folders: {MY_TOOL: {repository: archive} }"
OTHER = "tool-folders: {MY_TOOL: {repository: archive, service: /team/bank} }"
STRICT = replace(NO_POLICY, classes={"strict": DataClass("strict", repositories=("vault",))})


def shop(keys=OWN):
    task = "{goal: RUNNING, cmd: serve, cpus: 1}"
    return model(f"name: shop\npods:\n  db:\n    {keys}\n    tasks:\n      server: {task}\n")


def variables(url="/mnt/b", **more):
    return {"RESTIC_REPOSITORY": url, "RESTIC_PASSWORD": FIRST, **more}


@pytest.mark.parametrize(
    ("url", "place"),
    [
        ("/mnt/b", "folder,,,/mnt/b/shop/tool,/mnt/b/holdfast-backups"),
        ("s3:s3.example.org/b", "s3,https://s3.example.org,b,/shop/tool,"),
        ("s3://s3.example.org/b/x", "s3,https://s3.example.org,b,/x/shop/tool,"),
        ("s3:http://[::1]:9/b/x//y", "s3,http://[::1]:9,b,/x/y/shop/tool,"),
        ("azure:b:", "azure,,b,/shop/tool,"),
        ("gs:b:/x", "gcs,,b,/x/shop/tool,"),
    ],
)
def test_the_folder_lies_beside_those_of_restic(url, place):
    told = json.loads(described(variables(url, AWS_ACCESS_KEY_ID="id"), "shop"))

    assert ",".join(told[key] for key in ("kind", "endpoint", "bucket", "path", "marker")) == place
    assert told["environment"] == {"AWS_ACCESS_KEY_ID": "id"}


def test_the_passphrase_can_be_made_by_hand_and_outlasts_a_change_of_the_password():
    by_hand = subprocess.check_output(("openssl", "dgst", "-sha256", "-hmac", FIRST), input=b"shop")
    for passwords in (
        {},
        {"RESTIC_PASSWORD": "new", "FORMER_RESTIC_PASSWORD": FIRST},
        {"RESTIC_PASSWORD": "third", "FORMER_RESTIC_PASSWORD": "new", "TOOL_PASSWORD": FIRST},
    ):
        told = described(variables(**passwords), "shop")
        assert json.loads(told)["passphrase"] == by_hand.split()[-1].decode()
        assert FIRST not in told


@pytest.mark.parametrize(
    ("keys", "words"),
    [
        (OWN.replace("MY_TOOL", "PATH"), "end in _TOOL"),
        (OTHER.replace("/team/bank", ".."), "starting and ending with a letter"),
        ("secrets: {a: {secret: 'tool-folder:archive/bank', env-key: A} }", "is reserved"),
    ],
)
def test_bad_keys_are_refused(keys, words):
    with pytest.raises(ServiceError, match=words):
        shop(keys)


def launched(delivery, spec):
    launch = TaskLaunch("serve", {}, secrets=tool_folders(spec.pods[0], spec.name))
    info = {"data": launch.encode(), "labels": {"labels": [{"key": "service", "value": "shop"}]}}
    (sent,) = delivery.filled([{"type": "LAUNCH", "launch": {"task_infos": [info]}}])
    return TaskLaunch.decode(sent["launch"]["task_infos"][0]["data"])


@pytest.mark.parametrize(("keys", "owner"), [(OWN, "shop"), (OTHER, "team__bank")])
def test_any_executor_gets_the_folder_as_a_secret(keys, owner):
    access = RepositoryAccess(b"", ["shop"], variables())
    delivery = Delivery(None, None, repositories={"archive": access})

    launch = launched(delivery, shop(keys))

    told = json.loads(launch.secrets[0].content)
    assert (launch.secrets[0].variable, told["path"]) == ("MY_TOOL", f"/mnt/b/{owner}/tool")
    assert not launch.requires
    assert told["passphrase"] not in delivery.masked(f"it said {told['passphrase']}")


@pytest.mark.parametrize(
    ("known", "words"),
    [
        ({}, "has no repository"),
        ({"archive": RepositoryAccess(b"", ["bank"], variables())}, "is not for shop"),
        ({"archive": RepositoryAccess(b"", None, variables("sftp:a:/b"))}, "cannot use the stor"),
    ],
)
def test_no_instance_stops_or_starts_without_its_folder(known, words):
    delivery, spec = Delivery(None, None, repositories=known), shop()
    shortage = delivery.shortage(needs([spec]), 0)

    assert words in shortage.of_service("shop").why_tasks_wait(spec.pods[0], ["server"])
    assert shortage.of_service("bank").why_tasks_wait(spec.pods[0], ["server"]) is None
    with pytest.raises(Unavailable, match=words):
        launched(delivery, spec)


def test_the_policy_judges_the_repository():
    (breach,) = of_backups(Guardrails(STRICT, "shop", "strict"), shop().pods[0])

    assert "may not go to repository archive" in str(breach)


@needs_restic
def test_an_update_gets_no_folder_of_a_stricter_class_or_during_a_change_of_password(tmp_path):
    shelf, bank = Shelf(tmp_path), Instance()
    bank.do(data_class="strict")
    view = SimpleNamespace(services={}, classes={}, admission_policy=SimpleNamespace(site=STRICT))
    context = SimpleNamespace(source=SimpleNamespace(view=view), many=False)
    context.backup_store = shelf.store
    found = BackupListing((Backup("archive", bank.backups()[0]),))
    context.find_backups = lambda _, maker: found if maker else BackupListing()

    asyncio.run(require_tool_folders(context, shop()))
    with pytest.raises(HTTPException, match="has the class strict"):
        asyncio.run(require_tool_folders(context, shop(OTHER)))
    shelf.passwords("new", FIRST)
    shelf.store.repositories.named("archive").reload()
    with pytest.raises(HTTPException, match="is being changed"):
        asyncio.run(require_tool_folders(context, shop()))


def test_a_receipt_counts_with_the_size_of_its_data():
    instance = Instance()
    instance.noted = {"TOOL_BYTES": "5000000"}
    assert "5000000 bytes" in instance.do()
    instance.do(Mode.VERIFY)
    assert instance.tested == (5000000, True)

    instance.noted = {"TOOL_BYTES": "1000"}
    assert "much smaller" in instance.do(keep={"last": 1})
    instance.noted = {"TOOL_BYTES": "5 GB"}
    with pytest.raises(Failed, match="must be a number"):
        instance.do()


def test_prune_is_told_all_receipts_of_the_service_or_does_not_run():
    instance, removed = Instance(), "shop/db-7/renamed"
    instance.noted = {"TOOL_BYTES": "10"}
    instance.do(folder=removed)

    assert "`prune` did not run" in instance.do(prune="expire")
    assert "expire" not in dict(instance.asked)
    index.add(instance.repository("shop/index"), index.FOLDER, [removed])
    instance.do(prune="expire", keep={"last": 1})

    rows = json.loads(dict(instance.asked)["expire"]["BACKUPS_KEPT"])
    assert [(r["backup"], r["by_keep"]) for r in rows] == [("renamed", False), ("nightly", True)]


@needs_restic
@pytest.mark.slow
def test_only_the_download_of_a_test_restore_has_the_network(tmp_path):
    archive = Archive(tmp_path)
    command = 'echo TOOL_BYTES=9 >>"$BACKUP_NOTES"; echo receipt'
    assert archive.run(command, prune="touch pruned") == ""
    assert (tmp_path / "pruned").exists()
    with socket.create_server(("127.0.0.1", 0)) as server:
        connect = f'python3 -c "import socket; socket.create_connection({server.getsockname()})"'
        restore = f'{connect}; echo "$RESTORE_TOOL" >data/file'
        verify = f"grep -q archive/demo/tool data/file; ! {connect} 2>/dev/null"
        assert archive.verify(restore, verify=verify) == ""
    assert not (tmp_path / "data/file").exists()


@needs_restic
@pytest.mark.slow
@pytest.mark.parametrize("kept", ["", FIRST])
def test_the_password_changes_only_if_the_first_one_is_kept(tmp_path, kept):
    shelf = Shelf(tmp_path, TOOL_PASSWORD=kept)
    shelf.create(DB0)
    shelf.run(shop())

    result = change(shelf)

    assert result.state is (State.DONE if kept else State.FAILED)
    assert shelf.opens(DB0, NEW) == bool(kept) != ("Add TOOL_PASSWORD" in result.message)
