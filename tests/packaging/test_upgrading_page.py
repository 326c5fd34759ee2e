"""The upgrade guide as pasted: etcd from each release's package goes to this code, back, and on.

Mesos, ZooKeeper, etcd and the packages are real. Only addresses and paths are substituted. The
releases are those whose records are converted, and the last one that had a health check. They need
agents with Python and etcd.
"""

import json
import shutil
import subprocess
from contextlib import contextmanager
from functools import partial

import pytest
import requests

from holdfast import __version__
from holdfast_package import credentials
from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import wait_until
from tests.guides import script
from tests.packaging import builds
from tests.releases.install import PRESENT, installed
from tests.releases.table import BY_VERSION, RELEASES

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(1200),
    pytest.mark.skipif(shutil.which("etcd") is None, reason="etcd is not installed"),
]

INSTALL = script("dcos", "repo add")
UPDATE = script("upgrading", "update start etcd\n")
ON_DCOS = (
    script("upgrading", "repo remove"),
    script("upgrading", "app show"),
    script("upgrading", "app update"),
    script("upgrading", "app kill"),
    script("upgrading", "DCOS_URL"),
)
BACK_ON_DCOS = (
    script("downgrading", "<private/upgrade/roll-back"),
    script("downgrading", "<private/upgrade/former"),
)
BACK_UNDER_MARATHON = (
    script("downgrading", "@private/upgrade/roll-back"),
    script("downgrading", "@private/upgrade/former"),
)
WITH_CHECK = BY_VERSION["0.16.4"]
CONVERTED = [pytest.param(each, marks=pytest.mark.long) for each in RELEASES if each.is_converted]
LONG = [*CONVERTED, pytest.param(WITH_CHECK, marks=pytest.mark.long)]
SECONDS = 180
ZONES = '[["@zone", "UNIQUE"]]'
NODES = {"cpus": 0.2, "mem": 128, "disk": 512, "client_port": 12379, "peer_port": 12380}
SETTINGS = {"NODE_CPUS": "0.2", "NODE_MEM": "128", "NODE_DISK": "512"}
SETTINGS |= {"CLIENT_PORT": "12379", "PEER_PORT": "12380", "PLACEMENT_CONSTRAINT": ZONES}
"""None of them is a default of this release."""
WAITS = "`holdfast update start etcd`"


@pytest.fixture
def shell(shell, release, built):
    """A checkout of the release with its package, which is served."""
    shell.command_line = installed(release)
    shell.move_checkout_to_new_release = partial(shell.check_out, built[1])
    builds.copy(builds.of_release(release), shell.checkout, shell.addresses[builds.FILES])
    if (token := shell.checkout / "private" / "credentials" / "token").exists():
        shell.variables["HOLDFAST_TOKEN"] = token.read_text().strip()
    return shell


@pytest.fixture
def cluster(shell, cluster_factory):
    return cluster_factory(ClusterSpec(agents=3))


class Etcd:
    """The service as Mesos and its clients see it, and the page's checks of it."""

    def __init__(self, shell, cluster, name, url):
        """`url` returns the address of the scheduler's API, which can change."""
        self.shell, self._cluster, self._name, self._url = shell, cluster, name, url
        self._keys = {}
        self.wait_healthy()
        self._first = self.tasks()
        assert len(self._first) == 3
        self.write()

    def tasks(self):
        state = requests.get(f"{self._cluster.leader()}/state", timeout=10).json()
        (framework,) = (one for one in state["frameworks"] if one["name"] == self._name)
        return {t["name"]: t for t in framework["tasks"] if t["state"] == "TASK_RUNNING"}

    def _etcdctl(self, *words):
        members = ",".join(f"http://{agent.ip}:12379" for agent in self._cluster.agents)
        command = ["etcdctl", "--endpoints", members, "--command-timeout=30s", *words]
        return subprocess.check_output(command, text=True).split()

    def write(self):
        """Check that all keys are there, and add one."""
        found = self._etcdctl("get", "--prefix", "key-")
        assert dict(zip(found[::2], found[1::2], strict=True)) == self._keys
        key = f"key-{len(self._keys)}"
        self._etcdctl("put", key, key.upper())
        self._keys[key] = key.upper()

    def wait_healthy(self):
        def healthy():
            if (url := self._url()) is None:
                return False
            self.shell.variables["HOLDFAST_URL"] = url
            health = self.shell.attempt("holdfast health")
            if health.returncode:
                print(health.stdout, health.stderr)
                return False
            plan = self.shell.attempt("holdfast plan show deploy --json")
            return plan.returncode == 0 and json.loads(plan.stdout)["status"] == "COMPLETE"

        wait_until("`holdfast health` exits with 0", healthy, SECONDS, every=1)

    def assert_undisturbed(self):
        assert _ids(self.tasks()) == _ids(self._first)
        self.write()

    @contextmanager
    def upgrading(self):
        """The page's steps around those of the way of installing."""
        before, after = script("upgrading", "> before.txt"), script("upgrading", "diff -b")
        self.shell.run(f"holdfast health\n{before}")
        former = self.shell.command_line
        self.shell.move_checkout_to_new_release()
        yield
        self.shell.command_line = PRESENT
        self.wait_healthy()
        self.shell.run(after)
        assert json.loads(self.shell.run("holdfast version --json"))["scheduler"] == __version__
        self.assert_undisturbed()
        self._former = former

    def assert_gone_back(self):
        """The former scheduler would refuse converted records, so its health proves the way."""
        self.shell.command_line = PRESENT
        self.wait_healthy()
        assert json.loads(self.shell.run("holdfast version --json"))["scheduler"] != __version__
        self.shell.command_line = self._former
        self.assert_undisturbed()

    def update(self, commands):
        """Run the commands; the members restart one by one, with their keys and settings."""
        self.shell.run(commands)

        def restarted():
            tasks = self.tasks()
            assert len(tasks) >= 2, "two members are down"
            return len(tasks) == 3 and not _ids(tasks) & _ids(self._first)

        wait_until("all members have restarted", restarted, SECONDS)
        self.wait_healthy()
        for name, task in self.tasks().items():
            first = self._first[name]
            assert task["slave_id"] == first["slave_id"]
            assert task["resources"] | {"ports": ""} == first["resources"] | {"ports": ""}
            assert "12379-12380" in task["resources"]["ports"]  # old definitions lack WATCH_PORT
        described = self.shell.run("holdfast describe")
        assert ("@zone" in described, "SPREAD" in described) == (True, False)
        assert WAITS not in self.health()
        self._first = self.tasks()
        self.write()

    def health(self):
        return " ".join(self.shell.run("holdfast health").split())


def _ids(tasks):
    return {task["id"] for task in tasks.values()}


def url_of(marathon):
    """Return the address of the scheduler, unless its task is of a former version of the app."""
    task = marathon.task
    return marathon.url if task and task.app is marathon.app else None


def go_back(release, shell, marathon, roll_back, former):
    known = len(marathon.ended)

    def finished():
        states = [state for state, _ in marathon.ended[known:]]
        assert "TASK_FAILED" not in states
        return states.count("TASK_FINISHED") >= 2  # Marathon repeats it

    if release.is_converted:
        shell.run(roll_back)
        wait_until("--roll-back has ended", finished, SECONDS)
    shell.run(former)


@pytest.mark.parametrize("release", LONG, ids=str)
def test_marathon(release, shell, cluster, dcos):
    hosts = "zk1.example:2181,zk2.example:2181,zk3.example:2181"
    folder = "deploy" if release.format == 1 else "private"
    text = (shell.checkout / folder / "marathon.json").read_text()
    text = text.replace(f"zk://{hosts}/mesos", cluster.master_url)
    app = json.loads(text.replace(hosts, cluster.zookeeper_address))
    app["env"] |= SETTINGS
    requests.post(f"{dcos.backend}/v2/apps", json=app, timeout=30).raise_for_status()
    etcd = Etcd(shell, cluster, "etcd", partial(url_of, dcos.marathon))
    upgrade = script("upgrading", "-X PATCH") + script("upgrading", "-X DELETE")

    with etcd.upgrading():
        shell.run(upgrade)
    go_back(release, shell, dcos.marathon, *BACK_UNDER_MARATHON)
    etcd.assert_gone_back()

    with etcd.upgrading():
        shell.run(upgrade)
    assert WAITS in etcd.health()
    etcd.update(UPDATE)


def install_package(release, shell, cluster, dcos):
    """Install as installing.md of the release says."""
    service = {"mesos_master": cluster.master_url, "zookeeper": cluster.zookeeper_address}
    options = {"service": service, "nodes": NODES}
    if release.format > 1:
        private = shell.checkout / "private"
        credentials.make(private, builds.FILES, dcos.url)  # what `--dcos` adds to a build
        archive = shutil.copy(private / "credentials.tar.gz", shell.checkout)
        options["security"] = {"credentials_uri": f"file://{archive}"}
    (shell.checkout / "options.json").write_text(json.dumps(options))
    shell.run(f"{INSTALL.rstrip()} --app --options=options.json")
    # Former releases refuse the tokens of DC/OS, so the operator goes around Admin Router.
    return Etcd(shell, cluster, "holdfast", partial(url_of, dcos.marathon))


@pytest.mark.parametrize("release", [WITH_CHECK], ids=str)
def test_an_app_whose_deployment_never_ended(release, shell, cluster, dcos):
    """First by the steps for both editions, then by the package manager with its new defaults."""
    etcd = install_package(release, shell, cluster, dcos)
    repository, write, restart, kill, _variables = ON_DCOS
    first = dcos.marathon.task
    assert dcos.get("/service/holdfast/v1/pod").status_code == 401

    with etcd.upgrading():
        shell.run(repository + write)
        assert shell.attempt(restart.replace("--force", "")).returncode == 1
        shell.run(restart)
        assert (dcos.marathon.task, first.healthy, first.killed) == (first, False, False)
        shell.run(kill)
        dcos.wait_for_scheduler()
    go_back(release, shell, dcos.marathon, *BACK_ON_DCOS)
    etcd.assert_gone_back()

    dcos.cosmos.changes_versions = True
    with etcd.upgrading():
        shell.run(f"dcos holdfast update start --package-version={__version__}\n{kill}")
        dcos.wait_for_scheduler()
    shell.run("dcos holdfast status")
    assert dcos.marathon.app["env"]["PLACEMENT_CONSTRAINT"] == ""
    etcd.update(UPDATE)
    assert shell.run("holdfast exec etcd-0 -- etcd --version") == shell.run("etcd --version")


@pytest.mark.parametrize("release", CONVERTED, ids=str)
def test_dcos(release, shell, cluster, dcos):
    etcd = install_package(release, shell, cluster, dcos)
    repository, write, restart, kill, variables = ON_DCOS
    # These agents do not know master.mesos.
    keys = {"security": {"keys_uri": f"{dcos.url}/acs/api/v1/auth/jwks"}}
    (shell.checkout / "options.json").write_text(json.dumps(keys))

    def upgrade():
        shell.run(repository)
        refused = shell.attempt(f"dcos holdfast update start --package-version={__version__}")
        assert (refused.returncode, "./package upgrade" in refused.stderr) == (5, True)
        shell.run(f"{write.rstrip()} --options options.json\n{restart}{kill}")
        dcos.wait_for_scheduler()
        shell.profile = variables

    with etcd.upgrading():
        upgrade()
    go_back(release, shell, dcos.marathon, *BACK_ON_DCOS)
    shell.profile = ""
    etcd.assert_gone_back()

    with etcd.upgrading():
        upgrade()
    assert WAITS in etcd.health()
    etcd.update(UPDATE)

    # The package manager goes on with the new package and the stored options.
    shell.run("""echo '{"service": {"mem": 600}}' | dcos holdfast update start --options -""")
    etcd.wait_healthy()
    app = dcos.marathon.app
    assert (app["mem"], app["env"]["PACKAGE_VERSION"]) == (600, __version__)
    assert "differs" not in etcd.health()
    etcd.assert_undisturbed()


@pytest.fixture
def unit(release, shell, cluster, tmp_path):
    """The release's unit, installed as its installing.md says; returns the API's address."""
    etc, programs, systemd = (tmp_path / name for name in ("etc", "programs", "systemd"))
    for folder in (etc, programs, systemd):
        folder.mkdir()
    shell.addresses |= {
        "/etc/holdfast": etc,
        "/usr/local/bin": programs,
        "/usr/local/lib": tmp_path,
    }
    text = (shell.checkout / "deploy" / "holdfast@.service").read_text()
    (systemd / "holdfast@.service").write_text(shell.substituted(text))
    shell.add_program("systemctl", "systemctl_command.py", systemd / "holdfast@.service")
    shell.run("install -m 755 dist/holdfast-scheduler-*.pex /usr/local/bin/holdfast-scheduler")
    shell.run("cp -r services/* /etc/holdfast/")
    if release.format > 1:
        shell.run("cp -r private/credentials /etc/holdfast/etcd/")
    zookeeper = cluster.zookeeper_address
    host = zookeeper.split(":")[0]
    for name, variables in {
        "service.env": SETTINGS | {"FRAMEWORK_ZOOKEEPER": zookeeper},
        "scheduler.env": {"MASTER": cluster.master_url, "ZOOKEEPER": zookeeper}
        | {"HOST": host, "PORT_API": "8080"},
    }.items():
        (etc / "etcd" / name).write_text("".join(f"{k}={v}\n" for k, v in variables.items()))
    shell.run("systemctl start holdfast@etcd")
    yield f"http://{host}:8080"
    shell.run("systemctl stop holdfast@etcd")


@pytest.mark.parametrize("release", CONVERTED, ids=str)
def test_systemd(shell, cluster, unit):
    etcd = Etcd(shell, cluster, "etcd", lambda: unit)
    upgrade, back = script("upgrading", "systemctl"), script("downgrading", "systemctl")

    with etcd.upgrading():
        shell.run(upgrade)
    shell.run(back)
    etcd.assert_gone_back()

    with etcd.upgrading():
        shell.run(upgrade)
    assert WAITS not in etcd.health()
    etcd.update(script("upgrading", "--env-file"))

    # After the update --roll-back refuses, and the same commands start this release again.
    assert "the service has changed since the upgrade" in shell.attempt(back).stderr
    etcd.wait_healthy()
    assert json.loads(shell.run("holdfast version --json"))["scheduler"] == __version__
    etcd.assert_undisturbed()
