"""A database gets its files on an agent where its user has another number."""

import os
import pwd

import pytest

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="only root can change owners")

FORMER, USER = 54321, pwd.struct_passwd(("db", "x", 54322, 54323, "", "/", "/bin/sh"))


def test_only_the_files_of_the_former_user_change_their_owner(program, tmp_path):
    database, outside = tmp_path / "data/db", tmp_path / "outside"
    (database / "base").mkdir(parents=True)
    table, mark, of_root = database / "base/table", tmp_path / "data/mark", tmp_path / "data/root"
    for file in (table, mark, of_root, outside):
        file.touch()
    (database / "link").symlink_to(outside)
    own = (database, database / "base", database / "link", table, mark)
    for path in (*own, outside):
        os.lchown(path, FORMER, FORMER)
    program("shared", "owner").adopt(database, USER)
    assert {(path.lstat().st_uid, path.lstat().st_gid) for path in own} == {USER[2:4]}
    assert (of_root.stat().st_uid, outside.stat().st_uid) == (0, FORMER)
