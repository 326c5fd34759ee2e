"""Root follows no link that a task could have made."""

import os
import stat

import pytest

from holdfast_executor import interpreter, safe_files, secret_files, templates
from holdfast_executor.containers.runner import make_mount_point
from holdfast_executor.contract.confidential import Secret
from holdfast_executor.contract.launch import ConfigTemplate
from holdfast_executor.output import RotatingFile
from holdfast_executor.volumes.paths import Volumes

pytestmark = pytest.mark.skipif(os.geteuid() != 0, reason="needs root")
NOBODY = 65534
PLANTED = {"link": os.symlink, "hard link": os.link, "pipe": lambda _, path: os.mkfifo(path)}


class Pod:
    """A sandbox whose volume is a link, as the posix launcher makes it."""

    def __init__(self, folder):
        self.sandbox, self.volume, self.outside = (folder / n for n in ("run", "volume", "etc"))
        for each in (self.sandbox, self.volume, self.outside):
            each.mkdir(0o755)
        (self.outside / "file").write_text("of root")
        (self.sandbox / "data").symlink_to(self.volume)
        self.volumes = Volumes(str(self.sandbox), ["data"])

    def config(self, dest):
        templates.write(str(self.sandbox), [ConfigTemplate("c", "new", dest)], {}, self.volumes)

    def untouched(self):
        return {each.name: each.read_text() for each in self.outside.iterdir()} == {
            "file": "of root"
        }


@pytest.fixture
def pod(tmp_path):
    return Pod(tmp_path)


@pytest.mark.parametrize("kind", PLANTED)
def test_a_config_replaces_what_leads_elsewhere(pod, kind):
    PLANTED[kind](pod.outside / "file", pod.volume / "conf")
    pod.config("data/conf")
    assert pod.untouched()
    assert (pod.volume / "conf").read_text() == "new"


@pytest.mark.parametrize("owner", [0, NOBODY])
@pytest.mark.parametrize("link", ["data/etc", "etc"])
def test_nothing_is_written_through_a_link_to_a_folder(pod, link, owner):
    (pod.sandbox / link).symlink_to(pod.outside)
    os.lchown(pod.sandbox / link, owner, owner)
    for dest in (f"{link}/file", f"{link}/deeper/file"):
        with pytest.raises(templates.ConfigError, match="etc is a link"):
            pod.config(dest)
        with pytest.raises(secret_files.SecretFileError):
            secret_files.write(str(pod.sandbox), [Secret("s", "", dest, b"new")], pod.volumes)
    with pytest.raises(OSError, match="is a link"):
        make_mount_point(str(pod.sandbox), f"{link}/new", is_file=True)
    assert pod.untouched()


def test_a_link_in_a_folder_of_another_user_is_not_followed_whoever_owns_it(pod):
    (pod.volume / "private").mkdir()
    (pod.volume / "etc").symlink_to("private")
    os.chown(pod.volume, NOBODY, NOBODY)
    with pytest.raises(templates.ConfigError, match="is a link"):
        pod.config("data/etc/file")


def test_a_volume_stays_where_the_agent_has_put_it(pod):
    (pod.sandbox / "data").unlink()
    (pod.sandbox / "data").symlink_to(pod.outside)
    pod.config("data/file")
    assert pod.untouched()
    assert (pod.volume / "file").read_text() == "new"


def test_links_of_archives_and_of_the_machine_are_followed(pod, tmp_path):
    (pod.sandbox / "app-1.0").mkdir()
    (pod.sandbox / "app").symlink_to("app-1.0")
    pod.config("app/conf/file")
    assert (pod.sandbox / "app-1.0/conf/file").read_text() == "new"
    (tmp_path / "alias").symlink_to(pod.outside)
    pod.config(str(tmp_path / "alias/file"))
    assert (pod.outside / "file").read_text() == "new"


@pytest.mark.parametrize("kind", PLANTED)
def test_output_goes_only_to_files_of_its_own(pod, kind):
    for name in ("server.stdout", ".server.stdout.times"):
        PLANTED[kind](pod.outside / "file", pod.sandbox / name)
    output = RotatingFile(str(pod.sandbox / "server.stdout"))
    output.write(b"new")
    output.close()
    assert pod.untouched()
    assert (pod.sandbox / "server.stdout").read_text() == "new"


@pytest.mark.parametrize("kind", ["link", "pipe"])
def test_a_file_that_output_names_is_read_only_if_it_is_plain(pod, kind):
    (pod.outside / "file").write_text("#!/private\n")
    PLANTED[kind](pod.outside / "file", pod.volume / "run")
    assert interpreter.missing("data/run: not found", str(pod.sandbox), pod.volumes) == ""


def test_a_pinned_path_stays_when_a_link_takes_its_place(tmp_path):
    (tmp_path / "other").mkdir()
    with safe_files.pinned(str(tmp_path), "data/logs", stat.S_IFDIR) as pinned:
        (tmp_path / "data").rename(tmp_path / "former")
        (tmp_path / "data").symlink_to("other")
        assert os.path.samefile(pinned, tmp_path / "former/logs")
    refused = pytest.raises(safe_files.LinkRefused, match="data is a link")
    with refused, safe_files.pinned(str(tmp_path), "data/logs", stat.S_IFDIR):
        pass
    assert os.listdir(tmp_path / "other") == []


def test_a_copy_has_links_as_links_and_no_pipes(tmp_path):
    (tmp_path / "conf").mkdir(0o750)
    (tmp_path / "conf/file").write_text("text")
    (tmp_path / "conf/link").symlink_to("/etc")
    os.mkfifo(tmp_path / "conf/pipe")
    safe_files.copy(str(tmp_path / "conf"), str(copy := tmp_path / "copy"))
    assert (sorted(os.listdir(copy)), copy.stat().st_mode & 0o777) == (["file", "link"], 0o750)
    assert ((copy / "file").read_text(), os.readlink(copy / "link")) == ("text", "/etc")
