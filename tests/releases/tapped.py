"""Runs a scheduler of any release unchanged, and notes the JSON that it sends over HTTP.

Usage: python -P tapped.py FILE PROGRAM ARGUMENT...    FILE gets one line for each call.
"""

import runpy
import sys

if __name__ == "__main__":
    with open(sys.argv[1], "ab", buffering=0) as calls:

        def note(event, details):
            if event == "http.client.send" and isinstance(body := details[1], bytes):  # noqa: SIM102
                if body.startswith(b"{"):
                    calls.write(body + b"\n")

        sys.addaudithook(note)
        del sys.argv[:2]
        runpy.run_path(sys.argv[0], run_name="__main__")
