"""In a repository that is a folder, a scheduler as root locks no service of another user out."""

import os
import pwd
import shutil
import stat
import subprocess
import tempfile
from pathlib import Path

import pytest

from holdfast.agent.backup.permissions import denial
from holdfast.agent.backup.restic import Restic
from holdfast.agent.backup.restic_call import Owner
from holdfast.agent.backup.restic_runner import Options
from holdfast.agent.backup.rules.failure_codes import Failed, FailureCode
from holdfast.backup.password import Change, State
from holdfast.backup.restic import open_folder
from tests.unit.backup.archive import needs_restic, needs_root
from tests.unit.backup.shelf import FIRST, Shelf, service

pytestmark = [needs_restic, needs_root]
NOBODY = pwd.getpwnam("nobody")
FOLDER = "shop/db-0/nightly"


@pytest.fixture
def shelf():
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        yield Shelf(Path(folder))


def give_away(folder):
    subprocess.run(["chown", "-R", f"{NOBODY.pw_uid}:{NOBODY.pw_gid}", folder], check=True)


def owners(folder):
    return {each.owner() for each in (folder, *folder.rglob("*"))}


@pytest.mark.slow
def test_the_index_and_the_folder_of_the_service_belong_to_the_owner_of_the_repository(shelf):
    give_away(shelf.root)
    shelf.run(service())
    assert not shelf.look()
    assert (shelf.root / "shop/index/config").exists()
    assert owners(shelf.root) == {"nobody"}


@pytest.mark.parametrize("mode", [0o1777, 0o2770])
def test_the_folder_of_a_service_is_as_open_as_the_repository(shelf, mode):
    os.chown(shelf.root, 0, NOBODY.pw_gid)
    shelf.root.chmod(mode)
    open_folder(shelf.store.repositories, "archive", "shop/records", writes=True)
    made = (shelf.root / "shop").stat()
    assert (stat.S_IMODE(made.st_mode), made.st_gid) == (mode, NOBODY.pw_gid)


@pytest.mark.slow
def test_a_deletion_and_a_new_password_leave_all_files_to_the_service(shelf):
    going, _ = shelf.back_up(FOLDER), shelf.back_up(FOLDER)
    give_away(shelf.root / "shop")
    shelf.run(service())
    before = set((shelf.root / FOLDER).glob("index/*"))
    assert shelf.store.remove(shelf.find().find_by_id(going)) == ""
    assert set((shelf.root / FOLDER).glob("index/*")) != before
    shelf.passwords("second-password", FIRST)
    assert shelf.store.passwords.refusal("archive") == ""
    change = Change(shelf.store.lister, "archive", "shop", lambda: shelf.views, str)
    assert change.run().state is State.DONE
    assert owners(shelf.root / "shop") == {"nobody"}


def test_a_folder_of_another_user_is_named_with_its_owner_and_the_way_out(shelf):
    shelf.create(FOLDER)
    environment = shelf.store.repositories.named("archive").environment
    options = Options(stall=3, owner=Owner(NOBODY.pw_uid, NOBODY.pw_gid, ()))
    (shelf.root / FOLDER).chmod(0o700)
    with pytest.raises(Failed) as failed:
        Restic(shutil.which("restic"), environment, FOLDER, options).snapshots()
    assert failed.value.trouble is FailureCode.DENIED
    assert str(failed.value) == (
        "permission denied in the repository: the owner is root, the user nobody."
        f" Type `chown -R nobody {shelf.root}/shop`"
    )


def test_nobody_is_told_to_take_what_others_need(shelf):
    root, user = str(shelf.root), NOBODY.pw_uid
    assert str(denial(root, f"{root}/shop/db-0", user, True)).endswith(f"nobody write in {root}")
    (shelf.root / "shop").mkdir()
    assert "Run the scheduler as root" in str(denial(root, f"{root}/shop/db-0", user, False))
