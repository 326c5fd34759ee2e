"""What svc.yml may mount at absolute paths, and which updates of that are refused."""

import pytest

from holdfast.agent.backup.mounts import mounts_of
from holdfast.core.launch.containers import task_container
from holdfast.core.launch.mounts import without_absolute_mounts
from holdfast.service.admission.rules import value_at
from holdfast.service.advice import advice
from holdfast.service.changes import refusals
from holdfast.service.encode import to_json, with_all_keys
from holdfast.service.hosted import Hosted
from holdfast.service.model import AccessMode, MountSpec
from holdfast.service.problems import ServiceError
from holdfast.service.volume_kinds import as_replicated
from holdfast_executor.contract.launch import TaskLaunch

DATA = "volume: {path: data, size: 600}"
MOUNTED = "volume: {path: data, mount: /db, size: 600}"
SECRET = "secrets: {a: {secret: a, file: %s}}"
HOST = "host-volumes: {h: {host-path: /srv, container-path: %s}}"
EXTERNAL = "external-volumes: {e: {type: DOCKER, driver-name: d, container-path: %s}}"


def service(*lines, first="image: db"):
    text = "name: db\npods:\n  db:\n" + "".join(f"    {line}\n" for line in (first, *lines))
    return Hosted("db", text, {}, {}).read()


@pytest.mark.parametrize(
    ("path", "name"),
    [("/data", "data"), ("//var/lib/my.db/", "var-lib-my-db"), ("/stdout", "volume-stdout")],
)
@pytest.mark.parametrize("kind", ["ROOT", "MOUNT", "REPLICATED, storage: ceph"])
def test_an_absolute_path_is_short_for_a_name_and_a_mount(path, name, kind):
    rest = f"size: 600, type: {kind}"
    short = service(f"volume: {{path: {path}, {rest}}}")
    assert short == service(f"volume: {{path: {name}, mount: {path}, {rest}}}")
    assert short == service(f"volume: {{path: {name}, {rest}}}", f"mounts: {{{path}: {name}}}")
    assert as_replicated(short.pods[0]).data_mounts == {"/" + path.strip("/"): name}


def test_a_volume_is_named_by_its_mount_and_a_fetched_file_is_no_data():
    spec = service(MOUNTED, "mounts: {/log: data/log/, /a.conf: {from: a.conf, mode: RO}}")
    (pod,) = spec.pods
    assert pod.mounts[0] == MountSpec("a.conf", "/a.conf", AccessMode.RO)
    assert pod.data_mounts == {"/db": "data", "/log": "data/log"}
    assert pod.volume_named("/db/") == pod.volume_named("data") == "data"
    assert value_at(with_all_keys(spec), "pods.db.volumes./db.size") == "600"


def test_earlier_releases_do_not_read_a_secret_at_an_absolute_path():
    spec = service(SECRET % "/run/a", "tasks: {a: {cmd: run, cpus: 1}}")
    assert to_json(spec)["requires"] == ["docker-images"]


@pytest.mark.parametrize(
    ("lines", "message"),
    [
        (["volume: {path: /, size: 1}"], "needs / itself"),
        (["mounts: {/proc/1: a}"], "needs /proc/1 itself"),
        (["mounts: {/.holdfast/lib: a}"], "itself"),
        (["mounts: {/mnt: a}"], "overlaps the sandbox"),
        ([HOST % "/mnt/mesos/sandbox/a"], "overlaps the sandbox"),
        ([SECRET % "/a/../b"], "without '..'"),
        (["mounts: {a: a}"], "expected an absolute path"),
        (["mounts: {/a: ../a}"], "inside the sandbox"),
        (["mounts: {/a: /etc}"], "inside the sandbox"),
        (["mounts: {/" + "a" * 245 + ": a}"], "at most 240"),
        (["volume: {path: /a, mount: /b, size: 1}"], "needs a name as `path`"),
        (["volume: {path: a, mount: , size: 1}"], "volume.mount"),
        ([MOUNTED, "mounts: {/db/: other}"], "already mounted"),
        ([MOUNTED, SECRET % "/db"], "already mounted"),
        ([MOUNTED, EXTERNAL % "/db/inner"], "would hide"),
        ([HOST % "h", "mounts: {/a: h/a}"], "absolute `container-path`"),
    ],
)
def test_bad_mounts_are_refused(lines, message):
    with pytest.raises(ServiceError, match=message):
        service(*lines)


@pytest.mark.parametrize("line", [MOUNTED, SECRET % "/a", HOST % "/a"])
def test_mounts_need_an_image(line):
    with pytest.raises(ServiceError, match="needs a pod with an `image`"):
        service(line, first="tasks: {a: {cmd: run, cpus: 1}}")


@pytest.mark.parametrize(
    ("old", "new", "path"),
    [
        ([MOUNTED], [DATA], "/db"),
        ([MOUNTED], [DATA, "mounts: {/db: data/sub}"], "/db"),
        ([MOUNTED], [MOUNTED, "mounts: {/db/wal: empty}"], "/db/wal"),
        ([EXTERNAL % "/a"], [EXTERNAL % "/b"], "/a"),
        ([HOST % "/a"], [], "/a"),
        ([MOUNTED], [MOUNTED, HOST % "/db/wal, mode: RO"], "/db/wal"),
    ],
)
def test_data_leaves_a_path_only_by_name_or_by_a_rollback(old, new, path):
    (problem,) = refusals(service(*old), service(*new, "remount: [/other]"))
    assert f"`remount: [{path}]`" in problem.message
    assert not refusals(service(*old), service(*new, f"remount: [{path}/]"))
    assert not refusals(service(*old), service(*new), [service(*new)])


@pytest.mark.parametrize(
    ("old", "new"),
    [
        ([DATA], [MOUNTED]),
        ([HOST % "/a"], [HOST % "/a, mode: RO"]),
        ([DATA, "mounts: {/db/17: data/17}"], [MOUNTED]),
        ([MOUNTED, "mounts: {/db/a: a.conf}"], [MOUNTED, "mounts: {/db/a: b.conf}"]),
    ],
)
def test_changes_that_leave_the_data_at_its_path_are_allowed(old, new):
    assert not refusals(service(*old), service(*new))


def test_an_external_volume_of_a_cmd_is_treated_as_in_earlier_releases():
    old, new = (service(EXTERNAL % path, "cmd: run") for path in ("/a", "/b"))
    assert not refusals(old, new)
    assert not old.pods[0].mounts_into_image
    assert service(EXTERNAL % "/a").pods[0].mounts_into_image


@pytest.mark.parametrize(
    ("line", "warns"),
    [
        ("", True),
        ("mounts: {/db: date}", True),
        ("mounts: {/db: data/db}", False),
        ("args: [--dir, /mnt/mesos/sandbox/data]", False),
        ("derived-env: {DIR: /mnt/mesos/sandbox/data/db}", False),
        ("args: [sh, -c, 'cd $MESOS_SANDBOX; run --dir=data']", False),
        ("args: [--no-sandbox, data]", True),
        ("args: [--log, /mnt/mesos/sandbox/data.log]", True),
        ("cmd: run", False),
    ],
)
def test_a_volume_that_the_image_cannot_find_gets_a_warning(line, warns):
    assert any("not mounted" in each.message for each in advice(service(DATA, line))) == warns


def test_the_container_of_a_backup_has_no_live_external_volume_at_its_path():
    """Also in a definition of an earlier release, whose test restores could write to it."""
    (pod,) = service(EXTERNAL % "/a", "cmd: run").pods
    container = task_container("db", pod, 0, pod.tasks[0])
    launch = without_absolute_mounts(TaskLaunch("", {}, container=container))
    (volume,), (mount,) = launch.container["volumes"], mounts_of(launch.environment)
    assert volume["container_path"] == mount.source != mount.target == "/a"
