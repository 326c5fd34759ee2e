"""The command of a backup runs only the program that it names, and fetches that once."""

import os
import subprocess
from pathlib import Path

import pytest

from holdfast import programs
from holdfast.agent.backup import download
from holdfast.agent.backup.rules.failure_codes import FailureCode
from tests.file_server import FileServer
from tests.unit.backup.archive import Archive, needs_restic

pytestmark = needs_restic

NAME = download.artifact(download.PROGRAM, programs.backup().sha256)
OTHER = programs.pack({"holdfast/__init__.py": b"open('ran', 'w')"})
PATH = f"/{download.artifact(download.PROGRAM, OTHER.sha256)}"


@pytest.fixture
def archive(tmp_path):
    return Archive(tmp_path)


@pytest.mark.parametrize(("served", "why"), [(None, "No such file"), (OTHER, "it was changed")])
def test_nothing_runs_if_the_scheduler_lacks_the_program(archive, tmp_path, served, why):
    archive.artifacts = tmp_path
    if served:
        served.write(tmp_path / NAME)
    line = archive.run("touch ran")
    assert line.startswith(f"holdfast-backup could not be fetched from the scheduler: {why}")
    assert archive.trouble is FailureCode.OTHER
    assert not (tmp_path / "ran").exists()
    assert not os.listdir(tmp_path / download.FOLDER)


@pytest.mark.slow
def test_a_later_backup_needs_no_scheduler(archive, tmp_path):
    assert archive.run("echo one") == ""
    archive.artifacts = tmp_path / "gone"
    assert archive.run("echo two") == ""


@pytest.mark.slow
def test_a_folder_that_others_could_write_to_is_replaced(archive, tmp_path):
    folder = tmp_path / download.FOLDER
    folder.mkdir()
    folder.chmod(0o777)
    OTHER.write(folder / NAME)
    assert archive.run("echo one") == ""
    assert not (tmp_path / "ran").exists()
    assert list(tmp_path.glob(f"{download.FOLDER}*")) == [folder]


@pytest.fixture
def fetch(tmp_path, monkeypatch):
    monkeypatch.chdir(tmp_path)
    for name in [each for each in os.environ if each.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    return lambda url: Path(download.fetch(url, download.PROGRAM, OTHER.sha256)).read_bytes()


@pytest.mark.parametrize("through_proxy", [False, True])
def test_the_scheduler_is_reached_with_or_without_the_proxy(fetch, monkeypatch, through_proxy):
    with FileServer() as scheduler, FileServer() as proxy:
        monkeypatch.setenv("http_proxy", proxy.url)
        if through_proxy:
            proxy.files[scheduler.url + PATH] = OTHER.content
        else:
            scheduler.files[PATH] = OTHER.content
        assert fetch(scheduler.url) == OTHER.content


def test_the_digest_decides_and_not_the_certificate(fetch, tmp_path):
    pair = tmp_path / "certificate.pem", tmp_path / "key.pem"
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=scheduler"]
    subprocess.run([*command, "-out", pair[0], "-keyout", pair[1]], check=True, capture_output=True)
    with FileServer({PATH: b"something else"}, tls=pair) as scheduler:
        with pytest.raises(download.NotFetched, match="it was changed"):
            fetch(scheduler.url)
        scheduler.files[PATH] = OTHER.content
        assert fetch(scheduler.url) == OTHER.content


@pytest.mark.parametrize(
    "answer", [b"SSH-2.0\r\n", b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n9\r\nPK"]
)
def test_a_broken_answer_is_reported_without_a_traceback(fetch, answer):
    scheduler = FileServer({PATH: lambda handler: handler.wfile.write(answer)})
    with scheduler, pytest.raises(download.NotFetched, match="cut off, or is not HTTP"):
        fetch(scheduler.url)
    assert not os.listdir(download.FOLDER)
