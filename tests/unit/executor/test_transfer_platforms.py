"""Moves work, or fail safely, on other kernels, file systems and builds of rsync and Python."""

import errno
import os
import shutil
import subprocess
import sys

import pytest

from holdfast_executor.contract import transfer as contract
from holdfast_executor.transfer import file_systems, memory, reader, rsync
from holdfast_executor.transfer.inventory import Inventory
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_transfer import MB, NO_MARGIN, as_root, mount, move, put

__all__ = ["mount", "move"]


def test_a_python_without_tls_1_3_is_named_as_the_cause(move):
    as_centos_7 = "import ssl; ssl.HAS_TLSv1_3, ssl.OPENSSL_VERSION = False, 'OpenSSL 1.0.2k'"
    for end in (move.receiver(as_centos_7), move.sender(as_centos_7)):
        code, text = end.fault()
        assert code == contract.NO_TLS
        assert "no TLS 1.3, because it uses OpenSSL 1.0.2k. Install" in text


@pytest.mark.slow
def test_a_hole_that_has_data_is_not_believed(move):
    with (move.source / "file").open("wb") as file:
        file.seek(3 * MB)
        file.write(os.urandom(MB))
        file.truncate(8 * MB)
    as_old_zfs = """
reader.file_systems._type_of = lambda path: 0x2FC12FC1
reader.holes._seek = lambda file, offset, whence, size: size if whence == os.SEEK_DATA else offset
reader.holes._extents = reader.holes._data
"""
    move.finish(move.sender(as_old_zfs), move.receiver())


@pytest.fixture
def inventory(tmp_path, monkeypatch):
    """That of a volume `data` in use, with the files `one` and `two`."""
    if not file_systems.tracks_mappings(bytes(tmp_path)):
        pytest.skip("needs ext4, xfs or btrfs")
    monkeypatch.chdir(tmp_path)
    monkeypatch.setattr(reader, "BUSY_MARGIN", -1.0)
    monkeypatch.setattr(file_systems, "flush", lambda path: None)
    put(tmp_path / "data/one", b"x" * 1000)
    put(tmp_path / "data/two", b"y" * 10)
    return Inventory(["data"], quiet=False)


def bytes_read_in_the_pause(inventory):
    for quiet in (False, True):
        inventory.reader.quiet, inventory.reader.bytes_read = quiet, 0
        inventory.scan()
        inventory.complete()
    return inventory.reader.bytes_read


@pytest.mark.parametrize(("access", "expected"), [(os.O_RDWR, 10), (os.O_RDONLY, 0)])
def test_a_direct_write_may_still_be_under_way(inventory, access, expected):
    with open("data/one", "r+b"), open(os.open("data/two", access | os.O_DIRECT), "rb"):
        assert bytes_read_in_the_pause(inventory) == expected


def test_a_write_error_on_the_source_only_makes_the_pause_longer(inventory, monkeypatch):
    def failing(path):
        raise OSError(errno.EIO, os.strerror(errno.EIO), path)

    monkeypatch.setattr(file_systems, "flush", failing)
    assert bytes_read_in_the_pause(inventory) == 1010


@as_root
@pytest.mark.skipif(not file_systems.flush_reports_errors(), reason="needs Linux 5.8")
def test_a_write_error_is_reported_although_another_process_has_seen_it(move, mount):
    mount(move.source, "tmpfs", 8)  # the disk below has less space than it claims
    volume = move.source / "volume"
    volume.mkdir()
    mount(volume, "ext4", 64)
    flusher = file_systems.Flusher(bytes(volume))
    put(volume / "file", os.urandom(16 * MB))
    with pytest.raises(OSError, match=r"space|output"):
        file_systems.flush(bytes(volume))
    try:
        with pytest.raises(OSError, match=r"space|output"):
            flusher.flush()
    finally:
        os.close(flusher._folder)


@pytest.mark.slow
def test_an_old_kernel_is_asked_for_the_write_errors_of_each_file(move):
    put(move.source / "file", b"data")
    old_kernel = """
uname = os.uname()
os.uname = lambda: os.uname_result((*uname[:2], "5.4.0-200-generic", *uname[3:]))
"""
    failing = """
def failing(file):
    raise OSError(5, os.strerror(5))
os.fdatasync = failing
"""
    for end in (move.receiver(old_kernel + failing), move.sender(NO_MARGIN)):
        code, text = end.fault()
        assert (code, "'data/file' cannot be stored" in text) == (contract.CANNOT_COPY, True)
    (move.target / "file").unlink()
    move.finish(move.sender(), move.receiver(old_kernel))


@pytest.mark.slow
def test_rsync_may_have_secluded_arguments_by_default(move, tmp_path):
    put(move.source / "file", b"data")
    script = f'#!/bin/sh\nRSYNC_PROTECT_ARGS=1 exec {shutil.which("rsync")} "$@"\n'
    put(tmp_path / "rsync", script.encode())
    (tmp_path / "rsync").chmod(0o755)
    move.finish(move.sender(path=str(tmp_path)), move.receiver())


@pytest.mark.slow
def test_python_may_lack_memfd_create(move):
    put(move.source / "file", b"data")
    lacking = "vars(os).pop('memfd_create', None)"
    move.finish(move.sender(lacking), move.receiver(lacking))


def test_an_agent_may_advertise_an_address_that_it_does_not_have(move):
    behind_nat = f"""
create_server = meeting.socket.create_server
def on_loopback(address, family):
    if address[0]:
        raise OSError({errno.EADDRNOTAVAIL}, "Cannot assign requested address")
    return create_server(("127.0.0.1", address[1]), family=family)
meeting.socket.create_server = on_loopback
"""
    move.finish(move.sender(), move.receiver(behind_nat))


def test_the_memory_of_rsync_counts(monkeypatch):
    program = "import sys; large = b'x' * (40 << 20); sys.stdin.read()"
    with subprocess.Popen([sys.executable, "-c", program], stdin=subprocess.PIPE) as process:
        monkeypatch.setattr(rsync, "running", {process})
        eventually(lambda: memory._rsync_mb() > 50, "its memory is counted")
    assert memory._rsync_mb() == memory.RSYNC_MB
