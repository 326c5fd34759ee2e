"""Maintains the list of a pod type's IP addresses that tasks get in an environment variable.

The list looks like `etcd-0=10.0.0.5,etcd-2=10.0.0.7`, in the order of the instances' indexes. Each
launch needs it, and a pod type may have thousands of instances. So the ledger, which holds the
service's records, updates the list with each change, and the joined text is cached.
"""

from sortedcontainers import SortedDict

from holdfast.core.records.pods import Pod
from holdfast.service.task_env import MOST_OF_PEERS


class PeerAddresses:
    """The addresses of the instances of one pod type.

    A list with more than `MOST_OF_PEERS` characters is returned as "", because such a large
    environment would keep programs from starting.
    """

    def __init__(self) -> None:
        self._entries: SortedDict[int, str] = SortedDict()
        """By the instance's index, its entry with a final comma, such as `etcd-0=10.0.0.5,`."""
        self._total_length = 0
        """The number of characters in all entries."""
        self._joined: str | None = None
        """A comma followed by all entries; None if it must be built again."""

    def put(self, pod: Pod, address: str | None) -> None:
        """Set the address of an instance. None removes the instance from the list."""
        entry = "" if address is None else f"{pod.name}={address},"
        old_entry = self._entries.get(pod.index, "")
        if entry == old_entry:
            return
        self._joined = None
        self._total_length += len(entry) - len(old_entry)
        if entry:
            self._entries[pod.index] = entry
        else:
            del self._entries[pod.index]

    def all(self) -> str:
        """Return the list with all instances that have an address."""
        return self._list_without("")

    def without(self, pod: Pod) -> str:
        """Return the list with all other instances."""
        return self._list_without(self._entries.get(pod.index, ""))

    def _list_without(self, omitted_entry: str) -> str:
        if self._total_length - len(omitted_entry) > MOST_OF_PEERS:
            return ""
        if self._joined is None:
            self._joined = "," + "".join(self._entries.values())
        text = self._joined
        if omitted_entry:
            # Each entry has a comma on both sides, so this matches only the complete entry.
            text = text.replace("," + omitted_entry, ",", 1)
        return text[1:-1]  # without the outer commas
