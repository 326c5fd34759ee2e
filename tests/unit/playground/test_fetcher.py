"""The fetcher, item by item, against files and a small HTTP server of the test's own.

With HOLDFAST_PLAYGROUND_MESOS_PROGRAMS, the same tests also run against the installed fetcher.
"""

import bz2
import gzip
import io
import json
import lzma
import os
import re
import ssl
import stat
import subprocess
import sys
import tarfile
import threading
import zipfile
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from typing import Any

import pytest

from holdfast.engine.fetch_errors import fetch_error, start_error
from holdfast_playground import builds, libcurl, mesos_command, programs
from holdfast_playground.layout import Layout
from tests.cluster.test_api_access import certify

CONTENT = b"#!/bin/sh\necho fetched\n"
INSTALLED = os.environ.get(builds.PROGRAMS_VARIABLE)
PREFIX = re.compile(r"(?m)^([IWE])(?:\d{4})?\d{4} \d\d:\d\d:\d\d\.\d{6} +\d+ fetcher\.cpp:\d+\]")
"""What glog writes before a text. It has the year from glog 0.5 on."""


@dataclass(frozen=True)
class Fetcher:
    """Runs a fetcher as the agent does."""

    program: Path
    sandbox: Path

    def run(
        self, *items: dict[str, Any], env: dict[str, str] | None = None, **info: Any
    ) -> subprocess.CompletedProcess[str]:
        text = json.dumps({"sandbox_directory": str(self.sandbox), "items": items, **info})
        variables = {"MESOS_FETCHER_INFO": text, "LIBPROCESS_IP": "127.0.0.1", "PATH": os.defpath}
        return subprocess.run(
            [self.program],
            env=variables | (env or {}),
            umask=0o022,
            capture_output=True,
            text=True,
            check=False,
            timeout=60,
        )

    def succeeds(self, *items: dict[str, Any], **info: Any) -> str:
        """Return the output on stderr."""
        done = self.run(*items, **info)
        assert (done.returncode, done.stdout) == (0, ""), done.stderr
        return done.stderr

    def fails(self, wanted: dict[str, Any], **info: Any) -> str:
        """Return the reason in the last line."""
        done = self.run(wanted, **info)
        line = PREFIX.sub(r"\1", done.stderr).splitlines()[-1]
        beginning = f"E EXIT with status 1: Failed to fetch '{wanted['uri']['value']}': "
        assert (done.returncode, line[: len(beginning)]) == (1, beginning), done.stderr
        return line.removeprefix(beginning)

    def files(self) -> dict[str, str]:
        """Return the mode of everything in the sandbox, by its path."""
        return {
            str(path.relative_to(self.sandbox)): stat.filemode(path.lstat().st_mode)
            for path in self.sandbox.rglob("*")
        }


@pytest.fixture(scope="module")
def launcher_dirs(tmp_path_factory: pytest.TempPathFactory) -> dict[str, Path]:
    layout = Layout(tmp_path_factory.mktemp("playground"))
    mesos_command.write_launcher_programs(layout, "/no/library.so")
    installed = (
        {"installed": Path(programs.find(Path(INSTALLED)).launcher_dir)} if INSTALLED else {}
    )
    return {"stand-in": layout.launcher, **installed}


@pytest.fixture(params=["stand-in", "installed"] if INSTALLED else ["stand-in"])
def fetcher(
    request: pytest.FixtureRequest, launcher_dirs: dict[str, Path], sandbox: Path
) -> Fetcher:
    return Fetcher(launcher_dirs[request.param] / programs.FETCHER, sandbox)


@pytest.fixture
def stand_in(launcher_dirs: dict[str, Path], sandbox: Path) -> Fetcher:
    return Fetcher(launcher_dirs["stand-in"] / programs.FETCHER, sandbox)


@pytest.fixture
def sandbox(tmp_path: Path) -> Path:
    directory = tmp_path / "sandbox"
    directory.mkdir()
    return directory


@pytest.fixture
def source(tmp_path: Path) -> Path:
    path = tmp_path / "tool.sh"
    path.write_bytes(CONTENT)
    return path


class Files(BaseHTTPRequestHandler):
    """/file, /moved (to it), /nowhere, /short (ends early), /stalled (never ends); else 404."""

    requests: list[str]

    def do_GET(self) -> None:
        self.requests.append(self.path)
        name = self.path.partition("?")[0]
        if name == "/moved":
            self.send_response(302)
            self.send_header("Location", "/file")
            self.send_header("Content-Length", "0")
            self.end_headers()
        elif name == "/nowhere":
            self.send_error(302)
        elif name in ("/file", "/short", "/stalled"):
            self.send_response(200)
            more = 0 if name == "/file" else 10
            self.send_header("Content-Length", str(len(CONTENT) + more))
            self.end_headers()
            if name == "/stalled":
                self.server.release.wait(30)  # type: ignore[attr-defined]
            else:
                self.wfile.write(CONTENT)
        else:
            self.send_error(404)

    def log_message(self, format: str, *args: object) -> None:
        """Quiet."""


@contextmanager
def serving(tls: ssl.SSLContext | None = None) -> Iterator[str]:
    Files.requests = []
    with ThreadingHTTPServer(("127.0.0.1", 0), Files) as http_server:
        http_server.release = threading.Event()  # type: ignore[attr-defined]
        if tls:
            http_server.socket = tls.wrap_socket(http_server.socket, server_side=True)
        thread = threading.Thread(target=http_server.serve_forever, args=(0.01,))
        thread.start()
        try:
            yield f"{'https' if tls else 'http'}://127.0.0.1:{http_server.server_address[1]}"
        finally:
            http_server.release.set()  # type: ignore[attr-defined]
            http_server.shutdown()
            thread.join()


@pytest.fixture
def server() -> Iterator[str]:
    with serving() as url:
        yield url


def item(value: str, action: str = "BYPASS_CACHE", **uri: Any) -> dict[str, Any]:
    cached = {} if action == "BYPASS_CACHE" else {"cache_filename": "c1-" + Path(value).name}
    return {"action": action, "uri": {"value": value, "extract": False, **uri}, **cached}


@pytest.mark.parametrize("form", ["{}", "file://{}", "file://localhost{}", "  {}"])
def test_local_files(fetcher: Fetcher, sandbox: Path, source: Path, form: str) -> None:
    fetcher.succeeds(item(form.format(source)))
    assert (sandbox / "tool.sh").read_bytes() == CONTENT


@pytest.mark.parametrize(("mode", "copied"), [(0o600, "-rw-------"), (0o4777, "-rwxr-xr-x")])
def test_local_files_keep_their_permissions(
    fetcher: Fetcher, source: Path, mode: int, copied: str
) -> None:
    source.chmod(mode)
    fetcher.succeeds(item(str(source)))
    assert fetcher.files() == {"tool.sh": copied}


def test_relative_paths_start_at_frameworks_home(fetcher: Fetcher, source: Path) -> None:
    fetcher.succeeds(item("tool.sh"), frameworks_home=str(source.parent))
    assert list(fetcher.files()) == ["tool.sh"]
    assert "the Mesos framework home was not specified" in fetcher.fails(item("tool.sh"))


def test_an_executable_is_not_unpacked(fetcher: Fetcher, source: Path) -> None:
    fetcher.succeeds(item(str(source), executable=True, extract=True, output_file="a.tgz"))
    assert fetcher.files() == {"a.tgz": "-rwxr-xr-x"}


def test_output_file_makes_its_directories(fetcher: Fetcher, sandbox: Path, source: Path) -> None:
    fetcher.succeeds(item(str(source), output_file="bin/sub/run"))
    assert (sandbox / "bin/sub/run").read_bytes() == CONTENT


@pytest.mark.parametrize("name", ["../out", "a/../../out", ".."])
def test_output_file_stays_in_the_sandbox(stand_in: Fetcher, source: Path, name: str) -> None:
    assert "leads out of the sandbox" in stand_in.fails(item(str(source), output_file=name))


@pytest.mark.parametrize(
    ("path", "name"),
    [
        ("/file", "file"),
        ("/moved", "moved"),
        ("/file?version=2#top", "file?version=2#top"),
        ("/file?sig=a/b", "b"),
    ],
)
def test_the_name_follows_the_last_slash(
    fetcher: Fetcher, server: str, path: str, name: str
) -> None:
    fetcher.succeeds(item(server + path))
    assert fetcher.files() == {name: "-rw-r--r--"}
    assert (fetcher.sandbox / name).read_bytes() == CONTENT


def test_the_lines_of_a_download(fetcher: Fetcher, sandbox: Path, server: str) -> None:
    url = f"{server}/file"
    first, *lines = PREFIX.sub(r"\1", fetcher.succeeds(item(url, extract=True))).splitlines()
    assert json.loads(first.removeprefix("I Fetcher Info: "))["items"][0]["uri"]["value"] == url
    assert lines == [
        f"I Fetching URI '{url}'",
        f"I Fetching '{url}' directly into the sandbox directory",
        f"I Downloading resource from '{url}' to '{sandbox}/file'",
        "W Copying instead of extracting resource from URI with 'extract' flag, because it does"
        f" not seem to be an archive: {url}",
        f"I Fetched '{url}' to '{sandbox}/file'",
        f"I Successfully fetched all URIs into '{sandbox}'",
    ]


@pytest.mark.parametrize(
    ("name", "reason", "left"),
    [
        ("absent", ", received HTTP return code 404", b"Error code: 404"),
        ("nowhere", ", received HTTP return code 302", b"Error code: 302"),
        ("short", ": Transferred a partial file", CONTENT),
    ],
)
def test_http_failures_leave_what_has_arrived(
    fetcher: Fetcher, server: str, name: str, reason: str, left: bytes
) -> None:
    assert fetcher.fails(item(f"{server}/{name}")) == f"Error downloading resource{reason}"
    assert left in (fetcher.sandbox / name).read_bytes()


@pytest.mark.slow
def test_a_stalled_download_ends(fetcher: Fetcher, server: str) -> None:
    reason = fetcher.fails(item(f"{server}/stalled"), stall_timeout={"nanoseconds": 10**9})
    assert reason == "Error downloading resource: Timeout was reached"


def test_no_usual_variable_adds_an_authority(
    fetcher: Fetcher, stand_in: Fetcher, tmp_path: Path
) -> None:
    authority, tls = tmp_path / "authority.pem", ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(*certify("127.0.0.1", authority, tmp_path))
    usual = ("SSL_CERT_FILE", "CURL_CA_BUNDLE", "LIBPROCESS_SSL_CA_FILE")
    with serving(tls) as url:
        wanted = item(f"{url}/file")
        assert "certificate" in fetcher.fails(wanted, env=dict.fromkeys(usual, str(authority)))
        stand_in.succeeds(wanted, env={libcurl.AUTHORITIES: str(authority)})


@pytest.mark.parametrize(
    ("value", "reason"),
    [
        ("hdfs://127.0.0.1:1/file", "Failed to create HDFS client: Hadoop client is not available"),
        ("HTTP://127.0.0.1:1/file", "Failed to create HDFS client"),
        ("http://127.0.0.1:1", "Malformed URI .missing path.: http://127.0.0.1:1$"),
        ("http://127.0.0.1:1/", "Malformed URI"),
        ("http://127.0.0.1:1/folder/", "Error downloading resource: Is a directory$"),
        ("http://127.0.0.1:1/it's", "Illegal characters in URI$"),
        ("http://127.0.0.1:1/file", "Error downloading resource: Could.* connect to server$"),
        ("ftps://127.0.0.1:1/file", "Error downloading resource: Could.* connect to server$"),
        ("file://relative/file", "File URI only supports absolute paths$"),
        ("/no/such/file", "cp failed with status: 256$"),
        ("/usr", "`source` was a directory$"),
    ],
)
def test_what_cannot_be_fetched(fetcher: Fetcher, value: str, reason: str) -> None:
    assert re.match(reason, fetcher.fails(item(value)))


def test_the_scheduler_understands_the_output(fetcher: Fetcher, server: str) -> None:
    url = server.replace("://", "://me:hunter2@")
    good, bad = (item(f"{url}/{name}?token=hunter3") for name in ("file", "absent"))
    assert start_error(fetcher.succeeds(good)) == ""
    told = fetch_error(fetcher.run(good, bad).stderr)
    assert re.fullmatch(r"cannot fetch http://.*/absent\?.*: .* 404", told)
    assert "hunter" not in told
    told = fetch_error(fetcher.run(item("/no/such/file")).stderr)
    assert re.fullmatch("cannot fetch /no/such/file: .*No such file or directory", told)


def tar_with(path: Path, mode: str, *members: tuple[tarfile.TarInfo, bytes]) -> Path:
    with tarfile.open(path, mode) as tar:  # type: ignore[call-overload]
        for info, content in members:
            info.size = len(content)
            tar.addfile(info, io.BytesIO(content))
    return path


def member(name: str, mode: int = 0o644, kind: bytes = tarfile.REGTYPE) -> tarfile.TarInfo:
    info = tarfile.TarInfo(name)
    info.mode, info.type, info.uid, info.gid = mode, kind, 1234, 1234
    return info


@pytest.mark.parametrize(
    ("ending", "mode"),
    [
        ("tar", "w"),
        ("tgz", "w:gz"),
        ("tar.gz", "w:gz"),
        ("tbz2", "w:bz2"),
        ("tar.bz2", "w:bz2"),
        ("txz", "w:xz"),
        ("tar.xz", "w:xz"),
    ],
)
def test_tar_archives(fetcher: Fetcher, tmp_path: Path, ending: str, mode: str) -> None:
    archive = tar_with(tmp_path / f"dist.{ending}", mode, (member("dist/bin/run", 0o755), CONTENT))
    fetcher.succeeds(item(str(archive), extract=True))
    assert (fetcher.sandbox / "dist/bin/run").read_bytes() == CONTENT
    assert (fetcher.sandbox / archive.name).exists()


def zip_with(path: Path, *members: tuple[str, int, bytes]) -> Path:
    with zipfile.ZipFile(path, "w") as packed:
        for name, mode, content in members:
            entry = zipfile.ZipInfo(name)
            entry.external_attr = mode << 16
            packed.writestr(entry, content)
    return path


@pytest.mark.parametrize("name", ["dist.zip", "named-like.tgz"])
def test_zip_archives(fetcher: Fetcher, tmp_path: Path, name: str) -> None:
    members = ("own/", 0o40700, b""), ("own/run", 0o104777, CONTENT), ("run", 0o120777, b"own/run")
    fetcher.succeeds(item(str(zip_with(tmp_path / name, *members)), extract=True))
    expected = {"own": "drwx------", "own/run": "-rwxr-xr-x", "run": "lrwxrwxrwx"}
    assert fetcher.files().items() > expected.items()
    assert (fetcher.sandbox / "run").read_bytes() == CONTENT


def test_a_single_gz_file(fetcher: Fetcher, tmp_path: Path) -> None:
    archive = tmp_path / "data.csv.gz"
    archive.write_bytes(gzip.compress(b"a,b\n"))
    fetcher.succeeds(item(str(archive), extract=True))
    assert (fetcher.sandbox / "data.csv").read_bytes() == b"a,b\n"


def link(name: str, to: str, kind: bytes = tarfile.SYMTYPE) -> tarfile.TarInfo:
    info = member(name, kind=kind)
    info.linkname = to
    return info


def archive_of(folder: Path, members: list[tarfile.TarInfo]) -> dict[str, Any]:
    """Return the item for a tar archive with these members, which are empty."""
    archive = tar_with(folder / "dist.tar", "w", *((each, b"") for each in members))
    return item(str(archive), extract=True)


def test_tar_members_keep_times_but_no_owners_or_special_bits(
    fetcher: Fetcher, sandbox: Path, tmp_path: Path
) -> None:
    members = [member("jre", 0o3555, tarfile.DIRTYPE), link("jre/conf", "/etc/java")]
    members += [member("/jre/java", 0o6777), link("java", "jre/java", tarfile.LNKTYPE)]
    members += [member("pipe", 0o666, tarfile.FIFOTYPE)]
    members += [link("replaced", "../escaped"), member("replaced", 0o600)]
    fetcher.succeeds(archive_of(tmp_path, members))
    expected = {"jre": "dr-xr-xr-x", "jre/conf": "lrwxrwxrwx", "jre/java": "-rwxr-xr-x"}
    expected |= {"java": "-rwxr-xr-x", "pipe": "prw-r--r--", "replaced": "-rw-------"}
    assert fetcher.files().items() > expected.items()
    found = [(sandbox / name).lstat() for name in expected]
    assert {(each.st_uid, each.st_mtime) for each in found} == {(os.geteuid(), 0)}
    assert (sandbox / "jre/conf").readlink() == Path("/etc/java")
    assert not (tmp_path / "escaped").exists()


@pytest.mark.parametrize(
    ("refused", "reason"),
    [
        (member("../escaped"), "write archive header: Path contains '..'"),
        (member("a/../escaped"), "write archive header: Path contains '..'"),
        (link("escaped", "../dist.tar", tarfile.LNKTYPE), "Path contains '..'"),
        (link("escaped", "absent", tarfile.LNKTYPE), "absent' does not exist."),
        (member("grün"), "Pathname can't be converted from UTF-8 to current locale."),
        (link("green", "grün"), "Linkname can't be converted from UTF-8 to current locale."),
    ],
)
def test_refused_tar_members(
    fetcher: Fetcher, sandbox: Path, tmp_path: Path, refused: tarfile.TarInfo, reason: str
) -> None:
    told = fetcher.fails(archive_of(tmp_path, [member("first"), refused]))
    assert told.startswith(f"Failed to extract archive '{sandbox}/dist.tar' to '{sandbox}': ")
    assert told.endswith(reason)
    assert fetcher.files().keys() == {"dist.tar", "first"}
    assert not (tmp_path / "escaped").exists()


def test_nothing_is_written_through_a_link_that_leads_out(
    stand_in: Fetcher, tmp_path: Path
) -> None:
    wanted = archive_of(tmp_path, [link("dir", ".."), member("dir/escaped")])
    assert "leads out of the sandbox" in stand_in.fails(wanted)
    assert not (tmp_path / "escaped").exists()


def test_zip_members_stay_in_the_sandbox(fetcher: Fetcher, tmp_path: Path) -> None:
    archive = zip_with(tmp_path / "dist.zip", ("../escaped", 0o100644, b"x"))
    assert "Path contains '..'" in fetcher.fails(item(str(archive), extract=True))
    assert not (tmp_path / "escaped").exists()


@pytest.mark.parametrize(
    ("ending", "compress"),
    [
        ("tar.gz", gzip.compress),
        ("tar.bz2", bz2.compress),
        ("tar.xz", lzma.compress),
        ("zip", bytes),
        ("gz", gzip.compress),
    ],
)
def test_damaged_archives_fail(
    fetcher: Fetcher, tmp_path: Path, ending: str, compress: Callable[[bytes], bytes]
) -> None:
    archive = tar_with(tmp_path / f"broken.{ending}", "w", (member("big"), os.urandom(100_000)))
    packed = compress(archive.read_bytes())
    archive.write_bytes(packed[: len(packed) // 2])
    assert re.match("Failed to extract .*broken", fetcher.fails(item(str(archive), extract=True)))


def test_the_cache_is_filled_once_and_read_after(
    fetcher: Fetcher, sandbox: Path, tmp_path: Path, server: str
) -> None:
    cache = tmp_path / "cache" / "user"
    for action in ("DOWNLOAD_AND_CACHE", "RETRIEVE_FROM_CACHE", "DOWNLOAD_AND_CACHE"):
        wanted = item(f"{server}/file", action, executable=True)
        fetcher.succeeds(wanted, cache_directory=str(cache))
        assert fetcher.files() == {"file": "-rwxr-xr-x"}
        assert (sandbox / "file").read_bytes() == (cache / "c1-file").read_bytes() == CONTENT
        (sandbox / "file").unlink()
    assert Files.requests == ["/file"]


def test_cached_archives_go_to_the_sandbox_unpacked_only(fetcher: Fetcher, tmp_path: Path) -> None:
    archive = tar_with(tmp_path / "dist.tgz", "w:gz", (member("run"), CONTENT))
    wanted = item(str(archive), "DOWNLOAD_AND_CACHE", extract=True)
    fetcher.succeeds(wanted, cache_directory=str(tmp_path / "cache"))
    assert list(fetcher.files()) == ["run"]


def test_cache_actions_need_a_cache(fetcher: Fetcher, source: Path) -> None:
    assert fetcher.fails(item(str(source), "DOWNLOAD_AND_CACHE")) == "Cache directory not specified"


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can become another user")
def test_root_fetches_as_the_task_s_user(
    fetcher: Fetcher, sandbox: Path, source: Path, tmp_path: Path
) -> None:
    """What the user may not read is not fetched for it, and what is fetched belongs to it."""
    secret = tmp_path / "secret"
    secret.write_text("x")
    secret.chmod(0o600)
    for directory in (tmp_path, *tmp_path.parents):
        if directory.stat().st_uid == 0 and not directory.stat().st_mode & 0o001:
            directory.chmod(0o711)
    os.chown(sandbox, 65534, 65534)
    cache = tmp_path / "cache"
    cached = item(str(source), "DOWNLOAD_AND_CACHE")
    fetcher.succeeds(cached, user="nobody", cache_directory=str(cache))
    assert (sandbox / "tool.sh").stat().st_uid == 65534
    assert (cache / "c1-tool.sh").stat().st_uid == 65534
    assert "Permission denied" in fetch_error(fetcher.run(item(str(secret)), user="nobody").stderr)


def fetch_without_imports(sandbox: Path, *items: dict[str, Any]) -> str:
    """Fetch as a user who cannot read this Python, as one below /root; returns the errors."""
    program = (
        "import sys; from holdfast_playground import fetcher;"
        " fetcher.become = lambda _user: sys.meta_path.clear(); fetcher.main()"
    )
    info = {"sandbox_directory": str(sandbox), "user": "nobody", "items": items}
    package = str(mesos_command.PACKAGE_PARENT)
    return subprocess.run(
        [sys.executable, "-c", program],
        env={"MESOS_FETCHER_INFO": json.dumps(info), "PYTHONPATH": package},
        capture_output=True,
        text=True,
        check=False,
        timeout=30,
    ).stderr


@pytest.mark.parametrize("name", ["dist.tar", "dist.tgz", "dist.tbz2", "dist.txz", "dist.zip"])
def test_archives_for_a_user_who_cannot_read_python(
    sandbox: Path, tmp_path: Path, name: str
) -> None:
    archive = tmp_path / name
    if name == "dist.zip":
        zip_with(archive, ("run", 0o100644, CONTENT))
    else:
        mode = {"dist.tar": "w", "dist.tgz": "w:gz", "dist.tbz2": "w:bz2", "dist.txz": "w:xz"}
        tar_with(archive, mode[name], (member("run"), CONTENT))
    told = fetch_without_imports(sandbox, item(str(archive), extract=True))
    assert (sandbox / "run").exists(), told


def test_other_files_for_a_user_who_cannot_read_python(
    sandbox: Path, tmp_path: Path, server: str
) -> None:
    archive = tmp_path / "data.csv.gz"
    archive.write_bytes(gzip.compress(b"a,b"))
    told = fetch_without_imports(sandbox, item(str(archive), extract=True))
    assert (sandbox / "data.csv").exists(), told
    told = fetch_without_imports(sandbox, item(f"{server}/file"))
    assert (sandbox / "file").exists(), told
    assert "connect to server" in fetch_without_imports(sandbox, item("ftp://127.0.0.1:1/file"))
