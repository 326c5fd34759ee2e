"""Load balancers, Prometheus and DNS, as documented, in front of Redis with replicas and etcd."""

import re
import shutil
import subprocess
import sys
import time
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import psutil
import pytest
import requests
from redis import Redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisError
from redis.retry import Retry

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import Scheduler, wait_until
from tests.services import makers

DOCS = Path(__file__).parents[2] / "docs"
HOLDFAST = str(Path(sys.executable).with_name("holdfast"))
AGAIN_SECONDS = 3.0
"""After the election of another leader, clients must be able to write again within this time."""

pytestmark = [
    pytest.mark.slow,
    pytest.mark.skipif(
        not all(map(shutil.which, ("redis-server", "haproxy", "prometheus", "dig"))),
        reason="needs redis-server, haproxy, prometheus and dig",
    ),
]

SVC_YML = """
name: redis
scheduler: {zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}}
pods:
  redis:
    count: 3
    placement: hostname:UNIQUE
    shutdown-delay: 3
    tasks:
      server:
        goal: RUNNING
        # The first one leads at first. When it starts again it says so too, until Sentinel knows.
        cmd: >-
          first=${POD_PEERS#redis-0=}; first=${first%%,*};
          [ "$POD_INSTANCE" = redis-0 ] || set -- --replicaof $first 6479;
          exec redis-server --bind $MESOS_CONTAINER_IP --port 6479 --protected-mode no --dir data
          --appendonly yes --repl-diskless-sync-delay 0
          --replica-announce-ip $MESOS_CONTAINER_IP "$@"
        cpus: 0.1
        memory: 64
        ports: {redis: {port: 6479, advertise: true}}
        volume: {path: data, type: ROOT, size: 64}
        readiness-check:
          {cmd: "redis-cli -h $MESOS_CONTAINER_IP -p 6479 ping", interval: 1, timeout: 10}
      sentinel:
        goal: RUNNING
        cmd: |
          first=${POD_PEERS#redis-0=}; first=${first%%,*}
          [ "$POD_INSTANCE" != redis-0 ] || first=$MESOS_CONTAINER_IP
          printf '%s\\n' "bind $MESOS_CONTAINER_IP" "port 6579" "protected-mode no" \\
            "sentinel announce-ip $MESOS_CONTAINER_IP" \\
            "sentinel monitor redis $first 6479 2" "sentinel down-after-milliseconds redis 2000" \\
            "sentinel failover-timeout redis 10000" > sentinel.conf
          exec redis-server sentinel.conf --sentinel
        cpus: 0.1
        memory: 32
        ports: {sentinel: {port: 6579}}
      exporter:
        goal: RUNNING
        cmd: >-
          mkdir -p www && echo 'redis_up 1' > www/metrics &&
          exec python3 -m http.server --directory www --bind $MESOS_CONTAINER_IP 6679
        cpus: 0.1
        memory: 32
        ports: {metrics: {port: 6679, advertise: true}}
"""


ETCD = """
name: peers
scheduler: {zookeeper: {{{FRAMEWORK_ZOOKEEPER}}}}
pods:
  node:
    count: 3
    placement: hostname:UNIQUE
    shutdown-delay: 3
    tasks:
      member:
        goal: RUNNING
        # The agents of a test have the resolver of this machine. So only these tasks ask ours.
        cmd: |
          echo "nameserver {{{DNS}}}" > resolv.conf
          url() { echo "http://node-$1-member.$FRAMEWORK_HOST:7380"; }
          exec unshare --mount sh -c 'mount --bind resolv.conf /etc/resolv.conf && exec "$@"' sh \\
            etcd --name "$POD_INSTANCE" --data-dir data/etcd \\
            --listen-peer-urls "http://$MESOS_CONTAINER_IP:7380" \\
            --listen-client-urls "http://$MESOS_CONTAINER_IP:7379" \\
            --advertise-client-urls "http://$MESOS_CONTAINER_IP:7379" \\
            --initial-advertise-peer-urls "$(url "$POD_INSTANCE_INDEX")" \\
            --initial-cluster "node-0=$(url 0),node-1=$(url 1),node-2=$(url 2)"
        cpus: 0.1
        memory: 64
        kill-grace-period: 5
        ports: {client: {port: 7379, advertise: true}, peer: {port: 7380}}
        volume: {path: data, type: ROOT, size: 64}
        readiness-check:
          cmd: etcdctl --endpoints "http://$MESOS_CONTAINER_IP:7379" endpoint health
          interval: 1
          timeout: 10
endpoints:
  clients: {pod: node, port: client, on-change: 'echo "$ADDRESSES" >> {{{TOLD}}}'}
plans:
  deploy:
    strategy: parallel
    phases: {nodes: {pod: node, strategy: parallel}}
"""


def documented(name: str) -> str:
    """The file of that name in the documentation; "" is the first example."""
    text = "".join(page.read_text() for page in sorted(DOCS.rglob("endpoints.md")))
    blocks = re.findall(r"^```\w*\n(.*?)^```$", text, re.DOTALL | re.MULTILINE)
    first = f"# {name}\n" if name else "endpoints:\n"
    block, *_ = (block for block in blocks if block.startswith(first))
    return str(block)


@dataclass
class Redises:
    """The service, and a folder for the programs in front of it."""

    scheduler: Scheduler
    folder: Path

    def servers(self) -> dict[str, Redis]:
        """A client of each instance."""
        ips = {name: one["agent"] for name, one in self.scheduler.instances().items()}
        return {name: client(ip, 6479) for name, ip in ips.items()}

    def leader(self) -> str | None:
        """The instance whose address the endpoint has."""
        body = self.scheduler.get("endpoints/primary")
        addresses = body.get("address", [])
        assert len(addresses) < 2, body
        names = {one["agent"]: name for name, one in self.scheduler.instances().items()}
        return names[addresses[0].split(":")[0]] if addresses else None

    def write(self, name: str, changes: Mapping[str, str]) -> Path:
        """Write a documented file, for this machine."""
        text = documented(name)
        for old, new in changes.items():
            assert old in text, f"{old!r} is not in {name}"
            text = text.replace(old, new)
        (self.folder / name).write_text(text)
        return self.folder / name


def client(host: str, port: int) -> Redis:
    """A client that tries once."""
    return Redis(
        host,
        port,
        socket_timeout=0.5,
        socket_connect_timeout=0.5,
        retry=Retry(NoBackoff(), 0),
        decode_responses=True,
    )


def role(server: Redis) -> str:
    try:
        return str(server.info("replication")["role"])
    except RedisError:
        return "none"


@contextmanager
def process(folder: Path, *command: str) -> Iterator[None]:
    """Run a program in that folder."""
    with (folder / f"{Path(command[0]).name}.log").open("wb") as log:
        started = subprocess.Popen(command, cwd=folder, stdout=log, stderr=log)
    try:
        yield
    finally:
        for child in psutil.Process(started.pid).children(recursive=True):
            child.kill()
        started.kill()
        started.wait(10)


@pytest.fixture(scope="module")
def redises(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Redises]:
    folder = tmp_path_factory.mktemp("redis")
    svc_yml = folder / "svc.yml"
    svc_yml.write_text(SVC_YML + documented(""))
    with (
        running(folder / "cluster", ClusterSpec(agents=3), keep_logs=True) as cluster,
        Scheduler(cluster, svc_yml, folder).start() as scheduler,
    ):
        scheduler.wait_well(120)
        service = Redises(scheduler, folder)
        # Sentinel elects only replicas that it knows, for which it asks every 10 s, and that have
        # the data.
        wait_until("another one can be elected", lambda: can_elect(service))
        yield service


def can_elect(service: Redises) -> bool:
    """Whether all have the data, and every Sentinel knows them and the others."""
    for server in service.servers().values():
        state = server.info("replication")
        if state["role"] == "slave" and state["master_link_status"] != "up":
            return False
    ips = [one["agent"] for one in service.scheduler.instances().values()]
    known = [client(ip, 6579).info("sentinel")["master0"] for ip in ips]
    return all((each["slaves"], each["sentinels"]) == (2, 3) for each in known)


@pytest.fixture(scope="module")
def balancers(redises: Redises) -> Iterator[dict[str, Redis]]:
    """Clients behind Traefik and HAProxy."""
    host, api = redises.scheduler.host, redises.scheduler.url
    ours = {"http://10.0.0.5:8080": api}
    redises.write("traefik.yml", {**ours, ":6379": f"{host}:7001"})
    redises.write("routes.yml", {})
    redises.write("haproxy.cfg", {":6379": f"{host}:7002"})
    script = redises.write("follow.sh", ours)
    now = redises.scheduler.session.get(f"{api}/v1/endpoints/primary?format=haproxy", timeout=10)
    (redises.folder / "holdfast.cfg").write_text(now.text)
    files = ("-f", "haproxy.cfg", "-f", "holdfast.cfg", "-p", "haproxy.pid")
    listen = f"--listen={host}:7004"
    redises.write(
        "haproxy-dns.cfg",
        {":6379": f"{host}:7005", ":6380": f"{host}:7006", "127.0.0.1:5353": f"{host}:7004"},
    )
    with ExitStack() as stack:
        for command in (
            (HOLDFAST, f"--url={api}", "dns", listen),
            ("haproxy", "-W", "-f", "haproxy-dns.cfg"),
            (str(makers.conda("traefik=3.7.1") / "bin/traefik"), "--configFile=traefik.yml"),
            ("haproxy", "-W", *files),
            ("sh", str(script)),
        ):
            stack.enter_context(process(redises.folder, *command))
        ports = {"traefik": 7001, "haproxy": 7002, "haproxy by DNS": 7005}
        clients = {name: client(host, port) for name, port in ports.items()}
        for name, each in clients.items():
            wait_until(f"{name} leads to the leader", partial(writes, each))
        yield clients


def writes(balanced: Redis) -> bool:
    try:
        return bool(balanced.set("written", "yes"))
    except RedisError:
        return False


def first(what: str, each: Mapping[str, Callable[[], bool]]) -> dict[str, float]:
    """When each became true."""
    found: dict[str, float] = {}

    def look() -> bool:
        for name, true in each.items():
            if name not in found and true():
                found[name] = time.monotonic()
        return len(found) == len(each)

    wait_until(what, look, every=0.02)
    return found


def test_clients_write_again_after_an_election(
    redises: Redises, balancers: dict[str, Redis]
) -> None:
    """The agent of the leader loses its power, and comes back."""
    former = wait_until("one leads", redises.leader)
    servers = redises.servers()
    others = [server for name, server in servers.items() if name != former]
    agents = {agent.ip: agent.number for agent in redises.scheduler.cluster.agents}
    number = agents[redises.scheduler.instances()[former]["agent"]]
    redises.scheduler.cluster.agent_kill(number)
    elected = first("one is elected", {"": lambda: "master" in map(role, others)})[""]
    again = first(
        "clients write again",
        {name: partial(writes, each) for name, each in balancers.items()},
    )
    gaps = {name: round(at - elected, 1) for name, at in again.items()}
    print(f"seconds from the election to the first write: {gaps}")
    assert max(gaps.values()) < AGAIN_SECONDS
    latter = redises.leader()
    assert latter != former

    # It says that it leads when it starts, and takes writes that Sentinel will throw away.
    redises.scheduler.cluster.agent_start(number)

    def is_replica() -> bool:
        assert redises.leader() == latter
        return role(servers[former]) == "slave"

    wait_until("it is a replica", is_replica)
    redises.scheduler.wait_well(120)
    assert redises.leader() == latter


def test_an_instance_leaves_the_list_while_it_still_answers(redises: Redises) -> None:
    scheduler = redises.scheduler
    leader = wait_until("one leads", redises.leader)
    name = next(name for name in sorted(scheduler.instances()) if name != leader)
    address = f"{scheduler.instances()[name]['agent']}:6479"
    scheduler.post(f"pod/{name}/restart")
    assert address not in scheduler.get("endpoints/redis")["address"]
    assert redises.servers()[name].ping()
    wait_until("it is back", lambda: address in scheduler.get("endpoints/redis")["address"])
    scheduler.wait_well()


def test_the_last_list_stays_while_the_scheduler_is_away(
    redises: Redises, balancers: dict[str, Redis]
) -> None:
    redises.scheduler.end()
    for _ in range(20):
        assert all(map(writes, balancers.values()))
        time.sleep(0.1)
    redises.scheduler.start()
    wait_until("the scheduler is back", redises.scheduler.answers)
    wait_until("one leads", lambda: writes(balancers["traefik"]) and redises.leader())


def test_prometheus_scrapes_all_instances(redises: Redises) -> None:
    host, api = redises.scheduler.host, redises.scheduler.url
    file = redises.write("prometheus.yml", {"http://10.0.0.5:8080": api, ": 15s": ": 1s"})
    options = (f"--config.file={file}", "--storage.tsdb.path=tsdb")
    url = f"http://{host}:7003/api/v1/query?query=redis_up"
    with process(redises.folder, "prometheus", *options, f"--web.listen-address={host}:7003"):

        def scraped() -> set[tuple[str, str]]:
            try:
                answer = requests.get(url, timeout=5)
            except requests.ConnectionError:
                return set()
            found = answer.json()["data"]["result"] if answer.ok else ()
            return {(each["metric"]["service"], each["metric"]["pod"]) for each in found}

        every = {("redis", f"redis-{number}") for number in range(3)}
        wait_until("all are scraped", lambda: scraped() == every)


def test_peers_find_each_other_by_name(redises: Redises) -> None:
    """Their definition is like those of dcos-commons, and needs names below $FRAMEWORK_HOST."""
    cluster, folder = redises.scheduler.cluster, redises.folder
    host = redises.scheduler.host
    svc_yml, told = folder / "etcd.yml", folder / "told"
    settings = {"DNS": host, "TOLD": str(told)}
    svc_yml.write_text(ETCD)
    peers = Scheduler(cluster, svc_yml, folder, port=8081, environment=settings)
    command = (HOLDFAST, f"--url={peers.url}", "dns", f"--listen={host}:53")
    with process(folder, *command), peers.start():
        peers.wait_well(120)
        name = "node-1-member.peers.autoip.dcos.thisdcos.directory"
        ip = peers.instances()["node-1"]["agent"]
        assert looked_up(name, host) == [ip]

        before = peers.task_ids()
        peers.post("pod/node-1/restart")
        wait_until("its name is gone", lambda: looked_up(name, host) == [], seconds=3)
        assert requests.get(f"http://{ip}:7379/health", timeout=5).json()["health"] == "true"
        wait_until("it is another task", lambda: peers.task_ids() != before)
        peers.wait_well()
        wait_until("its name is back", lambda: looked_up(name, host) == [ip], seconds=3)

        # Other systems were told by the command `on-change`.
        every = {one["agent"] for one in peers.instances().values()}

        def lists() -> list[set[str]]:
            lines = told.read_text().splitlines()
            return [{each.split(":")[0] for each in line.split(",")} for line in lines]

        wait_until("the last list has all", lambda: lists()[-1] == every)
        assert every - {ip} in lists()


def looked_up(name: str, server: str) -> list[str]:
    """The answer of a program of others."""
    command = ("dig", f"@{server}", "+short", name)
    return subprocess.run(command, capture_output=True, text=True, check=True).stdout.split()
