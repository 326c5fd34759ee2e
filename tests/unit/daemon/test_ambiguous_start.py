"""The scheduler does not start with what may mean the opposite, or another folder."""

import os
import subprocess
import sys

import pytest
from click.testing import CliRunner

from holdfast.daemon.command import _uninstalls
from holdfast.engine.exit import Fatal
from holdfast.inputs.arguments import given_twice
from holdfast_cli.main import main


def started(folder, *words, **variables):
    """Without a service, so that it connects to nothing even if it is not refused."""
    command = [sys.executable, "-m", "holdfast.daemon.main", *words]
    return subprocess.run(
        command, cwd=folder, env=os.environ | variables, capture_output=True, text=True, check=False
    )


@pytest.mark.parametrize("value", ["", " ", "false", "False\r", '"false"', "0", "no", "OFF"])
def test_a_value_that_says_no_does_not_uninstall(value):
    with pytest.raises(Fatal, match="Nothing was changed"):
        _uninstalls(value)


def test_any_other_value_does():
    """As in SchedulerConfigTest of dcos-commons."""
    assert list(map(_uninstalls, ("true", "1", "anything", None))) == [True, True, True, False]


def test_the_program_refuses_it(tmp_path):
    done = started(tmp_path, SDK_UNINSTALL="false")
    assert (done.returncode, "SDK_UNINSTALL is 'false'" in done.stderr) == (1, True)


def test_no_folder_is_named_after_what_a_shell_should_have_expanded(tmp_path):
    done = started(tmp_path, "--credentials-dir=~/a")
    assert ("Write the full path" in done.stderr, list(tmp_path.iterdir())) == (True, [])


def test_without_arguments_it_says_what_it_needs(tmp_path):
    assert started(tmp_path).stderr.endswith("SVC_YML or --multi NAME, found neither\n")


def test_what_the_folder_of_credentials_has_in_vain_is_named(tmp_path):
    (tmp_path / "api-credentials").mkdir()
    (tmp_path / "state-key").symlink_to("gone")
    for name in ("notify.yml", "zookeeper_auth", "token", "principal-secret.txt"):
        (tmp_path / name).touch(0o600)
    done = started(tmp_path, "--credentials-dir=.", "--principal-secret-file=principal-secret.txt")
    assert done.stderr.count("NOT USED") == 4
    for words in ("is a folder", "is a link to gone", "it to notify", "it to zookeeper-auth"):
        assert words in done.stderr


def test_a_folder_without_a_definition_is_called_a_folder(tmp_path):
    assert "is a folder without a file svc.yml" in started(tmp_path, ".").stderr


@pytest.mark.parametrize(("value", "words"), [("false", "does not start"), ("true", "DESTROYS")])
def test_validate_warns_of_it(value, words):
    done = CliRunner().invoke(main, ["validate", "redis"], env={"SDK_UNINSTALL": value})
    assert words in done.output


def test_a_second_file_does_not_replace_the_first_without_a_word(tmp_path):
    (tmp_path / "a").touch()
    twice = ["--env-file", str(tmp_path / "a"), f"--env-file={tmp_path}/a"]
    assert "given twice" in started(tmp_path, *twice).stderr
    assert "given twice" in CliRunner().invoke(main, ["validate", "redis", *twice]).stderr
    assert not list(given_twice(main, ["run", "redis", "-o", "A=a", "-o", "B=b"]))
