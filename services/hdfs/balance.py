"""Runs Hadoop's balancer until all data nodes are about equally full, and says why if it gives up.

Usage: python3 balance.py balance

It needs Python 3.8 or later and nothing else.
"""

import os
import subprocess

import addresses
import hadoop_state
import instance
import launch

STUCK = (
    "it finds no block to move. After a failover that is normal for ten minutes. It also skips"
    " blocks under 10 MB, and needs room. To give up, type"
    " `holdfast plan force-complete balance client`"
)
ENDINGS = {
    254: STUCK,
    253: STUCK,
    252: "HDFS is in safe mode, another balancer runs, or no name node answers; see above",
    249: "an upgrade is open. To close it, type `holdfast plan start finalize-upgrade`",
}


def balance() -> None:
    addresses.join()
    command = launch.java("balancer", hadoop_state.IMAGE, "-threshold", os.environ["THRESHOLD"])
    code = subprocess.call(command)
    if code:
        why = ENDINGS.get(code, f"the balancer has ended with {code}; see above")
        instance.fail(f"HDFS is not balanced: {why}. No data is at risk.")


if __name__ == "__main__":
    instance.run_command("balance.py", {"balance": balance})
