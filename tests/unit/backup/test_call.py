"""What is kept of the errors of restic does not depend on how they were written."""

import sys

from holdfast.agent.backup.restic_call import ERROR_BYTES, Call, Limits


def errors_of(script):
    with Call([sys.executable, "-c", f"import os, time\n{script}"], {}, Limits(60, 60)) as call:
        return call.end().errors


def test_a_panic_keeps_its_first_line_though_go_writes_it_word_by_word():
    script = "os.write(2, b'panic: ')\nfor _ in range(600): os.write(2, b'.'); time.sleep(0.001)"
    assert errors_of(script) == "panic: " + "." * 600


def test_of_endless_errors_the_end_is_kept():
    errors = errors_of(f"os.write(2, b'.' * {4 * ERROR_BYTES}); os.write(2, b'Fatal')")
    assert (len(errors), errors[-6:]) == (ERROR_BYTES, ".Fatal")
