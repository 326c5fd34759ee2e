"""The attached cluster, where `dcos` is so old that it leaves it to plugins to find it."""

from pathlib import Path

import pytest

from holdfast.ready_made import names
from holdfast_cli import dcos
from holdfast_cli.dcos_plugin.dcos_cluster import settings
from holdfast_cli.errors import Failure
from tests.unit.cli.dcos_plugin import plugin
from tests.web_server import answering

SERVICE = "DCOS_HOLDFAST_SERVICE_NAME"


def set_up(folder: Path, *names: str, attached: str = "", url: str = "https://{}.example") -> None:
    """Write what `dcos cluster setup` does for clusters of these names."""
    for name in names:
        cluster = folder / "clusters" / f"id-of-{name}"
        cluster.mkdir(parents=True)
        (cluster / "dcos.toml").write_text(
            f'[core]\ndcos_url = "{url.format(name)}"\ndcos_acs_token = "t-{name}"\n'
            f'ssl_verify = "false"\n[cluster]\nname = "{name}"\n'
            f'[holdfast]\nservice_name = "db-of-{name}"\n'
        )
        if name == attached:
            (cluster / "attached").touch()


def found(folder: Path, **variables: str) -> tuple[str | None, str | None, str | None]:
    known = settings({"DCOS_DIR": str(folder), **variables}, "holdfast", SERVICE)
    return known.get("DCOS_URL"), known.get("DCOS_ACS_TOKEN"), known.get(SERVICE)


TWO = ("https://two.example", "t-two", "db-of-two")


def test_the_attached_cluster(tmp_path: Path) -> None:
    set_up(tmp_path, "one", "two", attached="two")
    assert found(tmp_path) == TWO


def test_the_only_cluster(tmp_path: Path) -> None:
    set_up(tmp_path, "two")
    assert found(tmp_path) == TWO


@pytest.mark.parametrize("named", ["two", "id-of-two"])
def test_the_cluster_that_is_named(tmp_path: Path, named: str) -> None:
    set_up(tmp_path, "one", "two", attached="one")
    assert found(tmp_path, DCOS_CLUSTER=named) == TWO


def test_variables_come_before_files(tmp_path: Path) -> None:
    set_up(tmp_path, "two")
    assert found(tmp_path, DCOS_ACS_TOKEN="mine") == ("https://two.example", "mine", "db-of-two")
    assert found(tmp_path, DCOS_URL="https://c") == ("https://c", None, "db-of-two")
    assert found(tmp_path, DCOS_CLI_VERSION="1.2.0") == (None, None, None)


def test_one_file_for_all_as_it_was_once(tmp_path: Path) -> None:
    file = tmp_path / "staging.toml"
    file.write_text('[core]\ndcos_url = "https://old"\n')
    assert found(tmp_path, DCOS_CONFIG=str(file)) == ("https://old", None, None)
    file.rename(tmp_path / "dcos.toml")
    assert found(tmp_path) == ("https://old", None, None)


def test_none_is_attached(tmp_path: Path) -> None:
    assert found(tmp_path) == (None, None, None)
    set_up(tmp_path, "one", "two")
    assert found(tmp_path) == (None, None, None)


def test_what_is_wrong_with_the_files_is_told(tmp_path: Path) -> None:
    set_up(tmp_path, "one")
    with pytest.raises(Failure, match=r"no cluster 'tow'.*dcos cluster list"):
        found(tmp_path, DCOS_CLUSTER="tow")
    file = tmp_path / "clusters" / "id-of-one" / "dcos.toml"
    file.write_text("[core\n")
    with pytest.raises(Failure, match=r"Cannot read .*id-of-one/dcos\.toml"):
        found(tmp_path)


def test_the_plugin_finds_its_way_by_them(tmp_path: Path) -> None:
    with answering() as router:
        router.body = b'["db-0"]'
        set_up(tmp_path, "one", "two", attached="one", url=f"{router.url}/{{}}")
        variables = {"DCOS_CLI_VERSION": "", "DCOS_DIR": str(tmp_path)}
        assert plugin("holdfast", "pod", "list", **variables).returncode == 0
        option = "--custom-cluster-name=two"
        newer = {**variables, "DCOS_CLI_VERSION": "1.2.0", "DCOS_URL": f"{router.url}/one"}
        newer[SERVICE] = "db-of-one"
        assert plugin("holdfast", "pod", "list", option, **newer).returncode == 0
    assert [(one.path, one.headers["Authorization"]) for one in router.asked] == [
        ("/one/service/db-of-one/v1/pod", "token=t-one"),
        ("/two/service/db-of-two/v1/pod", "token=t-two"),
    ]


def test_completion_does_too(tmp_path: Path) -> None:
    with answering() as router:
        router.body = b'["db-0", "db-1", "web-0"]'
        set_up(tmp_path, "one", url=router.url)
        environment = {"DCOS_DIR": str(tmp_path)}
        for words in (
            ["--name=x", "pod", "restart", "db"],
            ["pod", "restart", "--name", "x", "db"],
        ):
            assert dcos.completions("holdfast", words, environment) == ["db-0", "db-1"]
        assert dcos.completions("holdfast", ["validate", ""], environment) == names()
        assert "plan" in dcos.completions("holdfast", [""], environment)
    assert {one.path for one in router.asked} == {"/service/x/v1/pod?all=true"}
