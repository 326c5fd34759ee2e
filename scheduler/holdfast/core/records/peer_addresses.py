"""The addresses of the instances of a pod type, as tasks are told of them."""

from sortedcontainers import SortedDict

from holdfast.core.records.pods import Pod
from holdfast.service.task_env import MOST_OF_PEERS


class PeerAddresses:
    """That is `etcd-0=10.0.0.5,etcd-2=10.0.0.7`, in the order of their indexes.

    A list that is too long for the environment of a task is empty.
    """

    def __init__(self) -> None:
        self._texts: SortedDict[int, str] = SortedDict()
        self._length = 0
        """Of all texts, with a comma for each."""
        self._joined: str | None = None

    def put(self, pod: Pod, address: str | None) -> None:
        text = "" if address is None else f"{pod.name}={address},"
        before = self._texts.get(pod.index, "")
        if before == text:
            return
        self._joined = None
        self._length += len(text) - len(before)
        if text:
            self._texts[pod.index] = text
        else:
            del self._texts[pod.index]

    def all(self) -> str:
        """Return all of them."""
        return self._without("")

    def without(self, pod: Pod) -> str:
        """Return all but that one."""
        return self._without(self._texts.get(pod.index, ""))

    def _without(self, text: str) -> str:
        if self._length - len(text) > MOST_OF_PEERS:
            return ""
        if self._joined is None:
            self._joined = "," + "".join(self._texts.values())
        return (self._joined.replace("," + text, ",", 1) if text else self._joined)[1:-1]
