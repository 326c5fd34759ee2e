"""Where the tasks of an agent find the programs and files of DC/OS."""

from typing import Final

TOOLS: Final = "/opt/mesosphere"
PYTHON: Final = f"{TOOLS}/bin/python3"
"""For stand-ins of the programs of Mesos. As on DC/OS, it is not in the PATH of tasks."""
SYSROOT: Final = "x86_64-conda-linux-gnu/sysroot"
AUTHORITIES: Final = "etc/pki/tls/certs/ca-bundle.crt"
