"""The sources and targets that Mesos gets for the mounts of a task."""

import os
from types import SimpleNamespace

import pytest

from holdfast_executor.containers import mount_paths
from holdfast_executor.containers.mount_paths import COPIED, COPYING, prepared_volumes
from holdfast_executor.contract.launch import ContractError, TaskLaunch
from holdfast_executor.contract.mounts import Mount
from holdfast_executor.linux.mounted_folder import drop_lost_and_found
from holdfast_executor.process import fork_call
from holdfast_executor.volumes.paths import Volumes


@pytest.fixture
def site(tmp_path):
    image, sandbox = tmp_path / "image", tmp_path / "sandbox"
    (image / "db").mkdir(parents=True)
    (sandbox / "data").mkdir(0o700, parents=True)

    def volumes(*mounts, replicated=()):
        launch = TaskLaunch("", {}, container={}, mounts=tuple(Mount(*each) for each in mounts))
        plan = SimpleNamespace(
            mark="mark",
            launch=TaskLaunch.decode(launch.encode()),
            sandbox=str(sandbox),
            volumes=Volumes(str(sandbox), ["data"]),
            in_subfolders=(),
            replicated=replicated,
        )
        return prepared_volumes(plan, str(image))

    def targets(*mounts):
        return [each["container_path"] for each in volumes(*mounts)]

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
    ],
)
def test_an_image_that_leads_the_agent_astray_is_refused(site, link, target, why):
    (site.image / link).parent.mkdir(exist_ok=True)
    (site.image / link).symlink_to(target)
    (site.data / "rows").touch()
    with pytest.raises(OSError, match=why):
        site.targets(("data", "/db"), ("logs", "/db/logs"))


def test_a_relative_link_that_stays_in_the_image_is_accepted(site):
    (site.image / "mnt").symlink_to("db/../db")
    assert site.targets(("data", "/db")) == ["/db"]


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
