"""Fetched files are put in place as Mesos' fetcher does, but never on a volume."""

import gzip
import io
import os
import tarfile
import zipfile
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest

from holdfast_executor import unpack
from holdfast_executor.contract import FETCHED_FOLDER
from holdfast_executor.unpack import UnpackError, place_all
from holdfast_executor.volumes.paths import Volumes
from tests.unit.containing import containing

Members = Mapping[str, str | tuple[str, str] | None]
"""Text is a file, None a folder, ("->", x) a symbolic link and ("=", x) another name of x."""


class Sandbox:
    """With a volume `data`, mounted there or linked as agents without that isolation do."""

    def __init__(self, folder: Path, linked: bool) -> None:
        self.path = folder / "sandbox"
        self.path.mkdir()
        self.data = folder / "volume" if linked else self.path / "data"
        self.data.mkdir()
        (self.data / "rows").write_text("136000")
        if linked:
            (self.path / "data").symlink_to(self.data)
        self._number = 0

    def fetched(self, name: str) -> Path:
        folder = self.path / FETCHED_FOLDER / str(self._number)
        folder.mkdir(parents=True)
        self._number += 1
        return folder / name

    def place(self) -> list[str]:
        said: list[str] = []
        place_all(str(self.path), Volumes(str(self.path), ["data"]), said.append)
        assert {path.name: path.read_text() for path in self.data.iterdir()} == {"rows": "136000"}
        return said

    def read(self, name: str) -> str:
        return (self.path / name).read_text()


@pytest.fixture(params=["mounted", "linked"])
def sandbox(request: pytest.FixtureRequest, tmp_path: Path) -> Sandbox:
    return Sandbox(tmp_path, linked=request.param == "linked")


def tar(path: Path, members: Members, mode: str = "w:gz") -> None:
    with tarfile.open(path, mode) as archive:  # type: ignore[call-overload]
        for name, content in members.items():
            member = tarfile.TarInfo(name)
            member.mode = 0o755
            data = b""
            if content is None:
                member.type = tarfile.DIRTYPE
            elif isinstance(content, tuple):
                member.type = tarfile.SYMTYPE if content[0] == "->" else tarfile.LNKTYPE
                member.linkname = content[1]
            else:
                data = content.encode()
                member.size = len(data)
            archive.addfile(member, io.BytesIO(data))


def zipped(path: Path, members: Members) -> None:
    with zipfile.ZipFile(path, "w", zipfile.ZIP_DEFLATED) as archive:
        for name, content in members.items():
            link = isinstance(content, tuple)
            entry = zipfile.ZipInfo(name if content is not None else f"{name}/")
            entry.external_attr = (0o120777 if link else 0o100755) << 16
            archive.writestr(entry, content[1] if isinstance(content, tuple) else content or "")


WRITERS: dict[str, Callable[[Path, Members], None]] = {
    "a.tar": lambda path, members: tar(path, members, "w"),
    "a.tgz": tar,
    "a.tar.gz": tar,
    "a.tbz2": lambda path, members: tar(path, members, "w:bz2"),
    "a.tar.xz": lambda path, members: tar(path, members, "w:xz"),
    "a.zip": zipped,
    "called-otherwise.zip": tar,
    "called-otherwise.tar": zipped,
}


@pytest.mark.parametrize("name", WRITERS)
def test_archives_are_unpacked_beside_the_volume(sandbox: Sandbox, name: str) -> None:
    members = {
        "kafka-2.0/bin/start": "#!/bin/sh",
        "kafka-2.0/conf": None,
        "kafka": ("->", "kafka-2.0"),
        "data/rows": "0",
        "./data/sub/more": "0",
        "/data/rows": "0",
    }
    WRITERS[name](sandbox.fetched(name), members)
    (said,) = sandbox.place()
    assert said.startswith(
        f"{name}: data/rows, ./data/sub/more, /data/rows not unpacked, because data is a"
    )
    assert sandbox.read("kafka/bin/start") == "#!/bin/sh"
    assert os.access(sandbox.path / "kafka/bin/start", os.X_OK)
    assert (sandbox.path / "kafka-2.0/conf").is_dir()
    assert (sandbox.path / name).is_file(), "the archive itself is there, as ever"


@pytest.mark.parametrize(
    "members",
    [
        {"logs": ("->", "data"), "logs/rows": "0"},
        {"here": ("->", "."), "here/data/rows": "0"},
        {"rows": ("=", "data/rows")},
        {"data": "0"},
        {"data": ("->", "elsewhere"), "data/rows": "0"},
        {"x/../data/rows": "0", "../volume/rows": "0", "../sandbox/data/rows": "0"},
    ],
)
def test_no_archive_finds_a_way_to_the_volume(sandbox: Sandbox, members: Members) -> None:
    tar(sandbox.fetched("a.tgz"), members)
    if not any(isinstance(each, tuple) and each[0] == "=" for each in members.values()):
        zipped(sandbox.fetched("a.zip"), members)
    sandbox.place()
    assert "136000" not in [
        path.read_text() for path in sandbox.path.glob("*ows") if path.is_file()
    ]


def test_links_of_one_archive_are_no_way_for_the_next(sandbox: Sandbox) -> None:
    links = {"file": ("->", "data/rows"), "folder": ("->", "data"), "twin": ("->", "data/rows")}
    tar(sandbox.fetched("1.tgz"), links)
    tar(sandbox.fetched("2.tgz"), {"file": "0", "folder/rows": "0"})
    sandbox.fetched("twin").write_text("0")
    (said,) = sandbox.place()
    assert said.startswith("2.tgz: folder/rows not unpacked")
    assert sandbox.read("file") == sandbox.read("twin") == "0"


def test_plain_files_and_packed_ones(sandbox: Sandbox) -> None:
    sandbox.fetched("settings").write_text("x=1")
    sandbox.fetched("notes.gz").write_bytes(gzip.compress(b"read me"))
    sandbox.fetched("data.gz").write_bytes(gzip.compress(b"0"))
    sandbox.fetched("data").write_text("0")
    said = sandbox.place()
    assert [text.partition(",")[0] for text in said] == [
        containing("data.gz: data not unpacked"),
        containing("data: data not unpacked"),
    ]
    assert (sandbox.read("settings"), sandbox.read("notes")) == ("x=1", "read me")
    assert [path.name for path in (sandbox.path / FETCHED_FOLDER).rglob("*")] == ["3", "data"]


def test_the_later_of_two_archives_wins(sandbox: Sandbox) -> None:
    for number in range(12):
        tar(sandbox.fetched("a.tgz"), {"conf": None, "conf/a": str(number), f"conf/{number}": ""})
    assert sandbox.place() == []
    assert sandbox.read("conf/a") == "11"
    assert len(list((sandbox.path / "conf").iterdir())) == 13


def test_what_the_sandbox_needs_is_not_replaced(sandbox: Sandbox) -> None:
    tar(sandbox.fetched("a.tgz"), {"stdout": "0", "holdfast-executor.pyz": "0", "bin/stdout": "1"})
    (said,) = sandbox.place()
    assert said == containing("a.tgz: stdout, holdfast-executor.pyz")
    assert sandbox.read("bin/stdout") == "1"


def test_permissions_times_and_second_names_are_kept(sandbox: Sandbox) -> None:
    path = sandbox.fetched("a.tar")
    with tarfile.open(path, "w") as archive:
        for name, mode in (("locked", 0o555), ("locked/tool", 0o4755)):
            member = tarfile.TarInfo(name)
            member.mode, member.mtime, member.uid = mode, 1_000_000, 12345
            member.type = tarfile.DIRTYPE if name == "locked" else tarfile.REGTYPE
            archive.addfile(member)
        second = tarfile.TarInfo("second")
        second.type, second.linkname = tarfile.LNKTYPE, "locked/tool"
        archive.addfile(second)
    sandbox.place()
    folder, tool = (sandbox.path / name for name in ("locked", "locked/tool"))
    assert (folder.stat().st_mode & 0o7777, tool.stat().st_mode & 0o7777) == (0o555, 0o755)
    assert tool.stat().st_mtime == folder.stat().st_mtime == 1_000_000
    assert tool.stat().st_uid == os.getuid()
    assert tool.samefile(sandbox.path / "second")
    folder.chmod(0o755)


@pytest.mark.parametrize(
    ("name", "content", "why"),
    [
        ("a.tgz", b"<html>not found</html>", "is not an archive"),
        ("a.tar.gz", b"", "is not an archive"),
        ("a.gz", b"plain", "cannot unpack a.gz: Not a gzipped file"),
    ],
)
def test_what_cannot_be_unpacked_is_an_error(
    sandbox: Sandbox, name: str, content: bytes, why: str
) -> None:
    sandbox.fetched(name).write_bytes(content)
    with pytest.raises(UnpackError, match=why):
        sandbox.place()


@pytest.mark.parametrize("name", ["a.tgz", "a.tar.xz", "a.tbz2", "a.zip", "a.gz"])
@pytest.mark.parametrize("damage", ["cut", "changed"])
def test_a_damaged_file_is_an_error(
    sandbox: Sandbox, capsys: pytest.CaptureFixture[str], name: str, damage: str
) -> None:
    path, text = sandbox.fetched(name), os.urandom(4000).hex()
    if name == "a.gz":
        path.write_bytes(gzip.compress(text.encode()))
    else:
        WRITERS[name](path, {"file": text})
    whole = path.read_bytes()
    path.write_bytes(whole[:-1000] if damage == "cut" else whole[:2000] + b"x" * 50 + whole[2050:])
    assert unpack.main([str(sandbox.path), "data"]) == 1
    told = capsys.readouterr().err
    assert told.startswith((f"cannot unpack {name}: ", f"{name} is not an archive"))
    assert told.count("\n") == 1
