"""services/seaweedfs on a real cluster: no acknowledged object is lost."""

import io
import json
import os
import random
import re
import subprocess
from collections import Counter
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from functools import partial
from hashlib import sha256
from pathlib import Path
from typing import Any, NamedTuple

import pytest
import requests
import urllib3
from minio import Minio
from minio.error import MinioException
from minio.versioningconfig import VersioningConfig
from urllib3.exceptions import HTTPError

from holdfast_playground.cluster import ClusterSpec
from tests.cluster.running_service import Scheduler, holdfast, wait_until
from tests.services import harness, looks, seaweedfs_software
from tests.services.harness import Service, Write, Writes, change_volumes, wait_complete

KEY = "pass # 'word\" $KEY\\"
BUCKET = "numbers"
MB = 1 << 20
ERRORS = (MinioException, HTTPError)
SECONDS = 480.0

pytestmark = harness.needs("etcd", "etcdctl")


@pytest.fixture(scope="module")
def service(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Service]:
    folder = tmp_path_factory.mktemp("seaweedfs")
    settings = {"NODE_CPUS": "0.3", "NODE_DISK": "2048", "META_DISK": "256"}
    settings["BACKUP_REPOSITORY"] = "archive"
    settings["WEED_URI"] = str(seaweedfs_software.archive())
    spec = ClusterSpec(agents=5, ping_timeout_seconds=2)  # one is lost, and the copy needs four
    with harness.deployed("seaweedfs", folder, settings, {"secret-key": KEY}, spec) as service:
        harness.authority(service, "seaweedfs-0", "server.ca")
        yield service


def client(service: Scheduler, address: str, key: str = KEY, seconds: float = 5) -> Minio:
    """Return a client of the S3 gateway there, which does not try again by itself."""
    trust = str(harness.authority(service, "seaweedfs-0", "server.ca"))
    pool = urllib3.PoolManager(retries=False, timeout=seconds, ca_certs=trust)
    return Minio(address, "admin", key, region="us-east-1", http_client=pool)


def gateways(service: Scheduler) -> list[str]:
    found: list[str] = service.get("endpoints/s3")["address"]
    return found


@contextmanager
def putting(service: Service, bucket: str) -> Iterator[Write]:
    """Put objects with the first gateway that answers."""
    gateway = answering(service)

    def put(number: int) -> None:
        content = b"%d" % number
        gateway.put_object(bucket, str(number), io.BytesIO(content), len(content))

    yield put


def answering(service: Service) -> Minio:
    for address in gateways(service):
        gateway = client(service, address)
        with suppress(*ERRORS):
            gateway.bucket_exists(BUCKET)
            return gateway
    raise HTTPError("no gateway answers")


def kept(gateway: Minio, bucket: str = BUCKET) -> set[int]:
    """Return the objects that are listed and can be read."""
    found = set()
    for each in gateway.list_objects(bucket):
        assert each.object_name
        with gateway.get_object(bucket, each.object_name) as answer:
            assert answer.data == each.object_name.encode()
        found.add(int(each.object_name))
    return found


def lacking_copies(service: Scheduler) -> int:
    """Return how many volumes lack a copy, as the master that leads tells Prometheus."""
    for address in service.get("endpoints/master-metrics")["address"]:
        text = requests.get(f"http://{address}/metrics", timeout=5).text
        if "\nSeaweedFS_master_is_leader 1\n" in text:
            found = re.findall(r"^SeaweedFS_master_replica_placement_mismatch.* (\d+)$", text, re.M)
            assert found, text
            return sum(map(int, found))
    raise AssertionError("no master leads")


def patient(service: Scheduler) -> Minio:
    """Wait until the first gateway serves, and return a client of it for large objects."""
    gateway = client(service, gateways(service)[0], seconds=120)

    def serves() -> bool:
        with suppress(*ERRORS):
            gateway.list_buckets()
            return True
        return False

    wait_until("the gateway serves", serves, SECONDS)
    return gateway


def store(gateway: Minio, bucket: str, name: str, content: bytes) -> None:
    """Put an object, in parts if it is large."""
    if not gateway.bucket_exists(bucket):
        gateway.make_bucket(bucket)
    gateway.put_object(bucket, name, io.BytesIO(content), len(content), part_size=9 * MB)


def versions(service: Scheduler) -> dict[tuple[str, str | None], str]:
    """Return a digest of each version of each object in the bucket `files`."""
    gateway = patient(service)
    found: dict[tuple[str, str | None], str] = {}
    if gateway.bucket_exists("files"):
        for each in gateway.list_objects("files", recursive=True, include_version=True):
            name, version = str(each.object_name), each.version_id
            found[name, version] = "deleted"
            if not each.is_delete_marker:
                with gateway.get_object("files", name, version_id=version) as answer:
                    found[name, version] = sha256(answer.data).hexdigest()
    return found


def volume_files(service: Scheduler, bucket: str) -> list[Path]:
    """Return the files in which the present instances have the objects of the bucket."""
    found = [
        file
        for told in service.instances().values()
        for volume in told["volumes"]
        for file in service.cluster.directory.glob(
            f"agent-*/agents/0/work/volumes/roles/*/{volume['id']}/{bucket}_*.dat"
        )
    ]
    assert found, f"no instance has a file of {bucket}"
    return found


def copies(service: Scheduler, bucket: str, content: bytes) -> list[Path]:
    found = [file for file in volume_files(service, bucket) if content in file.read_bytes()]
    assert found, f"no file of {bucket} has {content!r}"
    return found


def inside(service: Service, script: str, fails: bool = False) -> str:
    words = ("exec", "seaweedfs-0", "--", "bash", "-o", "pipefail", "-c", script)
    return holdfast(service.url, *words, fails=fails)


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_ready_instances_replicate(service: Service) -> None:
    status = (
        "curl -fsS --noproxy '*' --cacert server.ca --cert server.crt --key server.key"
        " https://{}:9333/cluster/status"
    )
    hosts = [told["agent"] for told in service.instances().values()]
    (leader,) = {json.loads(inside(service, status.format(host)))["Leader"] for host in hosts}
    assert leader.partition(":")[0] in hosts
    with looks.calm(service):
        store(patient(service), "twice", "object", b"TWO COPIES")
    assert len(copies(service, "twice", b"TWO COPIES")) == 2
    assert "twice" in holdfast(service.url, "connect", given="s3.bucket.list\n")
    harness.probe_works(service)
    assert not list(patient(service).list_objects("holdfast-probe", recursive=True))
    wait_until("no fault is left", lambda: not faults(service, "seaweedfs-0"), every=1)


def faults(service: Service, name: str) -> dict[str, str]:
    return dict(looks.faults(service, name, "seaweedfs_alerts"))


def keys(service: Service) -> set[str]:
    """Return the keys of the faults that any instance finds."""
    return {key for name in service.instances() for key in faults(service, name)}


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(900)
def test_instances_that_serve_warn_of_faults(service: Service) -> None:
    store(patient(service), "moved", "object", b"THE MARK")
    file, _ = copies(service, "moved", b"THE MARK")
    aside = file.rename(file.with_suffix(".aside"))
    inside(service, "mv data/etcd/member/snap/db data/db")
    looks.await_warning(service, "data/etcd/member/snap/db is GONE")
    assert int(inside(service, "python3 server.py backup | grep -ac 'THE MARK'")) >= 1
    # The masters of 4.48 miss the copy. Those of 4.18 go on counting it, so its instance warns.
    wait_until("the file is missed", lambda: {"copies 1", "last copy"} & keys(service), every=1)
    aside.rename(file)
    inside(service, "mv data/db data/etcd/member/snap/db")

    volume = int(file.stem.removeprefix("moved_"))
    (holder,) = (
        told["agent"]
        for told in service.instances().values()
        if file.parent.name in (each["id"] for each in told["volumes"])
    )
    copy = f"-node {holder}:8082 -volumeId {volume}"
    holdfast(service.url, "connect", given=f"lock\nvolume.unmount {copy}\nunlock\n")
    wait_until("the copy is missed", lambda: "copies 1" in keys(service), every=1)
    holdfast(service.url, "connect", given=f"lock\nvolume.mount {copy}\nunlock\n")
    wait_until("the copy is back", lambda: "copies 1" not in keys(service), every=1)
    patient(service).remove_object("moved", "object")
    patient(service).remove_bucket("moved")

    inside(
        service,
        "curl -fsS --noproxy '*' --cacert server.ca --cert server.crt --key server.key"
        """ -d '{"action": "ACTIVATE", "memberID": 1, "alarm": "NOSPACE"}'"""
        " https://$MESOS_CONTAINER_IP:$CLIENT_PORT/v3/maintenance/alarm",
    )
    looks.await_warning(service, "etcd has the alarm NOSPACE")
    disarm = ("connect", "etcdctl", "--instance", "seaweedfs-0", "--", "alarm", "disarm")
    holdfast(service.url, *disarm)
    looks.await_calm(service)


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_backup_has_an_object_that_is_deleted_while_it_runs(service: Service) -> None:
    gateway = patient(service)
    # Two chunks have the mark, and only one is read before the backup waits for its reader.
    store(gateway, "brief", "object", (random.randbytes(8 * MB) + b"\nTHE MARK\n") * 2)
    sizes = {file: file.stat().st_size for file in copies(service, "brief", b"THE MARK")}
    reader = "read line; touch begun; until [ -e go ]; do sleep 0.1; done; grep -ac 'THE MARK'"
    with ThreadPoolExecutor() as pool:
        marks = pool.submit(inside, service, f"python3 server.py backup | ({reader})")
        inside(service, "until [ -e begun ]; do sleep 0.1; done")
        gateway.remove_object("brief", "object")
        wait_until(
            "the volumes have noted the deletion",
            lambda: all(file.stat().st_size > size for file, size in sizes.items()),
        )
        inside(service, "touch go")
        assert int(marks.result()) == 2
    gateway.remove_bucket("brief")


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_backup_needs_one_good_copy_of_each_object(service: Service) -> None:
    gateway = patient(service)
    store(gateway, "rotten", "object", random.randbytes(3 * MB) + b"THE MARK")
    first, second = copies(service, "rotten", b"THE MARK")

    def damage(file: Path) -> None:
        with file.open("r+b") as opened:
            opened.seek(opened.read().index(b"THE MARK"))
            opened.write(b"bit rot")

    backup = "python3 server.py backup | grep -ac 'THE MARK'"
    damage(first)
    assert int(inside(service, backup)) == 1
    damage(second)
    assert "/buckets/rotten/object cannot be read" in inside(service, backup, fails=True)
    gateway.remove_object("rotten", "object")
    gateway.remove_bucket("rotten")


def listed(service: Service) -> Any:
    return json.loads(holdfast(service.url, "backup", "list", "--json"))["backups"]


class Backup(NamedTuple):
    """A backup, and what was acknowledged before it began."""

    id: str
    versions: dict[tuple[str, str | None], str]
    numbers: set[int]

    def must_be_in(self, service: Scheduler) -> None:
        assert versions(service) == self.versions
        assert self.numbers <= kept(patient(service), "busy")
        assert not patient(service).bucket_exists("later")


@pytest.fixture(scope="module")
def backup(service: Service) -> Backup:
    """Store objects of all kinds, and make a backup while more are written."""
    gateway = patient(service)
    store(gateway, "files", "empty", b"")
    gateway.set_bucket_versioning("files", VersioningConfig("Enabled"))
    store(gateway, "files", "large", random.randbytes(30 * MB))
    for text in (b"first ", b"second "):
        store(gateway, "files", "a földer/notes.txt", text * 100_000)
    gateway.remove_object("files", "a földer/notes.txt")
    gateway.make_bucket("busy")
    with looks.calm(service), Writes(lambda: putting(service, "busy"), ERRORS) as writes:
        numbers = set(writes.acknowledged)
        holdfast(service.url, "backup", "now", "nightly")
        wait_complete(service, "backup-nightly")
    made, *_ = listed(service)
    stored = versions(service)
    assert len(stored) == 5
    return Backup(made["id"], stored, numbers)


def must_have_two_copies(service: Scheduler) -> None:
    """Write to a new bucket. Fail if a volume lacks a copy, or if two have the same id."""
    store(patient(service), "new", "object", b"new")
    files = [file for bucket in ("files", "busy", "new") for file in volume_files(service, bucket)]
    assert len({file.name for file in files}) == len({file.name.split("_")[1] for file in files})
    restored = Counter(file.name for file in files if not file.name.startswith("new"))
    assert min(restored.values()) >= 2  # a third is made if an instance restarts during `refill`
    flags = subprocess.check_output(["lsattr", *files], text=True).splitlines()
    assert all("S" in line.split()[0] for line in flags), "writes go to the disk at once"


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_restic_and_tar_get_a_file_out_of_a_backup(service: Service, backup: Backup) -> None:
    (maker,) = (each["instance"] for each in listed(service) if each["id"] == backup.id)
    repository = service.log_file.parent / "archive" / service.name / maker / "nightly"
    script = f"restic --repo {repository} dump {backup.id} /nightly | tar -xO buckets/files/large"
    variables = {**os.environ, "RESTIC_PASSWORD": "another"}
    content = subprocess.check_output(("bash", "-o", "pipefail", "-c", script), env=variables)
    assert (len(content), sha256(content).hexdigest() in backup.versions.values()) == (
        30 * MB,
        True,
    )


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_all_instances_return_to_a_backup(service: Service, backup: Backup) -> None:
    holdfast(service.url, "backup", "verify", backup.id)
    wait_complete(service, "verify-nightly")
    assert [each["verified"] for each in listed(service) if each["id"] == backup.id] == [True]
    gateway = patient(service)
    for name, version in backup.versions:
        gateway.remove_object("files", name, version_id=version)
    store(gateway, "later", "1", b"1")

    later = change_volumes(service, "restore", backup.id, "--yes-all", "seaweedfs")
    backup.must_be_in(service)
    must_have_two_copies(service)

    restored = change_volumes(service, "volumes", "restore", later, "--yes")
    assert (versions(service), kept(patient(service), "later")) == ({}, {1})
    change_volumes(service, "volumes", "restore", restored, "--yes")
    backup.must_be_in(service)


def known_members(service: Service, name: str, _host: str) -> dict[str, str]:
    """Return the members of etcd, the masters that vote, and the volume servers."""
    script = """import weed_cluster as c
print("etcd", *c.masters()); print("volumes", *c.volumes(c.masters()), flush=True)
c.administer("cluster.raft.ps")"""
    told = holdfast(service.url, "exec", name, "--", "python3", "-c", script)
    etcd, volumes, *raft = told.splitlines()
    found = harness.named(service, "seaweedfs", "etcd", etcd.split()[1:])
    found |= harness.named(service, "seaweedfs", "volume server", volumes.split()[1:])
    masters = re.findall(r"([\d.]+):9333", " ".join(raft))
    assert len(set(masters)) == 3, told
    return found | harness.named(service, "seaweedfs", "master", masters)


def master(service: Service) -> str:
    """Return the instance whose master leads."""
    for name, host in harness.hosts_of(service, "seaweedfs").items():
        if "_is_leader 1\n" in requests.get(f"http://{host}:9327/metrics", timeout=5).text:
            return name
    raise AssertionError("no master leads")


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1800)
def test_instances_move_under_load(service: Service) -> None:
    patient(service).make_bucket("moving")
    view = partial(known_members, service)
    with Writes(lambda: putting(service, "moving"), ERRORS) as writes:
        harness.move_all(service, "seaweedfs", writes, view, lambda: master(service))
    found = (kept(client(service, address), "moving") for address in gateways(service))
    writes.judge("seaweedfs", set.intersection(*found))
    wait_until("no object lacks a copy", lambda: lacking_copies(service) == 0)


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_no_acknowledged_object_is_lost(service: Service) -> None:
    def release() -> str:
        return inside(service, "./weed version 2>/dev/null").split()[2]

    restored = versions(service)
    store(patient(service), BUCKET, "1", b"1")
    harness.survive(service, lambda: "seaweedfs-0", release)
    assert [kept(client(service, address)) for address in gateways(service)] == [{1}] * 3
    wait_until("no object lacks a copy", lambda: lacking_copies(service) == 0)
    assert versions(service) == restored


@pytest.mark.slow
def test_strangers_are_refused(service: Service) -> None:
    with pytest.raises(MinioException):
        client(service, gateways(service)[0], "wrong").list_buckets()


@pytest.mark.slow
@pytest.mark.long
@pytest.mark.timeout(1800)
def test_a_new_service_begins_with_a_backup(service: Service, backup: Backup) -> None:
    before = harness.running_tasks(service), versions(service)
    with harness.copied(service, backup.id, {"secret-key": KEY}, NODE_COUNT="4") as copy:
        backup.must_be_in(copy)
        must_have_two_copies(copy)
        store(patient(copy), "files", "large", b"only in the copy")
    assert (harness.running_tasks(service), versions(service)) == before
