"""A framework's scheduler may run on another system than Linux."""

import subprocess
import sys


def test_it_is_imported_without_epoll():
    code = (
        "import select;"
        " [delattr(select, name) for name in dir(select) if 'epoll' in name.lower()];"
        " import pymesos"
    )
    done = subprocess.run([sys.executable, "-c", code], capture_output=True, text=True, timeout=60)
    assert done.returncode == 0, done.stderr
