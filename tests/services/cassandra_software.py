"""Cassandra for tests: the jars of a release from Maven Central, in the folders of its archive."""

import platform
import tarfile
from pathlib import Path

from tests.services import makers

DEFAULT, FORMER = "5.0.9", "4.1.10"
CRYPTO = "software.amazon.cryptools:AmazonCorrettoCryptoProvider:2.2.0"
"""The archive of 5.0 has this library for TLS, one for each processor."""


def archive(version: str = DEFAULT) -> Path:
    top, machine = f"apache-cassandra-{version}", platform.machine()
    server = f"org.apache.cassandra:cassandra-all:{version}"
    crypto = f"{CRYPTO}:linux-{machine.replace('aarch64', 'aarch_64')}"

    def fill(release: tarfile.TarFile) -> None:
        for jar in makers.jars(server):
            release.add(jar, f"{top}/lib/{jar.name.replace('cassandra-all', 'apache-cassandra')}")
        for jar in makers.jars(crypto) if version.startswith("5.") else ():
            release.add(jar, f"{top}/lib/{machine}/{jar.name}")

    return makers.archive(f"{top}-bin", (server, crypto), fill)
