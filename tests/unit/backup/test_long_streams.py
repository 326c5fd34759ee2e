"""The memory of a backup or a restore does not grow with its data."""

import subprocess
import sys

READER = """
import os, random, re
from holdfast.agent.backup.pipes import read_block
from holdfast.agent.backup.restic_call import BLOCK, widen

def heap_mb():
    return int(re.search(r"VmData:\\s*(\\d+)", open("/proc/self/status").read())[1]) >> 10

reading, writing = os.pipe()
widen(writing)
os.set_blocking(writing, False)
zeros, sizes, before = memoryview(bytes(BLOCK)), random.Random(0), heap_mb()
for _ in range(600):
    size = sizes.choice((BLOCK, sizes.randint(1, BLOCK), BLOCK - sizes.randint(1, 1000)))
    written = os.write(writing, zeros[:size])
    block = read_block(reading)
    assert len(block) == written
print(heap_mb() - before)
"""


def test_blocks_of_many_sizes_do_not_fragment_the_heap():
    assert int(subprocess.check_output([sys.executable, "-c", READER])) < 20
