"""What lives long is left out of collections, and still freed in the end."""

import subprocess
import sys

# The collector belongs to the whole process.
PROGRAM = """
import gc, threading, time, weakref
from holdfast.daemon import gc_pauses

class Node:
    def __init__(self):
        self.itself = self

sizes = []
gc.collect()
gc.freeze()
gc.callbacks.append(lambda phase, _: phase == "start" and sizes.append(len(gc.get_objects())))
gc_pauses.keep_pauses_short()
gc_pauses.LOOK_SECONDS = 0.05
looks = threading.Event()

class Stop:
    def wait(self, seconds):
        looks.set()
        filled.wait()
        time.sleep(seconds)

filled = threading.Event()
threading.Thread(target=gc_pauses.collect_now_and_then, args=[Stop()], daemon=True).start()
looks.wait()
nodes = [Node() for _ in range(400_000)]
assert 0 < max(sizes) < 60_000, sizes
gone = threading.Event()
first = weakref.ref(nodes[0], lambda _: gone.set())
del nodes
gc.collect()
assert not gone.is_set()
filled.set()
assert gone.wait(60)
"""


def test_no_collection_looks_at_all_objects_until_the_process_is_idle():
    subprocess.run([sys.executable, "-c", PROGRAM], check=True, timeout=120)
