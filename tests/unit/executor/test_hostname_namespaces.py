"""Without root, a check joins the namespaces in which its task has set the host name."""

import os
import subprocess

import pytest

from holdfast_executor.linux import starter

PROGRAM = """
import os, sys, time
with open(sys.argv[1]) as file:
    exec(compile(file.read(), "starter", "exec"), names := {"__name__": "starter"})
import ctypes
os.setgid(65534), os.setuid(65534)
ctypes.CDLL(None).prctl(4, 1, 0, 0, 0)  # dumpable, as after an exec
ready, tell = os.pipe()
if not (server := os.fork()):
    names["set_hostname"]("db-0")
    os.write(tell, b".")
    time.sleep(600)
os.close(tell)
os.read(ready, 1)
try:
    names["set_hostname"]("db-0")
    print(os.uname().nodename, bool(os.readlink(f"/proc/{server}/exe")))
finally:
    os.kill(server, 9)
"""


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can give the test its own mounts")
def test_a_check_sees_the_server_in_proc():
    command = ["unshare", "--mount", "/usr/bin/python3", "-I", "-c", PROGRAM, starter.__file__]
    done = subprocess.run(command, capture_output=True, text=True, timeout=30, check=False)
    if "must allow user namespaces" in done.stderr:
        pytest.skip("this machine allows no user namespaces")
    assert (done.stdout, done.returncode) == ("db-0 True\n", 0), done.stderr
