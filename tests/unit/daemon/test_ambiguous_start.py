"""The scheduler does not start with what may mean the opposite, or another folder.

No start here names a service, so none would connect to anything even if it were not refused.
"""

import pytest
from click.testing import CliRunner

from holdfast.daemon.command import _uninstalls
from holdfast.engine.exit import Fatal
from holdfast.inputs.arguments import given_twice
from holdfast_cli.main import main
from tests.unit.daemon.refused_start import started


@pytest.mark.parametrize("value", ["", " ", "false", "False\r", '"false"', "0", "no", "OFF"])
def test_a_value_that_says_no_does_not_uninstall(value):
    with pytest.raises(Fatal, match="Nothing was changed"):
        _uninstalls(value)


def test_any_other_value_does():
    """As in SchedulerConfigTest of dcos-commons."""
    assert list(map(_uninstalls, ("true", "1", "anything", None))) == [True, True, True, False]


def test_the_program_refuses_it(tmp_path):
    done = started(tmp_path, SDK_UNINSTALL="false")
    assert (done.exit_code, "SDK_UNINSTALL is 'false'" in done.stderr) == (1, True)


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
    assert done.output.count("NOT USED") == 4
    for words in ("is a folder", "is a link to gone", "it to notify", "it to zookeeper-auth"):
        assert words in done.output


def test_a_folder_without_a_definition_is_called_a_folder(tmp_path):
    assert "is a folder without a file svc.yml" in started(tmp_path, ".").stderr


@pytest.mark.parametrize(("value", "words"), [("false", "refuses its start"), ("true", "DESTROYS")])
def test_validate_warns_of_it(value, words):
    done = CliRunner().invoke(main, ["validate", "redis"], env={"SDK_UNINSTALL": value})
    assert words in done.output


def test_a_second_file_does_not_replace_the_first_without_a_word(tmp_path):
    (tmp_path / "a").touch()
    twice = ["--env-file", str(tmp_path / "a"), f"--env-file={tmp_path}/a"]
    assert "given twice" in started(tmp_path, *twice).output
    assert "given twice" in CliRunner().invoke(main, ["validate", "redis", *twice]).stderr
    assert not list(given_twice(main, ["run", "redis", "-o", "A=a", "-o", "B=b"]))
