"""Reasons name paths relative to the sandbox, so that cause and remedy survive a cut."""

import pytest

from holdfast_executor import safe_files, templates
from holdfast_executor.contract.launch import ConfigTemplate
from holdfast_executor.volumes.paths import Volumes


@pytest.fixture
def sandbox(tmp_path):
    (tmp_path / "volume").mkdir()
    (tmp_path / "sandbox").mkdir()
    (tmp_path / "sandbox/data").symlink_to(tmp_path / "volume")
    return tmp_path / "sandbox"


def reason(sandbox):
    config = ConfigTemplate(name="c", content="text", destination="data/conf/a")
    with pytest.raises(templates.ConfigError) as raised:
        templates.write(str(sandbox), [config], {}, Volumes(str(sandbox), ["data"]))
    return str(raised.value)


def test_a_link_and_the_remedy_come_first(sandbox, monkeypatch):
    (sandbox / "data/conf").symlink_to(sandbox.parent)
    monkeypatch.setattr(safe_files, "_target", lambda *_: "")  # as for a link of another user
    assert reason(sandbox) == (
        "config c: data/conf is a link that a task could have made, so it is not followed."
        " Replace it by a folder, or name its target instead"
    )


def test_a_file_that_cannot_be_written_is_named_once(sandbox):
    (sandbox / "data/conf/a").mkdir(parents=True)
    assert reason(sandbox) == "config c: cannot write data/conf/a: Is a directory"


def test_only_paths_in_the_sandbox_and_on_its_volumes_are_shortened(sandbox):
    others = f"{sandbox}2/c /mnt{sandbox}/d"
    text = f"'{sandbox}/a' {sandbox.parent}/volume/b {others}"
    assert Volumes(str(sandbox), ["data"]).shortened(text) == f"'a' data/b {others}"
