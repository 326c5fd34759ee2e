"""Runs one ZooKeeper server from the Debian packages, with its own directory."""

import socket
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final

from holdfast_playground.addresses import ZOOKEEPER_PORT

JARS: Final = Path("/usr/share/java")
# Debian's jars list no dependencies, and a class path with all of /usr/share/java starts slowly.
CLASS_PATH: Final = (
    "zookeeper",
    "zookeeper-jute",
    "slf4j-api",
    "slf4j-simple",
    "netty-buffer",
    "netty-codec",
    "netty-common",
    "netty-handler",
    "netty-resolver",
    "netty-transport",
    "metrics-core",
    "snappy-java",
    "commons-cli",
    "commons-io",
)
MAIN_CLASS: Final = "org.apache.zookeeper.server.ZooKeeperServerMain"
SMALL: Final = ("-Xmx128m", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1")
"""Java's options for a small server on a shared machine: a quick start, and few threads."""
LARGE: Final = ("-Xmx1000m", "-XX:+UseG1GC", "-XX:MaxGCPauseMillis=20")
"""Those for tens of thousands of records: the heap that `zkServer.sh` gives, and short pauses."""


def answers(ip: str) -> bool:
    """Return True if the server at that address answers the command `ruok`."""
    try:
        with socket.create_connection((ip, ZOOKEEPER_PORT), 1.0) as connection:
            connection.sendall(b"ruok")
            return connection.recv(4) == b"imok"
    except OSError:
        return False


def command(
    ip: str,
    directory: Path,
    settings: Mapping[str, str] | None = None,
    jars: Sequence[Path] = (),
    java: Sequence[str] = SMALL,
) -> list[str]:
    """Write the server's configuration into `directory`; return the command that runs it.

    `settings` are further lines of the configuration. `jars` replace those of Debian.
    """
    data = directory / "data"
    data.mkdir(mode=0o700, parents=True, exist_ok=True)  # it contains the records of all services
    configuration = directory / "zoo.cfg"
    configuration.write_text(
        "\n".join(
            (
                # Session timeouts are multiples of a tick, and at least two.
                "tickTime=500",
                "minSessionTimeout=1000",
                "maxSessionTimeout=120000",
                f"dataDir={data}",
                f"clientPortAddress={ip}",
                f"clientPort={ZOOKEEPER_PORT}",
                "maxClientCnxns=0",
                "admin.enableServer=false",
                "4lw.commands.whitelist=ruok,srvr,mntr,cons,stat",
                *(f"{name}={value}" for name, value in (settings or {}).items()),
                "",
            )
        )
    )
    jars = jars or [JARS / f"{name}.jar" for name in CLASS_PATH]
    return [
        "java",
        *java,
        "-XX:+ExitOnOutOfMemoryError",  # or it would keep its clients waiting for ever
        "-XX:-UsePerfData",  # no files in /tmp
        "-Dorg.slf4j.simpleLogger.defaultLogLevel=warn",
        "-Dorg.slf4j.simpleLogger.showDateTime=true",
        "-Dorg.slf4j.simpleLogger.dateTimeFormat=HH:mm:ss.SSS",
        "-cp",
        ":".join(map(str, jars)),
        MAIN_CLASS,
        str(configuration),
    ]
