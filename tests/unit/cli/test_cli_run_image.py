"""`holdfast run --image`."""

import shlex
import socket
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from holdfast.service.image_pins import CheckedImages
from holdfast.service.model import ImageConfig, ImagePin
from holdfast_cli.display import watched
from holdfast_cli.main import main
from holdfast_cli.start.run_image import used_ports
from tests.unit.api.many import ManySource
from tests.unit.api.serving import multi_app, serving


def check(spec, *_arguments, **_keys):
    (pod,) = spec.pods
    if pod.image == "missing":
        return CheckedImages(refused={pod.type: "is not in the registry"})
    return CheckedImages({pod.type: ImagePin("sha256:4f", config=ImageConfig(volumes=("/db",)))})


@pytest.fixture(scope="module")
def scheduler():
    source = ManySource()
    with serving(multi_app(source, images=SimpleNamespace(check=check))) as url:
        yield url, source.given


@pytest.fixture
def holdfast(scheduler, tmp_path, monkeypatch):
    """Return a function that types a command, and returns its output and what it installed."""
    url, given = scheduler
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(watched, "follow", lambda *_, **__: None)
    for name in ("_show_connection", "_show_next_steps"):
        monkeypatch.setattr(f"holdfast_cli.start.run.{name}", lambda *_, **__: None)

    def type_(words, code=0, **variables):
        given.clear()
        runner = CliRunner(env={"XDG_STATE_HOME": str(tmp_path), **variables})
        done = runner.invoke(main, ["--url", url, *shlex.split(words)], catch_exceptions=False)
        assert done.exit_code == code, done.output
        return done.output, given[0] if given else None

    return type_


def test_the_options_become_the_definition(holdfast, tmp_path):
    output, added = holdfast(
        "run --image team/db:1 -v /db:10GB -v /log:5 -p 53/udp -p 80:80 -p 31000:90 --cpus 2 -m 1g"
        " -e A={{x}} -e B -e C= -u app --entrypoint /start -- --name '{{y}} z' ''",
        B="no",
        NODE_IMAGE="other",
    )
    (pod,) = added.spec.pods
    (task,) = pod.tasks
    assert (added.spec.name, pod.type, pod.image) == ("db", "db", "team/db:1")
    assert [(v.path, v.size_mb) for v in pod.volumes] == [("db", 10240), ("log", 5)]
    assert (task.cpus, task.memory_mb, task.user) == (2, 1024, "app")
    assert task.env == {"A": "{{x}}", "B": "no", "C": ""}
    assert (task.entrypoint, task.args) == (("/start",), ("--name", "{{y}} z", ""))
    assert [port.port for port in task.ports] == [53, 80, 31000]
    assert (task.ports[2].container_port, pod.networks[0].name) == (90, "mesos-bridge")
    (file,) = tmp_path.rglob("db.yml")
    assert "readiness-check: {tcp: port1}" in file.read_text()
    assert " -s db update start -o NODE_MEM=" in output
    assert "Warning" not in output


@pytest.mark.parametrize(
    ("options", "hostname"), [("", "my-db-0"), ("--hostname a.b", "a.b"), ("--hostname ''", "")]
)
def test_the_instance_keeps_its_host_name(holdfast, options, hostname):
    output, added = holdfast(f"run --image team/my_db:1 -v /db:1GB {options}")
    assert added.spec.pods[0].hostname(0) == hostname
    assert ("pod my-db has no `hostname`" in output) == (not hostname)


@pytest.mark.parametrize("value", ["hunter2", " hunter2 '\"\\{{x}}#\nü ", "false"])
def test_a_password_reaches_the_task_but_neither_file_nor_output(holdfast, tmp_path, value):
    env = {"PASSWORD": value, "db.password": value, "URL": "db://me:hunter2@host"}
    options = shlex.join(f"--env={key}={each}" for key, each in env.items())
    output, added = holdfast(f"run --image db {options} --write svc.yml")
    assert added.spec.pods[0].tasks[0].env == env
    assert "hunter2" not in output + (tmp_path / "svc.yml").read_text()


def test_an_uncovered_volume_is_named_before_the_start(holdfast):
    warning = "db keeps data in /db (VOLUME)"
    output, _ = holdfast("run --image db -v /db/data:1GB --write svc.yml")
    assert output.index(warning) < output.index("Installing")
    for command in ("service add", "plan preview"):
        assert holdfast(f"{command} svc.yml")[0].count(warning) == 1
    assert "Warning" not in holdfast("run --image db --scratch /db")[0]


def test_a_dry_run_prints_the_file_and_no_file_is_overwritten(holdfast, tmp_path):
    holdfast("run --image db --write svc.yml")
    output, added = holdfast("run --image other --write svc.yml", 1)
    assert ("File exists" in output, added) == (True, None)
    assert holdfast("run --image db --dry-run") == ((tmp_path / "svc.yml").read_text(), None)


@pytest.mark.parametrize(
    ("words", "code", "message"),
    [
        ("--image db -v data:/db:ro", 2, "such as /db:10GB"),
        ("--image db -v /db", 2, "expected PATH:SIZE"),
        ("--image db -v /db:1 -v /db:2", 9, "already the path"),
        ("--image db -p 127.0.0.1:80:80", 2, "expected [HOST_PORT:]PORT"),
        ("--image db -p 70000", 9, "65535"),
        ("--image db -e hunter2", 2, "expected KEY=VALUE"),
        ("--image db --name ''", 9, "name: must not be blank"),
        ("--image db --name team/etcd.prod", 5, "update start -o SETTING=VALUE`"),
        ("--image db -o NODE_IMAG=x", 9, "NODE_IMAGE"),
        ("--image me:hunter2@host/db", 2, "--image: expected"),
        ("--image missing", 9, "is not in the registry"),
        ("redis --image db", 2, "not both"),
        ("redis -p 80", 2, "--port needs --image"),
    ],
)
def test_a_mistake_installs_and_writes_nothing(holdfast, tmp_path, words, code, message):
    output, added = holdfast(f"run {words}", code)
    assert message in output
    assert "hunter2" not in output
    assert (added, list(tmp_path.iterdir())) == (None, [])


def test_an_image_in_place_of_a_name_is_told_the_option(holdfast):
    assert "`holdfast run --image redis:8`" in holdfast("run redis:8", 2)[0]


def test_a_port_at_which_another_program_listens_is_found(holdfast):
    with socket.create_server(("127.0.0.1", 0)) as other:
        spec = holdfast(f"run --image db -p {other.getsockname()[1]}")[1].spec
        assert "is in use" in used_ports(spec, ["127.0.0.1"])[0]
        assert used_ports(spec, ["127.0.0.2"]) == []
