"""Locking and downloading the programs of runtimes, from a web server on this machine."""

import hashlib
import io
import json
import tarfile
from dataclasses import replace

import pytest
from click.testing import CliRunner

from holdfast.conda.cache import FetchError
from holdfast_package.__main__ import main
from holdfast_package.runtimes import archive, bundle, lock
from holdfast_package.runtimes.recipes import RECIPES
from holdfast_package.tools import BuildError
from tests.web_server import answering


def packed(files, kind="gz"):
    result = io.BytesIO()
    with tarfile.open(fileobj=result, mode=f"w:{kind}") as tar:
        for name, text in files.items():
            info = tarfile.TarInfo(name)
            info.size, info.mode = len(text), 0o755
            tar.addfile(info, io.BytesIO(text.encode()))
    return result.getvalue()


def texts(path):
    with tarfile.open(path) as tar:
        return {one.name: tar.extractfile(one).read().decode() for one in tar if not one.isdir()}


ETCD = packed({f"etcd-v3/{name}": name for name in ("etcd", "etcdctl", "etcdutl", "README.md")})
LOCKED = lock.Entry(release=hashlib.sha256(ETCD).hexdigest())


@pytest.fixture(autouse=True)
def web(tmp_path, monkeypatch):
    with answering() as server:
        server.status = 404
        for name in ("XDG_CACHE_HOME", "RATTLER_CACHE_DIR"):
            monkeypatch.setenv(name, str(tmp_path / "cache"))
        monkeypatch.setenv("HOLDFAST_CONDA_FORGE", f"{server.url}/mirror")
        url = server.url + "/v{0}/etcd-v{0}.tar.gz"
        monkeypatch.setitem(RECIPES, "etcd", replace(RECIPES["etcd"], release=url))
        yield server


def publish(web, name, version, *programs, glibc="2.17"):
    """Add a package to the mirror."""
    paths = json.dumps({"paths": [{"_path": one} for one in programs]})
    about = {"info/paths.json": paths, "info/licenses/COPYING": "free", "info/recipe/a": "source"}
    content = packed(about | dict.fromkeys(programs, version), "bz2")
    file = f"{name}-{version}-0.tar.bz2"
    index = json.loads(web.pages.get("/mirror/linux-64/repodata.json", '{"packages": {}}'))
    index["packages"][file] = {
        **{"name": name, "version": version, "build": "0", "build_number": 0, "subdir": "linux-64"},
        **{"depends": [f"__glibc >={glibc}"], "license": "GPL-3.0-only"},
        "sha256": hashlib.sha256(content).hexdigest(),
    }
    web.pages[f"/mirror/linux-64/{file}"] = content
    web.pages["/mirror/linux-64/repodata.json"] = json.dumps(index).encode()
    web.pages["/mirror/noarch/repodata.json"] = b'{"packages": {}}'


def renewed(tmp_path, former, *names):
    path = tmp_path / "lock.json"
    path.write_text(json.dumps({name: {} for name in former}))
    lock.renew(names, path)
    assert "127.0.0.1" not in path.read_text()
    return lock.read(path)


def test_renewing_replaces_a_tool_and_keeps_the_versions_of_a_server(web, tmp_path):
    publish(web, "rsync", "3.5", "bin/rsync", "bin/other")
    publish(web, "rsync", "3.6", "bin/rsync", glibc="2.28")
    publish(web, "valkey-server", "9.2", "bin/valkey-server", "bin/valkey-cli")
    entries = renewed(tmp_path, ["rsync-3.4", "valkey-9.1"], "rsync", "valkey")
    assert list(entries) == ["rsync-3.5", "valkey-9.1", "valkey-9.2"]
    assert texts(archive.build("valkey-9.2", entries["valkey-9.2"]))["bin/redis-sentinel"] == "9.2"
    files = texts(archive.build("rsync-3.5", entries["rsync-3.5"]))
    assert [name for name in files if name.startswith("bin/")] == ["bin/rsync"]
    assert (files["licenses/rsync/COPYING"], files["licenses/rsync/recipe/a"]) == ("free", "source")


def test_a_locked_server_changes_only_when_its_version_is_named(web, tmp_path):
    publish(web, "valkey-server", "9.2")
    assert not renewed(tmp_path, ["valkey-9.2"], "valkey")["valkey-9.2"].packages
    assert renewed(tmp_path, ["valkey-9.2"], "valkey-9.2")["valkey-9.2"].packages
    with pytest.raises(FetchError, match=r"conda-forge lacks valkey-server 9\.3"):
        renewed(tmp_path, [], "valkey-9.3")


def test_a_changed_package_is_refused(web, tmp_path):
    publish(web, "rsync", "3.5", "bin/rsync")
    entry = renewed(tmp_path, [], "rsync")["rsync-3.5"]
    publish(web, "rsync", "3.5", "bin/rsync", "bin/more")
    with pytest.raises(FetchError, match="but the lock file expects"):
        archive.build("rsync-3.5", entry)


def test_the_last_release_is_locked_with_its_published_digest(web, tmp_path):
    for patch in "456":
        sums = f"{'0' * 64}  other.zip\n{patch * 64}  etcd-v3.6.{patch}.tar.gz\n"
        web.pages[f"/v3.6.{patch}/SHA256SUMS"] = sums.encode()
    entries = renewed(tmp_path, ["etcd-3.6.4"], "etcd")
    assert entries == {"etcd-3.6.4": lock.Entry(), "etcd-3.6.6": lock.Entry(release="6" * 64)}
    with pytest.raises(BuildError, match="There is no release"):
        renewed(tmp_path, [], "etcd-3.6.9")
    web.status = 503
    with pytest.raises(BuildError, match="The lock file is unchanged"):
        renewed(tmp_path, ["etcd-3.6.4"], "etcd")


def test_a_release_is_checked_and_downloaded_once(web):
    for pages, cause in (({}, "404"), ({"/v3.6.1/etcd-v3.6.1.tar.gz": b"other"}, "SHA-256")):
        web.pages = pages
        with pytest.raises(FetchError, match=rf"(?s){cause}.*--archive etcd-3\.6\.1=FILE"):
            archive.build("etcd-3.6.1", LOCKED)
    web.pages = dict.fromkeys(web.pages, ETCD)
    for _ in range(2):
        files = texts(archive.build("etcd-3.6.1", LOCKED))
    assert list(files) == ["bin/etcd", "bin/etcdctl", "bin/etcdutl", "licenses/Apache-2.0.txt"]
    assert len(web.asked) == 3


def test_a_supplied_release_is_compared_with_the_lock_file(web, tmp_path, capsys):
    (tmp_path / "file").write_bytes(ETCD)
    for entry, warns in ((LOCKED, False), (lock.Entry(release="0" * 64), True)):
        assert texts(archive.build("etcd-3.6.1", entry, tmp_path / "file"))["bin/etcd"] == "etcd"
        assert ("is not the locked release" in capsys.readouterr().err) == warns
    assert not web.asked
    with pytest.raises(BuildError, match=r"takes etcd-3.* but not etcd\."):
        bundle.archives({"etcd": tmp_path / "file"})


@pytest.mark.parametrize(
    ("content", "said"),
    [(b"<html>", "not a complete"), (ETCD[:90], "not a complete"), (packed({"etcd": ""}), "lacks")],
    ids=["page", "cut", "other"],
)
def test_a_wrong_file_is_named(tmp_path, content, said):
    (tmp_path / "file").write_bytes(content)
    with pytest.raises(BuildError, match=f"file .*{said}"):
        archive.build("etcd-3.6.1", LOCKED, tmp_path / "file")
    with pytest.raises(BuildError, match="file: Invalid JSON"):
        lock.read(tmp_path / "file")


def test_an_unknown_name_gets_the_known_ones():
    done = CliRunner().invoke(main, ["lock", "postgres"])
    assert (done.exit_code, "postgresql" in done.output) == (1, True)


def test_the_lock_file_has_each_series():
    for name, recipe in RECIPES.items():
        for series in recipe.series:
            assert any(runtime.startswith(f"{name}-{series}.") for runtime in lock.read())
