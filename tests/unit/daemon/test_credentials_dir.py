"""The folder of the scheduler's own credentials."""

from pathlib import Path
from typing import Any

import click
import pytest
from click.testing import CliRunner, Result

from holdfast.api.auth.credentials import Role, digest_of
from holdfast.api.auth.credentials_file import read
from holdfast.daemon.main import main
from holdfast.zookeeper.settings import ZkSettings


@pytest.fixture
def given(monkeypatch: pytest.MonkeyPatch) -> dict[str, Any]:
    """What the scheduler would run with."""
    seen: dict[str, Any] = {}
    monkeypatch.setattr(main, "callback", lambda **options: seen.update(options))
    return seen


def start(folder: Path, *arguments: str, **environment: str) -> Result:
    command = ["--multi", "many", "--credentials-dir", str(folder), *arguments]
    return CliRunner().invoke(main, command, env=environment)


def test_the_first_start_makes_it(tmp_path: Path, given: dict[str, Any]) -> None:
    folder = tmp_path / "new" / "credentials"
    first = start(folder)
    assert first.exit_code == 0, first.output
    assert "Keep a copy" in first.output
    files = {file.name: file for file in folder.iterdir()}
    assert set(files) == {"zookeeper-auth", "api-credentials", "token"}
    assert {file.stat().st_mode & 0o777 for file in files.values()} == {0o600}
    assert folder.stat().st_mode & 0o777 == 0o700
    assert given["zookeeper_auth_file"] == files["zookeeper-auth"]
    login = ZkSettings(given["zookeeper_auth_file"], None, None, None).auth()
    assert login is not None
    known = read(given["api_credentials"])
    assert known.tokens[digest_of(files["token"].read_text().strip())].role is Role.OPERATOR
    assert start(folder).output == "", "the next start uses the same"
    assert files["zookeeper-auth"].read_text().strip() == login


def test_files_are_options_unless_these_are_given(tmp_path: Path, given: dict[str, Any]) -> None:
    for name in (
        "api-tls-cert",
        "api-tls-key",
        "state-key",
        "principal-secret",
        "storage",
        "other",
    ):
        (tmp_path / name).touch()
    (tmp_path / "mine").touch()
    (tmp_path / "secrets").mkdir()
    result = start(tmp_path, "--api-tls-key", str(tmp_path / "mine"))
    assert result.exit_code == 0, result.output
    assert given["api_tls_cert"] == tmp_path / "api-tls-cert"
    assert given["api_tls_key"] == tmp_path / "mine"
    assert given["state_key_file"] == tmp_path / "state-key"
    assert given["secrets_dir"] == tmp_path / "secrets"
    assert given["storage"] == tmp_path / "storage"
    assert given["principal_secret_file"] == tmp_path / "principal-secret"
    assert given["api_credentials"] is None


def test_files_override_variables_such_as_those_of_a_playground(
    tmp_path: Path, given: dict[str, Any]
) -> None:
    (tmp_path / "of-playground").touch()
    file = str(tmp_path / "of-playground")
    folder = tmp_path / "credentials"
    others = {
        "HOLDFAST_API_CREDENTIALS": file,
        "HOLDFAST_ZOOKEEPER_AUTH_FILE": file,
        "HOLDFAST_PRINCIPAL_SECRET_FILE": file,
    }
    assert start(folder, **others).exit_code == 0
    assert given["api_credentials"] == folder / "api-credentials"
    assert given["zookeeper_auth_file"] == folder / "zookeeper-auth"
    assert given["principal_secret_file"] == Path(file), "the folder has none"


def test_systemd_hands_the_folder_over(tmp_path: Path, given: dict[str, Any]) -> None:
    """With a name before each file's; and its place may be in a variable."""
    (tmp_path / "holdfast_state-key").touch()
    result = CliRunner().invoke(
        main, ["--multi", "many"], env={"HOLDFAST_CREDENTIALS_DIR": str(tmp_path)}
    )
    assert result.exit_code == 0, result.output
    assert given["state_key_file"] == tmp_path / "holdfast_state-key"


def test_none_is_made_where_it_would_be_gone_at_the_next_start(tmp_path: Path) -> None:
    result = start(tmp_path / "credentials", MESOS_SANDBOX=str(tmp_path))
    assert result.exit_code == click.UsageError.exit_code
    assert "were not fetched" in result.output
    assert not any(tmp_path.iterdir())
