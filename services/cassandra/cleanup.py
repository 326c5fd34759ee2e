"""Removes from this node the data that it has given to others. Usage: python3 cleanup.py cleanup

It deletes data, so it looks at the ring first: a plan that an operator starts waits for nothing.
"""

import os
import re
import subprocess
import tempfile

import instance
import server

KEPT = "Nothing was removed."


def joins_without_data() -> bool:
    """Return whether nodes are set to take over ranges without copying them from their owners."""
    in_file = os.environ.get(f"{server.OWN}AUTO_BOOTSTRAP", "").strip().lower()
    option = r"-Dcassandra\.(auto_bootstrap|consistent\.rangemovement)=false"
    as_option = re.search(option, os.environ["JVM_OPTIONS"], re.IGNORECASE)
    return in_file not in ("", "true") or as_option is not None


def require_settled_ring() -> None:
    """End the program unless all nodes are up, and none joins, leaves or moves."""
    status = server.nodetool("status", output=subprocess.PIPE)
    nodes = re.findall(r"^([UD?][NLJM]) +(\S+)", status, re.MULTILINE)
    others = [f"{host} is {state}" for state, host in nodes if state != "UN"]
    if others or not nodes:
        told = ", ".join(others) or "it shows none"
        instance.fail(f"all nodes must be UN in `nodetool status`, but {told}. {KEPT}")


def cleanup() -> None:
    if joins_without_data():
        instance.fail(
            "auto_bootstrap or consistent.rangemovement is off, so new nodes may lack data that"
            f" only this one has. {KEPT} Let a repair end, and then remove that setting."
        )
    require_settled_ring()
    with tempfile.TemporaryFile("w+", dir=".") as file:
        try:
            server.nodetool("cleanup", output=file.fileno())
        finally:
            file.seek(0)
            told = file.read()
            print(told, end="", flush=True)
    if "Aborted" in told:  # nodetool ends with 0 all the same
        instance.fail("the cleanup of a table was aborted; the log of the server says why")


if __name__ == "__main__":
    instance.run_command("cleanup.py", {"cleanup": cleanup})
