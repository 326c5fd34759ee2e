"""Starts Hadoop's programs, with their settings and the options for Java.

It needs Python 3.8 or later and nothing else.
"""

import os
import shlex
import socket
import zlib
from pathlib import Path
from typing import List
from xml.sax.saxutils import escape

import addresses
import hadoop_state
import instance
from addresses import HOSTS, INDEX, IP, KIND, SERVERS
from hadoop_state import IMAGE
from instance import fail
from zookeeper_client import servers

ROLLBACK_IMAGES = "current/fsimage_rollback_*"  # a name node has one while an upgrade is open
EXCLUDED = Path("excluded")  # a name node decommissions the data nodes in it
BEGUN = Path("segment")  # the journal's last segment when it was started
WANTED = Path("transaction")  # what a standby name node must read next
PLAYGROUND_PORTS = range(10_000, 30_000)  # below those that the kernel assigns
PACKAGES = ("java.io", "java.lang", "java.lang.reflect", "java.net", "java.nio", "java.util")
UTF_8 = r"""name=$(locale -a 2>/dev/null | grep -aixE -m1 '(C|en_US)\.utf-?8')
export LC_ALL=${name:-C.UTF-8}"""
"""Otherwise Java knows only names in ASCII. Old C libraries have no C.UTF-8."""
TOOLS = {
    "balancer": "org.apache.hadoop.hdfs.server.balancer.Balancer",
    "dfs": "org.apache.hadoop.fs.FsShell",
    "dfsadmin": "org.apache.hadoop.hdfs.tools.DFSAdmin",
    "fsck": "org.apache.hadoop.hdfs.tools.DFSck",
    "haadmin": "org.apache.hadoop.hdfs.tools.DFSHAAdmin",
}
# Java's warnings would be in the output of `dfs -cat`, such as that about a locked file in /tmp.
PURE_OUTPUT = ("-Xlog:disable", "-Xlog:all=warning:stderr", "-XX:-UsePerfData")
MAIN = {
    **TOOLS,
    "journal": "org.apache.hadoop.hdfs.qjournal.server.JournalNode",
    "name": "org.apache.hadoop.hdfs.server.namenode.NameNode",
    "data": "org.apache.hadoop.hdfs.server.datanode.DataNode",
    "failover": "org.apache.hadoop.hdfs.tools.DFSZKFailoverController",
}


def run() -> None:
    """Become the node."""
    addresses.join()
    if KIND == "name" and not IMAGE.exists():
        fail(f"the file system is gone from the volume ({IMAGE}). Nothing was started.")
    WANTED.unlink(missing_ok=True)
    if KIND == "journal":
        BEGUN.write_text(str(hadoop_state.last_segment(hadoop_state.own_edits())))
    if KIND == "name":
        EXCLUDED.touch()
    # Only with this option does a name node read the files of an earlier release.
    is_upgraded = KIND == "name" and any(IMAGE.glob(ROLLBACK_IMAGES))
    become(java(KIND, IMAGE, *(("-rollingUpgrade", "started") if is_upgraded else ())))


def failover() -> None:
    """Become the failover controller."""
    addresses.join()
    become(java("failover", IMAGE))


def client() -> None:
    addresses.join()
    cases = (f'{tool}) shift; exec {shlex.join(java(tool, IMAGE))} "$@" ;;' for tool in TOOLS)
    usage = f"echo 'usage: ./hdfs {'|'.join(TOOLS)} ...' >&2; exit 2"
    script = Path("hdfs")
    script.write_text("\n".join(["#!/bin/sh", UTF_8, "case $1 in", *cases, "esac", usage, ""]))
    script.chmod(0o755)
    addresses.follow_nodes()


def become(command: List[str]) -> None:
    try:
        os.execvp(command[0], command)
    except FileNotFoundError:
        fail(
            "this agent has no program java. Install the package default-jre-headless there,"
            " or set JRE_VERSION or JRE_URI"
        )


def home() -> Path:
    """Return the folder of the unpacked release."""
    found = sorted(Path().glob("*/share/hadoop/hdfs/hadoop-hdfs-[0-9]*.jar"))
    if not found:
        fail("there is no Hadoop in the sandbox. HADOOP_URI must be the address of its archive.")
    return found[0].parents[3]


def data_address() -> str:
    """Return where a data node takes blocks. Name nodes give out the address that it calls from."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as route:
        route.connect((addresses.address("name-0"), 1))  # This chooses a route, and sends nothing.
        source = route.getsockname()[0]
    port = int(os.environ["DATA_PORT"])
    if IP.startswith("127."):
        # The data nodes of all playgrounds call from 127.0.0.1, so ports must tell them apart.
        playground = zlib.crc32(IP.rpartition(".")[0].encode())
        port = PLAYGROUND_PORTS[(playground + port + 100 * int(INDEX)) % len(PLAYGROUND_PORTS)]
    return f"{source}:{port}"


def java(program: str, image: Path, *arguments: str) -> List[str]:
    """Return the command of one of Hadoop's programs. `image` is the folder of a name node."""
    hadoop = home()
    write_site()
    system = {
        "name.dir": image.absolute(),
        # Name nodes parse it too, for the usual port.
        "data.address": data_address() if KIND == "data" else f"{IP}:{os.environ['DATA_PORT']}",
        "jdk.net.hosts.file": HOSTS.absolute(),
        "sun.net.inetaddr.ttl": 5,
        "java.library.path": hadoop / "lib/native",
        "log4j.configuration": "file:log4j.properties",
        "log.to": "stderr" if program in TOOLS else "stdout,stderr",
    }
    folders = ("common/lib/*", "common/*", "hdfs", "hdfs/lib/*", "hdfs/*")
    return [
        next((str(path) for path in sorted(Path().glob("*/bin/java"))), "java"),
        f"-Xmx{int(os.environ['MEMORY_MB']) * 3 // 4}m",
        "-XX:+ExitOnOutOfMemoryError",
        *(PURE_OUTPUT if program in TOOLS else ()),
        *(f"--add-opens=java.base/{package}=ALL-UNNAMED" for package in PACKAGES),
        *(f"-D{name}={value}" for name, value in system.items()),
        *instance.words("JVM_OPTIONS"),
        "-cp",
        ":".join(["conf", *(str(hadoop / "share/hadoop" / folder) for folder in folders)]),
        MAIN[program],
        *arguments,
    ]


def write_site() -> None:
    """Write Hadoop's settings: those of the template, of this node, and of PROPERTIES."""
    own = {
        "ha.zookeeper.quorum": ",".join(f"{host}:{port}" for host, port in servers(SERVERS)),
        "ha.zookeeper.parent-znode": addresses.znode("failover"),
    }
    if KIND == "name":
        own["dfs.ha.namenode.id"] = os.environ["POD_INSTANCE"]
        own["dfs.hosts.exclude"] = str(EXCLUDED.absolute())
    own.update(hadoop_state.properties())
    lines = (
        f"  <property><name>{escape(name)}</name><value>{escape(value)}</value></property>\n"
        for name, value in own.items()
    )
    end = "</configuration>"
    text = Path("hdfs-site.xml").read_text().replace(end, "".join(lines) + end)
    Path("conf").mkdir(exist_ok=True)
    for file in ("hdfs-site", "core-site"):  # the command line reads the second one
        addresses.write(Path("conf", f"{file}.xml"), text)
