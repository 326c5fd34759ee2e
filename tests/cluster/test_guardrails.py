"""On a real cluster with two regions, every way out is tried, and refused in words.

Failover, replicas and clones need Ceph: `tests/storage/test_guardrails.py` has those.
"""

import json
import re
import shutil

import pytest
import requests

from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.running_service import Scheduler, holdfast, wait_until

pytestmark = [
    pytest.mark.long,
    pytest.mark.timeout(600),
    pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic"),
]

MARKER = "date-of-birth-4711"

POLICY = """
classes:
  public: {}
  personal:
    regions: [REGIONS]
    repositories: [REPOSITORIES]
limits: {"*": {instances: 4, disk: 200}}
hosts: {uris: [files.example.org]}
"""

SVC_YML = """
name: NAME
data-class: CLASS
pods:
  node:
    count: COUNT
    placement: hostname:UNIQUE,@region:LIKE:WHERE
    allow-decommission: true
    min-ready-secs: 0
    volume: {path: data, type: ROOT, size: 16}
    tasks:
      server:
        goal: RUNNING
        cmd: printf 'date-of-birth-%s' 4711 >data/row; exec sleep 100000
        cpus: 0.1
        memory: 32
backups:
  nightly:
    pod: node
    to: TO
    command: cat data/row
    restore: cat >data/row
    new-identity: "true"
    verify: {command: test -s data/row}
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    spec = ClusterSpec(agents=3, region="eu", zones=("a", "b", "us/c"))
    with running(tmp_path_factory.mktemp("regions") / "cluster", spec) as started:
        yield started


class Site:
    """A scheduler of many services, and the files of its operator."""

    def __init__(self, cluster, folder, name, port):
        self.cluster, self.folder, self.policy = cluster, folder, folder / "policy.yml"
        (folder / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
        repositories = {
            each: {"url": str(folder / each), "env-file": "archive.env", "services": ["*"]}
            for each in ("archive-eu", "archive-us")
        }
        file = folder / "repositories.yml"
        file.write_text(json.dumps({"repositories": repositories, "records": "archive-eu"}))
        self.options = ["--backup-repositories", str(file), "--policy", str(self.policy)]
        self.name, self.port = name, port
        self.us = cluster.agents[2]

    def start(self, options=None):
        self.scheduler = Scheduler(
            *(self.cluster, None, self.folder),
            multi=self.name,
            port=self.port,
            options=self.options if options is None else options,
        ).start()
        wait_until("it is subscribed", self.scheduler.is_subscribed)

    def write_policy(self, regions="eu", repositories="archive-eu", wait=True):
        told = self.scheduler.log.count("is in force") if wait else 0
        text = POLICY.replace("REGIONS", regions).replace("REPOSITORIES", repositories)
        self.policy.write_text(text)
        if wait:
            wait_until("it is read", lambda: self.scheduler.log.count("is in force") > told)

    def svc_yml(self, more="", **changes):
        usual = {"NAME": "crm", "CLASS": "personal", "COUNT": 2, "WHERE": ".*", "TO": "archive-eu"}
        text = SVC_YML.replace("    tasks:", f"    {more}\n    tasks:")
        for key, value in (usual | changes).items():
            text = text.replace(key, str(value))
        (self.folder / "svc.yml").write_text(text)
        return str(self.folder / "svc.yml")

    def type(self, *words, fails=False, service="crm"):
        """Return what the command prints, in one line."""
        url = self.scheduler.url + (f"/v1/service/{service}" if service else "")
        told = " ".join(holdfast(url, *words, fails=fails, warns=True).split())
        print(f"$ holdfast {' '.join(words)}\n{told}\n")
        return told

    def add(self, *words, fails=False, **changes):
        return self.type("service", "add", self.svc_yml(**changes), *words, fails=fails, service="")

    def update(self, *words, fails=False, **changes):
        return self.type("update", "start", self.svc_yml(**changes), *words, fails=fails)

    def instances(self):
        pods = self.scheduler.get("service/crm/instances")["pods"]
        return {each["name"]: each for pod in pods for each in pod["instances"]}

    def task_ids(self):
        tasks = (task for each in self.instances().values() for task in each["tasks"])
        return {task["id"] for task in tasks if task.get("status") == "RUNNING"}

    def condition(self, code, words=""):
        def found():
            listed = self.scheduler.get("service/crm/health")["conditions"]
            return [each for each in listed if each["code"] == code and words in each["text"]]

        return wait_until(f"the condition {code} with {words!r}", found)[0]["text"]

    def has_none(self, code):
        return code not in self.scheduler.get("service/crm/health")["counts"]

    def files_in_us(self):
        """Return the files on that agent that have the marker."""
        files = (each for each in self.us.work_dir.rglob("row") if each.is_file())
        return [each for each in files if MARKER in each.read_text()]

    def reserved_in_us(self):
        agents = requests.get(f"{self.cluster.leader()}/slaves", timeout=10).json()["slaves"]
        return next(each for each in agents if each["hostname"] == self.us.ip)["reserved_resources"]


@pytest.fixture
def site(cluster, tmp_path):
    made = Site(cluster, tmp_path, "shared", 8080)
    made.write_policy(wait=False)
    made.start()
    try:
        yield made
    finally:
        made.scheduler.kill()


WATCH = ("--watch", "--timeout", "90")
STAYS = "the agent is in region us, but data of class personal stays in eu"


def test_every_way_out_is_refused_in_words(site):
    _definitions_are_refused(site)
    backup = _places_and_copies_are_refused(site)
    _a_bad_file_leaves_the_former_in_force(site)
    assert not site.files_in_us()
    assert not site.reserved_in_us()
    assert not list((site.folder / "archive-us").glob("*/node-*"))
    _a_stricter_rule_stops_nothing(site, backup)


def _definitions_are_refused(site):
    assert "the policy has no class secret" in site.add(CLASS="secret", fails=True)
    assert "(guardrail regions)" in site.add(WHERE="us", fails=True)
    assert "may not go to repository archive-us" in site.add(TO="archive-us", fails=True)
    assert "(guardrail limit-instances)" in site.add(COUNT=5, fails=True)
    assert "(guardrail uri-hosts)" in site.add(more="uris: [http://127.0.0.1/x]", fails=True)
    site.add(*WATCH)
    assert "class public is weaker in regions" in site.update(CLASS="public", fails=True)
    assert "may not go to repository archive-us" in site.update(TO="archive-us", fails=True)
    assert "(guardrail limit-disk)" in site.type("volumes", "grow", "node", "101", fails=True)


def _places_and_copies_are_refused(site):
    """Both agents in eu have an instance, so only the one in us is left."""
    site.type("backup", "now", *WATCH)
    backup = site.scheduler.get("service/crm/backups")["backups"][0]["id"]
    weaker = site.add("--from", f"crm/{backup}", NAME="copy", CLASS="public", fails=True)
    assert "has the class personal, and class public is weaker" in weaker
    move = ("pod", "move", "node-0", "--to", site.us.ip, "--force", *WATCH)
    assert STAYS in site.type(*move, fails=True)
    assert "is not moving" in site.type("pod", "move", "node-0", "--cancel", fails=True)

    site.update(COUNT=3)
    wait_until("a third one waits", lambda: STAYS in site.type("explain", "node-2"), every=1)
    site.update(*WATCH)

    host = site.instances()["node-1"]["agent"]
    site.type("maintenance", "start", host)
    site.type("pod", "replace", "node-1", "--yes-empty", "node-1", "--force")
    wait_until("its replacement waits", lambda: STAYS in site.type("explain", "node-1"), every=1)
    site.type("maintenance", "end", host)
    wait_until("it has started in eu", lambda: len(site.task_ids()) == 2)
    return backup


def _a_bad_file_leaves_the_former_in_force(site):
    tasks = site.task_ids()
    site.policy.write_text(POLICY.replace("regions:", "regoins:"))
    assert re.search(r"policy.yml:5: .*did you mean 'regions'", site.condition("policy-unusable"))
    site.policy.unlink()
    for options, words in ((None, "policy.yml"), (site.options[:2], "without --policy")):
        site.scheduler.kill()
        site.start(options)
        assert "the previous policy stays in force" in site.condition("policy-unusable", words)
        assert "(guardrail repositories)" in site.update(TO="archive-us", fails=True)
    site.scheduler.kill()
    site.write_policy(wait=False)
    site.start()
    assert site.task_ids() == tasks


def _a_stricter_rule_stops_nothing(site, backup):
    site.write_policy(regions="eu, us")
    site.type("pod", "move", "node-0", "--to", site.us.ip, *WATCH)
    assert site.files_in_us()
    tasks = site.task_ids()

    site.write_policy(repositories="")
    assert "`holdfast pod move node-0`" in site.condition("guardrail-broken", STAYS)
    assert "archive-eu" in site.condition("guardrail-broken", "copies its records")
    assert "may not go to repository archive-eu" in site.type("backup", "now", fails=True)
    listed = site.scheduler.get("service/crm/backups")["backups"]
    own = next(each["id"] for each in listed if each["instance"] == "node-0")
    assert STAYS in site.type("backup", "verify", own, fails=True)
    assert site.task_ids() == tasks

    site.scheduler.kill()  # the first copy of the records is made soon after a start
    site.start()
    assert "(guardrail repositories)" in site.condition("records-not-copied")
    site.type("pod", "restart", "node-0", *WATCH)
    assert site.instances()["node-0"]["agent"] == site.us.ip

    site.write_policy()
    site.type("rebalance", "--yes", *WATCH)
    assert site.instances()["node-0"]["agent"] != site.us.ip
    left = site.condition("guardrail-broken", "`holdfast volumes destroy")
    (volume,) = re.findall(r"`holdfast volumes destroy (\w+)`", left)
    assert STAYS in site.type("volumes", "restore", volume, "--yes", "--force", fails=True)
    site.type("volumes", "destroy", volume, "--yes-destroy", volume)
    wait_until("all is mended", lambda: site.has_none("guardrail-broken"))
    wait_until("no byte is left", lambda: not site.files_in_us())

    site.type("restore", own, "--yes", "--force", *WATCH)
    assert not site.files_in_us()
    assert backup in site.type("backup", "list")


def test_a_single_service_does_not_begin_against_its_policy(cluster, tmp_path):
    site = Site(cluster, tmp_path, "", 8081)
    svc_yml = site.svc_yml(NAME="alone", TO="archive-us")

    def refused(options):
        environment = {"FRAMEWORK_ZOOKEEPER": cluster.zookeeper_address}
        scheduler = Scheduler(
            *(cluster, svc_yml, tmp_path),
            port=8081,
            options=options,
            environment=environment,
            zookeeper=cluster.zookeeper_address,
            master=cluster.master_url,
        ).start()
        try:
            assert scheduler.exit_code() == 1
        finally:
            scheduler.kill()
        return scheduler.log.rpartition("Error: ")[2]

    assert "There is no former policy" in refused(site.options)
    assert "the scheduler knows no class personal" in refused(site.options[:2])
    site.write_policy(wait=False)
    assert "backups.nightly.to: data of class personal may not go" in refused(site.options)
