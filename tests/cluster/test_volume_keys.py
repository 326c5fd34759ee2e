"""The keys of encrypted volumes outlast the records, and go when they are told to."""

import json
import secrets

import pytest

from holdfast.backup.key_copies import KeyCopies
from holdfast.backup.repositories import read_repositories
from holdfast_executor.contract.report import EVERY_SECONDS
from holdfast_playground.cluster import ClusterSpec, running
from tests.cluster.moving import agent_of, wait_ended
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.cluster.saved_records import copied, wiped
from tests.cluster.test_multi_service import wait_well
from tests.loop_disks import needs_loop_disks, policy_of

pytestmark = [needs_loop_disks, pytest.mark.long]

SVC_YML = """
name: {name}
pods:
  app:
    count: 1
    volumes:
      own: {{path: data, type: ROOT, size: 10, encryption: true}}
      derived: {{path: logs, type: ROOT, size: 10, encryption: {{secret: disk-key}}}}
    tasks:
      server:
        goal: RUNNING
        cmd: echo started | tee -a logs/starts >> data/starts; exec sleep 100000
        cpus: 0.1
        memory: 128
"""


@pytest.fixture(scope="module")
def cluster(tmp_path_factory):
    spec = ClusterSpec(agents=2, agent_disk_mb=200)
    with running(tmp_path_factory.mktemp("keys") / "cluster", spec, keep_logs=True) as started:
        yield started


class Operator:
    """Has the files of one service, and types commands for it."""

    def __init__(self, cluster, folder, name, secret="disk-key"):
        self.cluster, self.name, self.svc_yml = cluster, name, folder / "svc.yml"
        self.state_key, self.secret = folder / "state.key", folder / "secrets" / secret
        self.svc_yml.write_text(SVC_YML.format(name=name))
        self.secret.parent.mkdir(parents=True)
        for file in (self.state_key, self.secret):
            file.write_text(secrets.token_hex(32) + "\n")
        self.options = ["--state-key-file", str(self.state_key)]
        self.options += ["--secrets-dir", str(folder / "secrets")]

    def of(self, scheduler, prefix=""):
        self.scheduler, self.prefix = scheduler, prefix

    def type(self, *words, **more):
        url = f"{self.scheduler.url}/v1/{self.prefix}" if self.prefix else self.scheduler.url
        return holdfast(url.rstrip("/"), *words, **more)

    def volumes(self, state="in-use"):
        listed = self.scheduler.get(f"{self.prefix}volumes")
        return {each["path"]: each for each in listed if each["state"] == state}

    def conditions(self):
        return self.scheduler.get(f"{self.prefix}conditions")["conditions"]

    def codes(self):
        return {each["code"] for each in self.conditions()}

    def wait_nothing_is_wrong(self):
        """A new scheduler calls the volumes unmeasured until the executor's next report."""
        try:
            wait_until("nothing is wrong", lambda: not self.codes(), 2 * EVERY_SECONDS)
        except AssertionError as error:
            found = f"{self.conditions()}\n{self.scheduler.log[-6000:]}"
            raise AssertionError(f"{error}: {found}") from None

    def folder(self, path):
        pattern = f"volumes/roles/{self.name}-role/{self.volumes()[path]['id']}"
        (found,) = (each for agent in self.cluster.agents for each in agent.work_dir.glob(pattern))
        return found

    def starts(self):
        return [(self.folder(path) / "starts").read_text().count("\n") for path in ("data", "logs")]

    def restarts_on_its_data(self):
        before = self.starts()
        self.type("pod", "restart", "app-0", "--watch", "--timeout", "60")
        wait_until("it has written", lambda: self.starts() == [n + 1 for n in before])

    def wait_proven(self):
        def states():
            return [each["encryption"]["state"] for each in self.volumes().values()]

        wait_until("both are proven", lambda: states() == ["encrypted"] * 2, 90)

    def shred(self, id_, **more):
        return self.type("volumes", "destroy", id_, "--shred", "--yes-destroy", id_, **more)


def test_of_many_services_the_keys_come_back_from_the_repository(cluster, tmp_path):
    it = Operator(cluster, tmp_path, "shop", "shop/disk-key")
    (tmp_path / "archive.env").write_text("RESTIC_PASSWORD=a-password\n")
    repositories = tmp_path / "repositories.yml"
    repositories.write_text(
        f"repositories: {{archive: {{url: {tmp_path}/archive, env-file: archive.env}}}}\n"
        "records: archive\n"
    )
    options = [*it.options, "--backup-repositories", str(repositories)]
    framework = Scheduler(cluster, None, tmp_path, multi="many", port=8070, options=options)
    it.of(framework, "service/shop/")

    def sealed():
        seen = KeyCopies(read_repositories(repositories), "many").sync({})
        assert not seen.error
        return {id_ for id_, key in seen.keys.items() if key.sealed}

    def settled():
        return "volume-keys-not-copied" not in it.codes()

    with framework.start():
        wait_until("it is subscribed", framework.is_subscribed)
        holdfast(framework.url, "service", "add", str(it.svc_yml), "--watch", "--timeout", "60")
        it.wait_proven()
        wait_until("the key is copied", settled)
        framework.end()
        copies = framework.log.count("records were copied")
        framework.start()
        wait_until("a copy is made", lambda: framework.log.count("records were copied") > copies)
        framework.end()
        wiped(cluster)
        framework.set_environment(HOLDFAST_RESTORE_RECORDS="latest")
        framework.start()
        wait_well(framework, "shop")
        wait_until("it has the key", lambda: "volume-key-missing" not in it.codes())
        it.restarts_on_its_data()

        first = it.volumes()["data"]
        it.type("pod", "move", "app-0", "--to", first["agent"], "--force", "-w", "--timeout", "90")
        it.wait_proven()
        second = it.volumes()["data"]
        assert second["encryption"]["identifier"] != first["encryption"]["identifier"]
        shred = f"{framework.url}/v1/service/shop/volumes/{first['id']}/shred"
        done = wait_until("it is shredded", lambda: framework.session.post(shred, timeout=40))
        assert "destroyed in ZooKeeper and repository archive" in done.json()["message"]
        wait_until("the keys are copied", settled)
        assert sealed() == {second["id"]}

        words = ("service", "remove", "shop", "--yes-uninstall", "shop", "--watch")
        holdfast(framework.url, *words, "--timeout", "90")
        assert not any(b"sealed" in each for each in copied(cluster).values())
        framework.kill()


def test_keys_outlast_the_records_and_a_lost_machine_is_shredded(cluster, tmp_path):
    it = Operator(cluster, tmp_path, "vault")
    (tmp_path / "keys").mkdir()
    service = Scheduler(cluster, it.svc_yml, tmp_path, options=it.options)
    it.of(service)

    def start(**variables):
        service.kill()
        service.set_environment(**variables)
        service.start().wait_well()

    with service:
        start()
        it.wait_proven()
        first = it.volumes()
        assert policy_of(it.folder("data"))
        assert it.codes() == {"volume-keys-not-copied"}
        start(HOLDFAST_VOLUME_KEYS_DIR=str(tmp_path / "keys"))
        it.wait_nothing_is_wrong()

        former, new = it.state_key.read_text(), secrets.token_hex(32) + "\n"
        it.state_key.write_text(new + former)
        start()
        it.state_key.write_text(new)
        service.end()
        wiped(cluster)
        start(HOLDFAST_REBUILD="vault", HOLDFAST_VOLUME_KEYS_DIR=None)
        it.wait_proven()
        assert "volume-key-missing" in it.codes()
        assert "encrypted, NO KEY" in it.type("volumes", "list")
        assert "--volume-keys-dir" in it.type("pod", "restart", "app-0", "--force", fails=True)
        start(HOLDFAST_VOLUME_KEYS_DIR=str(tmp_path / "keys"))
        value = it.secret.read_text()
        it.secret.write_text(value[::-1])
        wait_until("the secret is missed", lambda: "volume-key-missing" in it.codes())
        assert "another value" in it.type("pod", "restart", "app-0", fails=True)
        it.secret.write_text(value)
        it.wait_nothing_is_wrong()
        it.restarts_on_its_data()

        own, lost = first["data"]["id"], agent_of(service)
        assert "app-0 uses volume" in it.shred(own, fails=True)
        service.post("pod/app-0/move")
        assert wait_ended(service)["phase"] == "done"
        cluster.agent_kill(lost.number)
        assert "cannot destroy" in it.shred(first["logs"]["id"], fails=True)
        it.type("volumes", "forget", own, "--yes")
        assert f"destroyed in ZooKeeper and {tmp_path}/keys/vault" in it.shred(own)
        assert "sealed" not in (tmp_path / "keys/vault" / f"{own}.key").read_text()
        assert b"sealed" not in copied(cluster)[f"/holdfast/vault/keys/{own}"]
        it.restarts_on_its_data()

        it.type("uninstall", "--yes-uninstall", "vault", "--watch", "--timeout", "90")
        left = (json.loads(file.read_text()) for file in (tmp_path / "keys/vault").iterdir())
        assert not any("sealed" in each for each in left)
        assert not any(path.startswith("/holdfast/vault/") for path in copied(cluster))
        service.kill()
