"""The sources and targets that Mesos gets for the mounts of a task."""

import contextlib
import os
import stat
import tempfile
from pathlib import Path
from types import SimpleNamespace

import pytest

from holdfast_executor.containers import mount_paths
from holdfast_executor.containers.mount_paths import COPIED, COPYING, prepared_volumes
from holdfast_executor.contract.entry import Entry
from holdfast_executor.contract.launch import ContractError, TaskLaunch
from holdfast_executor.contract.mounts import Mount
from holdfast_executor.linux.mounted_folder import drop_lost_and_found
from holdfast_executor.process import fork_call
from holdfast_executor.volumes.paths import Volumes


@pytest.fixture
def top():
    """Unlike pytest's own folder, this one lets another user pass."""
    with tempfile.TemporaryDirectory() as folder:
        os.chmod(folder, 0o755)
        yield Path(folder)


@contextlib.contextmanager
def without_root(site):
    """Continue as a `scheduler.user` who owns the sandbox, and to whom mode 0 closes a folder."""
    user = os.geteuid()
    for path in (site.data, site.data.parent):
        os.chown(path, user or 65534, -1)
    os.seteuid(user or 65534)
    try:
        yield
    finally:
        os.seteuid(user)


def add_links(image, links):
    for link, target in links.items():
        (image / link).parent.mkdir(parents=True, exist_ok=True)
        (image / link).symlink_to(target)


@pytest.fixture
def site(top):
    image, sandbox = top / "image", top / "sandbox"
    (image / "db").mkdir(parents=True)
    (sandbox / "data").mkdir(0o700, parents=True)

    def volumes(*mounts, replicated=(), workdir=None, shares_pids=False):
        launch = TaskLaunch(
            "true",
            {},
            container={
                "mesos": {"image": {"docker": {"name": "db"}}},
                "linux_info": {"share_pid_namespace": shares_pids},
            },
            mounts=tuple(Mount(*each) for each in mounts),
            entry=workdir and Entry(config={"WorkingDir": workdir}),
        )
        plan = SimpleNamespace(
            mark="mark",
            environment={},
            launch=TaskLaunch.decode(launch.encode()),
            sandbox=str(sandbox),
            volumes=Volumes(str(sandbox), ["data"]),
            in_subfolders=(),
            replicated=replicated,
        )
        return prepared_volumes(plan, str(image))

    def targets(*mounts, **options):
        return [each["container_path"] for each in volumes(*mounts, **options)]

    return SimpleNamespace(image=image, data=sandbox / "data", targets=targets, volumes=volumes)


def test_links_are_resolved_in_the_container_and_outer_mounts_come_first(site):
    (site.image / "a").symlink_to("/db/inner")
    (site.data / "out").symlink_to("../../../srv")
    found = site.targets(("a", "/a"), ("b", "/db/out/b"), ("data", "/db"))
    assert found == ["/db", "/db/inner", "/srv/b"]


@pytest.mark.parametrize(("link", "why"), [("/", "itself"), ("a", "loop"), ("db", "would hide")])
def test_links_to_bad_targets_are_refused(site, link, why):
    (site.image / "a").symlink_to(link)
    with pytest.raises(OSError, match=why):
        site.targets(("data", "/a"), ("b", "/db"))
    assert not os.listdir(site.data)


@pytest.mark.parametrize("source", ["data", "data/inner"])
def test_a_child_of_the_executor_fills_a_volume(site, tmp_path, source):
    (site.image / "db/seed").touch()
    with (tmp_path / "result").open("w") as result:
        os.waitpid(fork_call(lambda: str(site.targets((source, "/db"))), result.fileno()), 0)
    assert os.listdir(site.data.parent / source) == ["seed"]


@pytest.mark.parametrize(
    ("link", "target", "why"),
    [
        (".holdfast", "/root", "place of /.holdfast,"),
        (".holdfast/lib", "/root", "place of /.holdfast,"),
        (".holdfast-volumes", "db", "place of /.holdfast-volumes,"),
        ("mnt", "/root", "from /mnt/mesos/sandbox to the agent's own files"),
        ("mnt", "db/../../root", "to the agent's own files"),
        ("etc", "/root", "from /etc to the agent's own files"),
        ("db/logs", "/root", "from /db/logs to the agent's own files"),
        ("proc", "db/p", "link in the place of /proc,"),
        ("sys", "elsewhere", "link in the place of /sys,"),
        ("dev", "elsewhere", "link in the place of /dev,"),
        ("mnt", "proc/self/root/srv", "from /mnt/mesos/sandbox into the mount at /proc"),
        ("mnt", "proc/self/root/../../../srv", "into the mount at /proc"),
        ("mnt", "db", "into the mount at /db"),
        ("etc", "dev/fd/3", "from /etc into the mount at /dev"),
        ("etc", "mnt/mesos/sandbox/data", "into the mount at /mnt/mesos/sandbox"),
    ],
)
def test_an_image_that_leads_the_agent_astray_is_refused(site, link, target, why):
    (site.image / link).parent.mkdir(exist_ok=True)
    (site.image / link).symlink_to(target)
    (site.data / "rows").touch()
    with pytest.raises(OSError, match=why):
        site.targets(("data", "/db"), ("logs", "/db/logs"))


def test_the_links_of_ordinary_images_are_accepted(site):
    usual = {"var/run": "/run", "var/lock": "../run/lock", "lib": "usr/lib", "run/shm": "/dev/shm"}
    others = {"etc/mtab": "../proc/mounts", "dev/fd": "/proc/self/fd", "mnt": "var/mnt"}
    add_links(site.image, {**usual, **others})
    paths = ("/var/run/db", "/var/lock/db", "/lib/db", "/run/shm")
    found = site.targets(*(("data", path) for path in paths), workdir="/var/run/db")
    assert found == ["/dev/shm", "/run/db", "/run/lock/db", "/usr/lib/db"]


@pytest.mark.parametrize(
    ("links", "why"),
    [
        ({"a": "/dev/fd/3/srv"}, "may lead out of the container"),
        ({"a": "sys/class/net"}, "may lead out of the container"),
        ({"a": "/var/mnt/mesos/sandbox/data", "mnt": "var/mnt"}, "from the sandbox to the mount"),
    ],
)
def test_a_link_does_not_lead_a_volume_into_a_mount_of_mesos(site, links, why):
    add_links(site.image, links)
    with pytest.raises(OSError, match=why):
        site.targets(("data", "/a"))


@pytest.mark.parametrize("mode", [0, 0o444])
@pytest.mark.parametrize("link", [".holdfast/lib", "mnt/mesos", "db/inner"])
def test_a_closed_folder_hides_no_link(site, link, mode):
    add_links(site.image, {link: "/srv"})
    (site.image / link).parent.chmod(mode)
    with without_root(site), pytest.raises(PermissionError):
        site.targets(("data", "/db/inner"))


def test_a_closed_folder_matters_only_on_the_way_to_a_mount_point(site):
    for name in ("root", "db"):
        (site.image / name).mkdir(exist_ok=True)
        (site.image / name).chmod(0)
    with without_root(site):
        assert site.targets(("data", "/db"), workdir="/root/app") == ["/db"]
        with pytest.raises(PermissionError):
            site.targets(("data", "/db"), workdir="/root/app", shares_pids=True)


def test_links_on_a_replicated_volume_are_read_in_the_sandbox(site, top, monkeypatch):
    (top / "closed").mkdir(0)
    monkeypatch.setattr(mount_paths, "_mount_of_driver", lambda _: str(top / "closed/mount"))
    (site.data / "logs").symlink_to("/srv")
    with without_root(site):
        found = site.targets(("data", "/db"), ("logs", "/db/logs"), replicated=["data"])
    assert found == ["/db", "/srv"]


@pytest.mark.parametrize(
    "workdir",
    ["/proc/1/root/srv", "proc/1/cwd", "/app/srv", "/dev/fd/3", "/db/out", "/proc/1/root/../../.."],
)
def test_a_workdir_that_may_leave_the_container_is_refused(site, workdir):
    add_links(site.image, {"app": "/proc/1/root", "dev/fd": "/db"})
    (site.data / "out").symlink_to("/proc/1/root")
    with pytest.raises(OSError, match=r"WORKDIR .* may leave the container"):
        site.targets(("data", "/db"), workdir=workdir)


@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_a_workdir_may_be_a_link_of_the_server(site):
    (site.data / "current").symlink_to("release")
    os.lchown(site.data / "current", 999, 999)
    assert site.targets(("data", "/db"), workdir="/db/current") == ["/db"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root creates device nodes")
def test_a_volume_gets_no_device_nodes(site):
    (site.image / "db/inner").mkdir()
    (site.image / "db/inner/rows").touch()
    os.mknod(site.image / "db/null", stat.S_IFCHR | 0o600, os.makedev(1, 3))
    os.mknod(site.image / "db/inner/disk", stat.S_IFBLK | 0o600, os.makedev(240, 0))
    site.targets(("data", "/db"))
    assert sorted(each.name for each in site.data.rglob("*")) == ["inner", "rows"]


@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
def test_a_link_of_a_server_does_not_choose_a_target(site):
    (site.data / "logs").symlink_to("/bin")
    os.lchown(site.data / "logs", 999, 999)
    with pytest.raises(OSError, match="/db/logs is a link that a task could have made"):
        site.targets(("data", "/db"), ("logs", "/db/logs"))


def test_a_source_stays_in_the_sandbox(site):
    (site.data / "logs").symlink_to(site.image)
    with pytest.raises(OSError, match="leads through a link"):
        site.targets(("data/logs", "/logs"))
    with pytest.raises(ContractError, match="cannot be mounted"):
        site.targets(("../image", "/logs"))


@pytest.mark.parametrize(
    ("left", "expected"),
    [
        ([], ["a", "b"]),
        (["lost+found"], ["a", "b"]),
        ([f"{COPYING}/a"], ["a", "b"]),
        (["a", f"{COPIED}/b"], ["a", "b"]),
        (["rows"], ["rows"]),
        (["lost+found/12"], ["lost+found"]),
    ],
)
def test_only_an_empty_volume_gets_the_files_of_the_image(site, left, expected):
    for path in (site.image / "db/a", site.image / "db/b", *(site.data / each for each in left)):
        path.mkdir(parents=True)
    drop_lost_and_found(str(site.data))
    site.targets(("data", "/db"))
    assert sorted(os.listdir(site.data)) == expected


@pytest.mark.skipif(os.geteuid() != 0, reason="only root changes owners")
@pytest.mark.parametrize(
    ("owner", "of_image", "expected"),
    [
        (0, (999, 0o1777), (999, 0o700)),
        (0, (0, 0o755), (0, 0o711)),
        (0, (0, 0o775), (0, 0o775)),
        (70, (999, 0o755), (70, 0o711)),
        (70, (70, 0o1777), (70, 0o700)),
        (70, (0, 0o755), (70, 0o700)),
    ],
)
def test_a_volume_of_root_gets_the_owner_of_the_images_folder(site, owner, of_image, expected):
    os.chown(site.data, owner, 0)
    os.chown(site.image / "db", of_image[0], 0)
    (site.image / "db").chmod(of_image[1])
    site.targets(("data", "/db"))
    assert (site.data.stat().st_uid, site.data.stat().st_mode & 0o7777) == expected


def test_the_mount_of_the_driver_is_found_without_entering_its_folder(site, monkeypatch):
    rows = [("/", "/other", "rbd1"), ("/a", "/part", "rbd0"), ("/", "/closed/mount", "rbd0")]
    rows.append(("/", str(site.data), "rbd0"))
    table = [SimpleNamespace(root=root, point=at, device=device) for root, at, device in rows]
    monkeypatch.setattr(mount_paths, "read_mounts", lambda: table)
    (volume,) = site.volumes(("data/db", "/db"), replicated=["data"])
    assert volume["source"]["host_path"]["path"] == "/closed/mount/db"
