"""The garbage collector skips what the imports have made, and still frees later cycles."""

import subprocess
import sys

PROGRAM = """
import gc, weakref
from holdfast import collector

class Core:
    def __init__(self):
        self.owner, self.records = self, [[] for _ in range(50_000)]

imported = []
collector.settle()
assert not any(each is imported for each in gc.get_objects())
cores = weakref.WeakSet()
for update in range(15):
    cores.add(core := Core())
    assert len(cores) <= 4, update
"""


def test_former_cores_do_not_pile_up():
    ended = subprocess.run([sys.executable, "-c", PROGRAM], capture_output=True, text=True)
    assert ended.returncode == 0, ended.stderr
