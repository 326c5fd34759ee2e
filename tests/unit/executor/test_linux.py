"""The readers of /proc understand odd names, and agree with the system calls."""

import os

from holdfast_executor.linux.mounts import Mount, mount_id, read_mounts
from holdfast_executor.linux.processes import Process, parse_stat, read_process, thread_states

STAT = b"42 (a) Z (b c) %s 7 40 39 0 -1 4194560 0 0 0 0 5 6 0 0 20 0 %d 0 900 0\n"


def test_a_name_may_hold_parentheses_and_spaces():
    assert parse_stat(STAT % (b"S", 1)) == Process(42, 7, 40, False, 900, "a) Z (b c", "S", 39, 11)


def test_a_process_lives_until_its_last_thread_ends():
    assert [parse_stat(STAT % (b"Z", threads)).zombie for threads in (2, 1)] == [False, True]


def test_this_process_is_found_and_a_missing_one_is_not():
    own = read_process(os.getpid())
    assert (own.parent, own.group, own.session) == (os.getppid(), os.getpgrp(), os.getsid(0))
    assert "R" in thread_states(own.pid)
    assert (read_process(1 << 30), thread_states(1 << 30)) == (None, set())


def test_a_mount_may_have_any_path_and_no_device(tmp_path):
    line = b"30 20 0:1 /in /a\\040-\\040\\134\r\xff rw shared:1 master:2 - cifs  rw,unc=\\777 b\n"
    (tmp_path / "mountinfo").write_bytes(line)
    point = os.fsdecode(b"/a - \\\r\xff")
    assert read_mounts(tmp_path) == [Mount(30, "/in", point, "cifs", "", ["rw", "unc=\\777 b"])]


def test_an_open_file_leads_to_its_mount():
    with open("/proc/self/stat") as file:
        id_ = mount_id(file.fileno())
    assert [each.kind for each in read_mounts() if each.id == id_] == ["proc"]
