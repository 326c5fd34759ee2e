"""The host name that svc.yml gives a container, as the executor and the backup program know it."""

from __future__ import annotations

ENV_HOSTNAME = "HOLDFAST_CONTAINER_HOSTNAME"
"""In a container with a host name of its own: that name, for the backup commands that enter it."""

HOSTS_FILE, HOSTNAME_FILE = "/etc/hosts", "/etc/hostname"

RISK = "A server that names its data after the host, such as RabbitMQ, then starts EMPTY"
"""What another host name means for the data."""


def hosts_with(hostname: str, address: str) -> bytes:
    """Return this process's /etc/hosts, changed so that the name resolves only to the address.

    The name can be that of an agent on which the instance ran before. Raises OSError.
    """
    try:
        with open(HOSTS_FILE, "rb") as file:
            return changed_hosts(file.read(), hostname, address)
    except FileNotFoundError:
        return changed_hosts(b"127.0.0.1 localhost\n", hostname, address)


def changed_hosts(hosts: bytes, hostname: str, address: str) -> bytes:
    """Return the text of a hosts file in which the name and its first label have the address."""
    both = dict.fromkeys((hostname, hostname.partition(".")[0]))
    names = [name.encode() for name in both if name.lower() != "localhost"]
    taken = {name.lower() for name in names}
    rows = [[address.encode(), *names]]
    for line in hosts.splitlines():
        words = line.partition(b"#")[0].split()
        rows.append([*words[:1], *(name for name in words[1:] if name.lower() not in taken)])
    return b"".join(b" ".join(row) + b"\n" for row in rows if len(row) > 1)
