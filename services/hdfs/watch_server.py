"""Answers the HTTP requests to the task `watch`, and keeps the addresses up to date.

/may-stop     the disruption check
/metrics      those of a name node, for Prometheus
/edits        the files of a journal node
/open-blocks  the blocks of a data node that clients have not finished

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import shutil
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any, Callable, Dict, Iterator, List

import addresses
import hadoop_state
from addresses import IP, JOURNALS, KIND, NAME_NODES
from hadoop_state import CURRENT, EDITS, LOST_COPIES, SILENT_SECONDS

METRICS = {
    "missing_blocks": "MissingBlocks",
    "under_replicated_blocks": "UnderReplicatedBlocks",
    "data_nodes": "NumLiveDataNodes",
    "capacity_bytes": "CapacityTotal",
    "used_bytes": "CapacityUsed",
    "files": "FilesTotal",
}


def may_stop(node: str) -> str:
    """Return why HDFS cannot do without that node now; "" if it can. Raises OSError."""
    if node in NAME_NODES:
        (other,) = (name for name in NAME_NODES if name != node)
        return (
            f"{other} is in safe mode"
            if hadoop_state.name_node(other)["FSState"] != "Operational"
            else ""
        )
    leader = hadoop_state.active()
    if not leader:
        return "no name node is active"
    info = hadoop_state.beans(leader, "NAME_HTTP_PORT", "service=NameNode,name=NameNodeInfo")
    told = {**info, **hadoop_state.name_node(leader)}
    if why := obstacle(node, told):
        return why
    if down := hadoop_state.first_down(relied_on(node, told)):
        return f"the {node.rpartition('-')[0]} node at {down} does not answer"
    for other in JOURNALS if node in JOURNALS else ():
        # After a start it takes no edits until the next segment, which an idle HDFS does not show.
        if other != node and not hadoop_state.has_written_edits(other):
            return f"{other} has taken no edits since its start"
    return ""


def relied_on(node: str, told: Dict[str, Any]) -> List[str]:
    """Return the addresses of the nodes that HDFS counts on in place of that one."""
    if node in JOURNALS:
        journals = (addresses.address(name) for name in JOURNALS if name != node)
        return [f"{ip}:{os.environ['JOURNAL_PORT']}" for ip in journals]
    own = f"{addresses.address(node)}:"
    if f'"{own}' in told["DeadNodes"]:
        return []  # nothing changes for HDFS
    live = json.loads(told["LiveNodes"]).items()
    others = (each for at, each in live if not at.startswith(own))
    return [each["xferaddr"] for each in others if not hadoop_state.has_left(each)]


def obstacle(node: str, told: Dict[str, Any]) -> str:
    """The same for a journal or data node, from what the active name node tells."""
    if node in JOURNALS:
        behind = [each for each in told["NameJournalStatus"].split(", ") if "re-sync" in each]
        others = [each for each in behind if f"{addresses.address(node)}:" not in each]
        return "another journal node misses edits" if others else ""
    if told["FSState"] != "Operational":
        return "the active name node is in safe mode"
    if told["MissingBlocks"]:
        return f"{told['MissingBlocks']} blocks have no copy"
    live, dead = (json.loads(told[each]).values() for each in ("LiveNodes", "DeadNodes"))
    if dead and hadoop_state.counts_lost_copies([*live, *dead], told["Total"]):
        return LOST_COPIES
    if f'"{addresses.address(node)}:' in told["DeadNodes"]:
        return ""  # HDFS has given it up, and has all blocks elsewhere
    silent = sum(
        each["lastContact"] > SILENT_SECONDS and not hadoop_state.has_left(each) for each in live
    )
    if silent:
        return f"{silent} data nodes do not answer; HDFS gives them up after ten minutes"
    weak = told["UnderReplicatedBlocks"]
    return f"{weak} blocks are under-replicated" if weak else ""


def metrics() -> Iterator[str]:
    """Yield the lines for Prometheus of a name node."""
    try:
        state = hadoop_state.name_node(os.environ["POD_INSTANCE"])
    except OSError:
        yield "hdfs_up 0"
        return
    yield "hdfs_up 1"
    yield f"hdfs_active {int(state['State'] == 'active')}"
    yield f"hdfs_safe_mode {int(state['FSState'] != 'Operational')}"
    yield f"hdfs_dead_data_nodes {state['NumDeadDataNodes'] - state['NumDecomDeadDataNodes']}"
    for name, attribute in METRICS.items():
        yield f"hdfs_{name} {state[attribute]}"


class Handler(BaseHTTPRequestHandler):
    may_leave: Callable[[str], str]

    def do_GET(self) -> None:
        _, what, *name = self.path.split("/")
        if what == "metrics" and KIND == "name":
            self._send(200, "text/plain; version=0.0.4", "\n".join([*metrics(), ""]).encode())
        elif what == "open-blocks":
            self._send(200, "application/json", json.dumps(hadoop_state.open_blocks()).encode())
        elif what == "edits" and not name:
            self._send(200, "application/json", json.dumps(hadoop_state.own_edits()).encode())
        elif what == "edits" and name[0] in hadoop_state.own_edits():
            with (EDITS / CURRENT / name[0]).open("rb") as file:
                self._head(200, "application/octet-stream", os.fstat(file.fileno()).st_size)
                shutil.copyfileobj(file, self.wfile)
        else:
            self._send(404, "text/plain", b"There is no such page.\n")

    def do_POST(self) -> None:
        question: Any = json.loads(self.rfile.read(int(self.headers["Content-Length"])))
        try:
            leaves = question.get("action") == "decommission"
            why = (Handler.may_leave if leaves else may_stop)(question["pod"])
        except OSError as error:
            why = f"a node does not answer: {error}"
        answer = {"allow": not why, "reason": why}
        self._send(200, "application/json", json.dumps(answer).encode())

    def log_message(self, *_arguments: object) -> None:
        """Log nothing: questions come all the time."""

    def _send(self, status: int, kind: str, body: bytes) -> None:
        self._head(status, kind, len(body))
        self.wfile.write(body)

    def _head(self, status: int, kind: str, size: int) -> None:
        self.send_response(status)
        self.send_header("Content-Type", kind)
        self.send_header("Content-Length", str(size))
        self.end_headers()


def watch(may_leave: Callable[[str], str]) -> None:
    """Answer for ever. `may_leave` is like `may_stop`, for a data node that is removed."""
    Handler.may_leave = may_leave
    server = ThreadingHTTPServer((IP, int(os.environ["WATCH_PORT"])), Handler)
    threading.Thread(target=server.serve_forever, daemon=True).start()
    addresses.follow_nodes()
