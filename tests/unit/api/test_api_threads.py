"""`/v1/debug/threads` reads the stacks of other threads, which may end meanwhile."""

import re
import subprocess
import sys

import pytest

from holdfast.api.dcos.debugging import threads_text

BESIDE_THREADS_THAT_END = """
import faulthandler, gc, threading, time
from holdfast.api.dcos.debugging import threads_text

class Garbage:
    def __init__(self):
        self.cycle = self
    def __del__(self):
        time.sleep(0.0002)  # other threads run, as when a socket is closed

def work(depth):
    work(depth - 1) if depth else time.sleep(0.0001)

def start_threads():
    while not done.is_set():
        thread = threading.Thread(target=work, args=(8,))
        thread.start()
        thread.join()

faulthandler.enable()
faulthandler.dump_traceback_later(60, exit=True)  # the fault can also be a deadlock
done = threading.Event()
for _ in range(2):
    threading.Thread(target=start_threads).start()
gc.freeze()
seen = 0
for call in range(2000):
    gc.collect()
    Garbage()
    gc.set_threshold(5 + call % 60)  # the next collection starts at another place in each call
    seen += "in work" in threads_text()
done.set()
print(seen)
"""


@pytest.mark.slow
def test_stacks_are_read_safely_while_threads_end_and_garbage_is_collected():
    ended = subprocess.run(
        [sys.executable, "-c", BESIDE_THREADS_THAT_END], capture_output=True, text=True
    )
    assert ended.returncode == 0, ended.stderr
    assert int(ended.stdout) > 0


def test_a_stack_has_the_form_of_a_traceback_with_the_innermost_call_last():
    stack = threads_text().partition("MainThread (daemon=False)\n")[2].partition("\n\n")[0]
    here = rf'  File "{re.escape(__file__)}", line \d+, in test_a_stack\w+\n    stack = threads_'
    assert re.search(rf"(?s)in pytest_pyfunc_call\n.*{here}.*, in threads_text\n", stack)
