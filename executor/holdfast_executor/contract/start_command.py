"""Builds the command that starts the fetched archive on an agent.

The executor has more rights on the agent than its tasks, which have the same user: its token can
start containers, also as root. So the command runs the archive only if it is exactly what the
scheduler sent. From the first instruction on, other processes of the user cannot read the
executor's memory, environment or files, and it dumps no core.
"""

from __future__ import annotations

import shlex

from holdfast_executor.contract import ARCHIVE_NAME

START = """\
import ctypes, hashlib, os, sys
ctypes.CDLL(None).prctl(4, 0, 0, 0, 0)
source = os.path.abspath(sys.argv[1])
with open(source, "rb") as archive:
    content = archive.read()
found = hashlib.sha256(content).hexdigest()
if found != sys.argv[2]:
    sys.exit(
        f"{source} is not the executor that the scheduler sent: its sha256 is {found}, not "
        f"{sys.argv[2]}. Something changed it on its way or in the cache of this agent. Nothing of "
        "it was run, and the data is as it was. The next start fetches it again"
    )
sys.argv = [source]
try:
    copy = os.memfd_create("executor")
    os.write(copy, content)
    source = f"/proc/self/fd/{copy}"
except (AttributeError, OSError):
    pass
sys.path.insert(0, source)
from holdfast_executor.main import main
del content
sys.exit(main())
"""
"""PR_SET_DUMPABLE is 4 (prctl(2)). Python reads modules from the archive when they are imported, so
they come from a copy in memory: other processes of the user can write to the sandbox. Kernels
before 3.17 do not support that. `content` lives until the loader has read the modules: otherwise
glibc puts them on its heap, and cannot give their memory back.
"""


def start_command(sha256: str) -> str:
    """Return the shell command that runs the archive in the current folder if it has that digest.

    Without site packages, PYTHON* variables and modules in the sandbox (-I, -S).
    """
    return f"exec python3 -IS -c {shlex.quote(START)} {ARCHIVE_NAME} {sha256}"
