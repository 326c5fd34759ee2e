"""The server of an image gets the files that a restore has written as root."""

import os

import pytest

from holdfast.agent.backup.container import CONTAINER
from holdfast.agent.backup.owner import give_to_server
from holdfast.agent.backup.rules.failure_codes import Failed
from holdfast_executor.contract.entry import ENV_OWNER

INSIDE = {CONTAINER: "self 0"}


@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_only_the_files_of_root_on_the_volume_are_given(tmp_path):
    (tmp_path / "data/log").mkdir(parents=True)
    (tmp_path / "data/link").symlink_to(tmp_path)
    for name in ("data/log/1", "data/other", "outside"):
        (tmp_path / name).touch()
    os.chown(tmp_path / "data/other", 7, 7)
    give_to_server([str(tmp_path / "data")], INSIDE | {ENV_OWNER: "nobody"})
    owners = {"data/log": 65534, "data/log/1": 65534, "data/other": 7, "outside": 0, ".": 0}
    assert {name: (tmp_path / name).stat().st_uid for name in owners} == owners


def test_an_unknown_user_fails_the_restore():
    with pytest.raises(Failed, match="has no 'no-such-user'"):
        give_to_server([], INSIDE | {ENV_OWNER: "no-such-user"})
