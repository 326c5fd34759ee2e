"""The installation guides as pasted, on agents that have only what a stock DC/OS has."""

import contextlib
import json
import os
import re
import shutil
from functools import partial

import psutil
import pytest
import requests
from kazoo.client import KazooClient
from kazoo.exceptions import NoAuthError

from holdfast import __version__
from holdfast.state.zookeeper import service_root
from holdfast_playground import libcurl
from holdfast_playground.builds import PROGRAMS_VARIABLE
from holdfast_playground.checker.etcd import EtcdStore
from holdfast_playground.checker.load import PREFIX, Load
from holdfast_playground.cluster import Cluster, ClusterSpec
from holdfast_playground.dcos.paths import AUTHORITIES
from tests import collecting
from tests.cluster.running_service import wait_until
from tests.cluster.test_api_access import certify
from tests.guides import block, commands, script
from tests.packaging import builds
from tests.packaging.marathon import SECONDS

pytestmark = [
    pytest.mark.slow,
    pytest.mark.timeout(1500),  # the first one also builds the package
    pytest.mark.skipif(os.geteuid() != 0, reason="a playground like DC/OS needs root"),
]

INSTALL = script("dcos", "repo add")
FOLLOW = script("dcos", "plan list")
BUILD = script("installing", "package serve").splitlines()[0]
ARCHIVE = "/etc/holdfast/credentials.tar.gz"
PLAIN_IF_INSTALLED = {"like": None} if os.environ.get(PROGRAMS_VARIABLE) else {}
"""Installed programs cannot run like DC/OS, but they have the real fetcher and command executor."""
HELLO = """
name: {{FRAMEWORK_NAME}}
scheduler:
  user: {{FRAMEWORK_USER}}
  zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}
pods:
  hello:
    count: 1
    tasks:
      server:
        goal: RUNNING
        cmd: echo "$GREETING" > data/greeting && exec sleep 100000
        cpus: 0.1
        memory: 32
        env: {GREETING: "{{{GREETING}}}"}
        volume: {path: data, type: ROOT, size: 16}
"""


def on(**spec):
    return pytest.mark.parametrize("cluster", [spec], indirect=True, ids=["dcos"])


@pytest.fixture
def shell(shell, built):
    shell.check_out(built[1])
    return shell


@pytest.fixture
def cluster(request, cluster_factory, shell):
    if request.param.get("like", "dcos") is None:
        return cluster_factory(ClusterSpec(**request.param))
    # As on DC/OS, the fetcher has another list of authorities than the agent's machine.
    fetcher = {libcurl.AUTHORITIES: str(shell.checkout / "private" / "authority.pem")}
    cluster = cluster_factory(ClusterSpec(like="dcos", agent_settings=(fetcher,), **request.param))
    hosts = (cluster.layout.agent_root(1) / "etc" / "hosts").read_text()
    address = cluster.zookeeper_address.split(":")[0]
    assert re.search(rf"(?m)^{address} .*master\.mesos", hosts), "the defaults must lead here"
    return cluster


def install(shell, dcos, options):
    (shell.checkout / "options.json").write_text(json.dumps(options))
    add_repository = commands("dcos", "repo add")[0]
    shell.run(add_repository.text)
    shell.run(script("dcos", "--options=options.json"))
    dcos.wait_for_scheduler()


def copy_credentials(shell, cluster):
    for agent in cluster.agents:
        file = cluster.layout.agent_root(agent.number) / ARCHIVE[1:]
        file.parent.mkdir(exist_ok=True)
        shutil.copy(shell.checkout / "private" / "credentials.tar.gz", file)
        shutil.chown(file, "nobody")


def add_certificate(shell, cluster, host):
    """Put a certificate among the credentials, let the agents trust it; return its authority."""
    private = shell.checkout / "private"
    authority = private / "authority.pem"
    for file, name in zip(certify(host, authority, private), ("cert", "key"), strict=True):
        file.rename(private / "credentials" / f"api-tls-{name}").chmod(0o600)
    for agent in cluster.agents:
        (cluster.layout.agent_root(agent.number) / AUTHORITIES).write_text(authority.read_text())
    return str(authority)


def tasks(cluster, service="holdfast"):
    """Return the id and the agent's id of each running task, by its name."""
    state = requests.get(f"{cluster.leader()}/state", timeout=10).json()
    found = (task for one in state["frameworks"] if one["name"] == service for task in one["tasks"])
    return {t["name"]: (t["id"], t["slave_id"]) for t in found if t["state"] == "TASK_RUNNING"}


def etcd(cluster):
    """Return a client of the running members."""
    used, ids = {agent for _, agent in tasks(cluster).values()}, cluster.agent_ids()
    return EtcdStore([agent.ip for agent in cluster.agents if ids.get(agent.number) in used])


def wait_for(shell, command):
    wait_until(command, lambda: shell.attempt(command).returncode == 0, SECONDS, every=1)


def left_over(cluster: Cluster, role: str) -> list[object]:
    """What the master still has of a role: reservations, volumes among them, and frameworks."""
    agents = requests.get(f"{cluster.leader()}/slaves", timeout=10).json()["slaves"]
    state = requests.get(f"{cluster.leader()}/state", timeout=10).json()
    return [
        *(
            agent["reserved_resources_full"][role]
            for agent in agents
            if role in agent["reserved_resources_full"]
        ),
        *(one["id"] for one in state["frameworks"] if role in one.get("roles", [one.get("role")])),
    ]


def assert_closed(url: str, cluster: Cluster, service: str, verify: str | bool = True) -> None:
    """A stranger neither reads the API nor the records."""
    with requests.Session() as stranger:
        stranger.trust_env = False
        assert stranger.get(f"{url}/v1/pod", timeout=10, verify=verify).status_code == 401
    client = KazooClient(cluster.zookeeper_address)
    client.start()
    try:
        with pytest.raises(NoAuthError):
            client.get_children(service_root(service))
    finally:
        client.stop()
        client.close()


def uninstall(shell, cluster, dcos, name):
    assert left_over(cluster, f"{name}-role")
    command = script("dcos", "package uninstall")
    shell.run(f"echo /{name} | {command.replace('/holdfast', f'/{name}')}")
    wait_until("Cosmos removes the app", lambda: dcos.marathon.app is None, SECONDS)
    dcos.marathon.wait_deployed()
    assert left_over(cluster, f"{name}-role") == []


def cut_power_under_load(cluster, dcos):
    """One member loses what its disk has not synced, and returns on its data."""
    agent = next(each for each in cluster.agents if each.ip != dcos.marathon.task.host)
    (database,) = collecting.files("volumes/roles/*/*/**/member/snap/db", agent.work_dir)
    inode, before = database.stat().st_ino, tasks(cluster)
    load = Load(partial(etcd, cluster))

    def write_more():
        count = load.acknowledged + 50
        wait_until("etcd acknowledges writes", lambda: load.acknowledged > count, SECONDS)

    load.start()
    try:
        write_more()
        cluster.agent_cut_power(agent.number)
        write_more()
        cluster.agent_start(agent.number)
        wait_until("it is launched", lambda: tasks(cluster).items() - before.items(), SECONDS)
        recovery = partial(dcos.get, "/service/holdfast/v1/plans/recovery")
        wait_until("it is ready", lambda: recovery().status_code == 200, SECONDS, every=0.5)
        write_more()
    finally:
        load.stop()
    load.verify(EtcdStore([agent.ip]).read_all(PREFIX))
    print(load.report())
    assert load.wrong == []
    assert database.stat().st_ino == inode
    assert len(tasks(cluster).items() & before.items()) == 2


@on(agents=3, agent_disk_mb=4096)
def test_the_default_package_serves_through_a_power_cut(shell, cluster, dcos):
    shell.run(f"{BUILD}\n{INSTALL}")
    dcos.wait_for_scheduler()
    shell.run(FOLLOW)
    assert etcd(cluster).read_all("greeting") == {"greeting": "hello"}
    assert requests.get(f"{dcos.marathon.url}/v1/pod", timeout=10).status_code == 401
    cut_power_under_load(cluster, dcos)
    assert dcos.marathon.ended == []
    uninstall(shell, cluster, dcos, "holdfast")


@on(agents=2)
def test_update_backup_move_restore_and_upgrade_as_nobody(shell, cluster, dcos, built):
    """Former releases cannot start on these agents, so this code begins under another version."""
    shell.check_out(built[1], f"{__version__}-rc1")
    shell.addresses["/mnt/backups"] = cluster.layout.backups
    shell.run(BUILD)
    install(
        shell, dcos, {"service": {"user": "nobody", "ready_made": "etcd"}, "nodes": {"count": 1}}
    )
    shell.run(FOLLOW)

    adding = script("dcos", "RESTIC_PASSWORD")
    options = block("dcos", "backup_repository").text
    shell.run(adding)
    copy_credentials(shell, cluster)
    (shell.checkout / "options.json").write_text(options)
    shell.run(script("dcos", "package render"))
    updating = script("dcos", "update start")
    following = script("dcos", "update status")
    shell.run(updating)
    dcos.wait_for_scheduler()
    shell.run(following)
    assert_closed(dcos.marathon.url, cluster, "holdfast")

    before = tasks(cluster)
    backing_up_and_moving = script("dcos", "backup now")
    restoring = script("dcos", "holdfast restore")
    shell.run(backing_up_and_moving)
    assert tasks(cluster)["etcd-0-member"][1] not in {agent for _, agent in before.values()}
    shell.run("dcos holdfast connect -- put greeting later")
    (backup,) = json.loads(shell.run("dcos holdfast backup list --json"))["backups"]
    shell.run(restoring.replace("5d0c1a7e", backup["id"]))
    assert etcd(cluster).read_all("greeting") == {"greeting": "hello"}

    before = {name: task for name, task in tasks(cluster).items() if name.endswith("-member")}
    shell.check_out(built[1])
    shell.run(script("upgrading", "repo remove"))
    shell.run(script("upgrading", "app show"))
    shell.run(script("upgrading", "app update"))
    dcos.wait_for_scheduler()
    assert f"holdfast-scheduler-{__version__}.pex" in dcos.marathon.task.app["cmd"]
    shell.run(FOLLOW)
    assert before.items() <= tasks(cluster).items()
    databases = collecting.on_agents(cluster, "volumes/roles/*/*/**/member/snap/db")
    assert {file.owner() for file in databases} == {"nobody"}


@on(agents=3)
def test_a_ready_made_service_with_the_secrets_that_the_page_makes(shell, cluster, dcos):
    options = block("dcos", "redis-sentinel").text
    secrets = script("dcos", "state-key")
    shell.run(f"{BUILD}\n{secrets}")
    copy_credentials(shell, cluster)
    install(shell, dcos, json.loads(options))
    shell.run("dcos holdfast --name=cache plan show deploy --watch")
    password = shell.run("cat private/credentials/secrets/cache/password").strip()
    assert password not in json.dumps(dcos.marathon.app)
    host, port = dcos.get("/service/cache/v1/endpoints/redis").json()["address"][0].split(":")
    ping = f"redis-cli -h {host} -p {port} --tls --insecure PING 2>&1"
    for given, answer in ((password, "PONG"), ("another", "WRONGPASS")):
        assert answer in shell.attempt(f"REDISCLI_AUTH={given} {ping}").stdout


@on(agents=1)
def test_a_service_of_ones_own_with_tls(shell, cluster, dcos):
    """Its definition is a text first, and then a file."""
    shell.run(BUILD)
    authority = add_certificate(shell, cluster, cluster.agents[0].ip)
    shell.run(f"{BUILD} --dcos {dcos.url}")
    copy_credentials(shell, cluster)
    service = {"name": "hello", "definition": HELLO, "environment": 'GREETING="it\'s $HOME"\n'}
    security = {"credentials_uri": f"file://{ARCHIVE}", "api_tls": True}
    install(shell, dcos, {"service": service, "security": security})
    shell.run("dcos holdfast --name=hello plan show deploy --watch")
    (written,) = collecting.on_agents(cluster, "volumes/roles/hello-role/*/greeting")
    assert written.read_text() == "it's $HOME\n"
    assert dcos.marathon.url.startswith("https://")
    assert_closed(dcos.marathon.url, cluster, "hello", authority)

    (shell.checkout / "dist" / "svc.yml").write_text(HELLO.replace("$GREETING", "from a file"))
    options = {"service": {"definition": "", "definition_uri": f"{builds.FILES}/svc.yml"}}
    shell.run(f"echo '{json.dumps(options)}' | dcos holdfast --name=hello update start --options -")
    wait_until("the task is updated", lambda: written.read_text() == "from a file\n", SECONDS)


def scheduler_process(task):
    for process in psutil.process_iter():
        with contextlib.suppress(psutil.Error):
            if "--port" in process.cmdline() and process.environ().get("MESOS_TASK_ID") == task.id:
                return process
    raise AssertionError(f"no process of {task.id}")


@on(agents=1, **PLAIN_IF_INSTALLED)
def test_marathon_restarts_the_app_and_takes_a_correction_without_force(shell, cluster, dcos):
    marathon, file = dcos.marathon, shell.checkout / "private" / "marathon.json"
    shell.run(BUILD)
    hosts = "zk1.example:2181,zk2.example:2181,zk3.example:2181"
    app = json.loads(file.read_text().replace(hosts, cluster.zookeeper_address))
    app["env"]["NODE_COUNT"] = "1"
    file.write_text(json.dumps(app))

    def wait_for_health(status):
        def has_it():
            with contextlib.suppress(requests.ConnectionError):  # it is starting
                url = marathon.url
                return url and requests.get(f"{url}/v1/health", timeout=30).status_code == status

        marathon.wait_deployed()
        wait_until(f"/v1/health is {status}", has_it, SECONDS, every=0.5)

    shell.run(script("installing", "marathon.json"))
    wait_for_health(200)
    before = tasks(cluster, "etcd")
    assert set(before) == {"etcd-0-member"}
    assert_closed(marathon.url, cluster, "etcd")

    for more, status in (({"FRAMEWORK_USER": "nobody"}, 500), ({}, 200)):
        shell.run(f"dcos marathon app update /etcd <<<'{json.dumps({'env': app['env'] | more})}'")
        wait_for_health(status)

    scheduler_process(marathon.task).kill()
    killed = "TASK_FAILED", "Command terminated with signal Killed"
    wait_until("Marathon is told", lambda: killed in marathon.ended)
    wait_for_health(200)
    assert tasks(cluster, "etcd") == before


@on(agents=1)
def test_systemd_with_tls(shell, cluster, tmp_path):
    host = cluster.zookeeper_address.split(":")[0]
    for folder in ("/usr/local/bin", "/usr/local/lib", "/etc/systemd/system", "/etc/holdfast"):
        shell.addresses[folder] = tmp_path / folder[1:]
        shell.addresses[folder].mkdir(parents=True)
    shell.addresses |= {"zk1.example": host, "10.0.0.5": host, "NODE_COUNT=3": "NODE_COUNT=1"}
    shell.run(BUILD)
    authority = add_certificate(shell, cluster, host)
    installing, enabling = script("installing", "systemctl enable").rstrip().rsplit("\n", 1)
    shell.run(installing)
    unit = shell.addresses["/etc/systemd/system"] / "holdfast@.service"
    unit.write_text(shell.substituted(unit.read_text()))
    if shutil.which("systemd-analyze"):
        assert shell.run("systemd-analyze verify /etc/systemd/system/holdfast@.service 2>&1") == ""
    shell.add_program("systemctl", "systemctl_command.py", unit)
    shell.variables |= {"HOLDFAST_URL": f"https://{host}:8080", "HOLDFAST_CA": authority}
    shell.profile = script("installing", "HOLDFAST_TOKEN")
    shell.run(enabling)
    try:
        wait_for(shell, "holdfast plan show deploy --watch")
        assert shell.run("holdfast connect -- put greeting hello").strip() == "OK"
        assert_closed(f"https://{host}:8080", cluster, "etcd", authority)
    finally:
        shell.run("systemctl stop holdfast@etcd")
