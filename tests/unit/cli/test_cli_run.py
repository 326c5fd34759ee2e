"""`holdfast run`, and ready-made services by name."""

from pathlib import Path

import pytest
from click.testing import CliRunner

from holdfast import ready_made
from holdfast.secrets.keyring import MIN_SECRET_BYTES
from holdfast.service.load import load
from holdfast_cli.client.connection import access_for
from holdfast_cli.earlier_releases.schedulers import AnyRelease
from holdfast_cli.main import main
from holdfast_cli.start.definition import in_path
from holdfast_cli.start.run import _make_secrets, _show_next_steps, _with_drills
from tests import collecting
from tests.unit.api.many import ManySource
from tests.unit.api.serving import multi_app, serving

ALL = ready_made.names()


def test_all_services_of_the_checkout_are_found() -> None:
    folders = collecting.files("services/*/svc.yml", Path(__file__).parents[3])
    assert sorted(file.parent.name for file in folders) == ALL
    assert "kafka" in ALL


@pytest.mark.parametrize("name", ALL)
def test_each_starts_without_any_setting(name: str) -> None:
    load(ready_made.SERVICES / name / "svc.yml", {"FRAMEWORK_ZOOKEEPER": "zk1:2181"})


def test_a_definition_is_a_file_a_folder_or_a_name(tmp_path: Path) -> None:
    text = (ready_made.SERVICES / "hello-world" / "svc.yml").read_text()
    (tmp_path / "svc.yml").write_text(text)
    for given in (tmp_path, tmp_path / "svc.yml", "hello-world"):
        done = CliRunner().invoke(main, ["validate", str(given)])
        assert done.exit_code == 0, done.output
    done = CliRunner().invoke(main, ["validate", "hello-wrold"])
    assert done.exit_code == 2
    assert "hello-world" in done.output


def test_a_scheduler_that_was_named_is_not_exchanged_for_a_playground(tmp_path: Path) -> None:
    """Also if its cluster is one of this machine."""
    file = tmp_path / "holdfast" / "clusters" / "127.7.7"
    file.parent.mkdir(parents=True)
    file.write_text("HOLDFAST_TOKEN=t\n")
    environment = {"XDG_STATE_HOME": str(tmp_path), "HOLDFAST_URL": "http://127.7.7.7:1"}
    done = CliRunner(env=environment).invoke(main, ["run", "hello-world"])
    assert done.exit_code == 3
    assert "No scheduler answers at http://127.7.7.7:1" in done.output


def test_an_unknown_setting_is_refused_before_anything_starts() -> None:
    done = CliRunner().invoke(main, ["run", "kafka", "--option", "BROKERS=5"])
    assert done.exit_code == 9
    assert "NODE_COUNT" in done.output


def test_without_a_name_the_services_are_listed(run):
    done = run("run")
    lines = done.stdout.splitlines()
    assert (done.exit_code, [line.split()[0] for line in lines[1:-2]]) == (0, ALL)
    assert max(map(len, lines)) <= 80
    assert run("run", "--option", "NODE_COUNT=5").exit_code == 2


def test_it_says_where_it_installs_before_it_does(monkeypatch):
    source = ManySource()
    with serving(multi_app(source)) as url:
        (option,) = (each for each in main.params if each.name == "url")
        monkeypatch.setattr(option, "default", url)
        done = CliRunner(env={"HOLDFAST_URL": None}).invoke(main, ["run", "hello-world"])
    assert done.stdout.startswith(
        f"Neither --url nor HOLDFAST_URL is set: trying {url}.\n"
        f"Installing hello-world on the scheduler at {url}.\nadded\n"
    )
    (added,) = source.given
    assert added.spec.drills is None, "only a playground gets drills unasked"


def test_a_setting_that_would_mean_the_opposite_is_warned_of():
    with serving(multi_app(ManySource())) as url:
        words = ["--url", url, "run", "cassandra", "-o", "INSECURE_CLIENTS=no"]
        assert "is 'no', which counts as ON" in CliRunner().invoke(main, words).stderr


def test_hints_name_exec_for_a_service_without_a_client(capsys):
    with serving(multi_app(ManySource())) as url:
        api = AnyRelease(url, access_for(url, None, None, None, {}))
        key = in_path(api.get("multi").data[0]["service"])
        _show_next_steps(api, key, None, "holdfast")
    assert "holdfast exec etcd-0 -it -- sh" in capsys.readouterr().out


def test_hints_for_an_existing_service_name_no_file():
    with serving(multi_app(ManySource())) as url:
        words = ["--url", url, "run", "etcd", "-o", "FRAMEWORK_NAME=/team/etcd.prod"]
        told = CliRunner().invoke(main, words).output
    assert f"--url {url} -s {in_path('/team/etcd.prod')} update start -o SETTING=VALUE`" in told


def test_drills_are_on_in_the_playground_unless_the_user_has_said_no(monkeypatch, tmp_path):
    monkeypatch.delenv("DRILLS", raising=False)
    postgres = ready_made.SERVICES / "postgres" / "svc.yml"
    (plain := tmp_path / "svc.yml").write_text("name: plain")
    assert [_with_drills(file, {}) for file in (postgres, plain)] == [{"DRILLS": "true"}, {}]
    assert _with_drills(postgres, {"DRILLS": "false"}) == {"DRILLS": "false"}
    monkeypatch.setenv("DRILLS", "false")
    assert _with_drills(postgres, {}) == {}


def test_the_playground_gets_the_secrets_that_keys_are_derived_from(tmp_path):
    volume = "{path: %s, type: ROOT, size: 16, encryption: %s}"
    (tmp_path / "svc.yml").write_text(f"""
name: db
pods:
  db:
    count: 1
    volumes: {{a: {volume % ("a", "{secret: disk}")}, b: {volume % ("b", "true")}}}
    tasks: {{server: {{goal: RUNNING, cmd: run, cpus: 0.1, memory: 32}}}}
""")
    _make_secrets(tmp_path / "secrets", load(tmp_path / "svc.yml", {}))
    (secret,) = (tmp_path / "secrets").iterdir()
    assert secret.name == "disk"
    assert len(secret.read_bytes()) >= MIN_SECRET_BYTES
