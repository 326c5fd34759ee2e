"""Backs up all files and their metadata as they are at one moment; weed_archive.py has the format.

The moment is that of a snapshot of etcd, whose names a private filer lists. The content of a file
is in chunks, which never change. A deleted one can be read until its volume is vacuumed. So it does
not matter what clients do meanwhile, or where a volume moves.

It needs Python 3.8 or later and nothing else.
"""

import gzip
import hashlib
import heapq
import json
import os
import shutil
import sqlite3
import ssl
import subprocess
import sys
import time
import zlib
from base64 import b64decode, b64encode
from collections import defaultdict
from contextlib import closing
from functools import partial
from http.client import HTTPException, HTTPMessage, HTTPSConnection
from itertools import chain
from pathlib import Path
from typing import IO, Any, Dict, Iterable, Iterator, List, Optional, Sequence, Tuple
from urllib.parse import quote

import instance
import weed_archive as archive
import weed_cluster as cluster
import weed_entries
import weed_private
from weed_cluster import MB
from weed_crc import crc32c
from weed_entries import Entry
from weed_private import SCRATCH

SNAPSHOT = SCRATCH / "snapshot"
ANSWER_SECONDS = 60.0
PAUSES = (1, 4, 10, 0)
"""Seconds after each try to read a chunk. Its volume may be moving, or masters may be electing."""

LOG_OF_CHANGES = "/topics/.system/"
VERSIONS, CURRENT = ".versions", "Seaweed-X-Amz-Latest-Version-File-Name"
"""The suffix of the folder with an object's versions, and its key that names the current one."""
DELETED = "Seaweed-X-Amz-Delete-Marker"
TTL_UNITS = " mhdwMy"
OF_STORAGE = ("file_id", "source_file_id", "fid", "source_fid", "skip")
"""The keys of a part that mean nothing after a restore."""


def keep_deleted() -> None:
    """Stop vacuuming, which removes the chunks of deleted objects from the disks."""
    cluster.administer("lock", "volume.vacuum.disable", "unlock")


def free_deleted() -> None:
    weed_private.remove_scratch()
    cluster.administer("lock", "volume.vacuum.enable", "unlock")


class Servers:
    """Keeps a connection to each server at one port, since a backup sends many requests."""

    def __init__(self, port: str) -> None:
        authority, certificate = cluster.FILES
        self._trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._trust.load_verify_locations(authority)
        self._trust.load_cert_chain(*certificate)
        self._port = int(os.environ[port])
        self._open: Dict[str, HTTPSConnection] = {}

    def ask(self, host: str, page: str, body: Optional[str] = None) -> Tuple[HTTPMessage, bytes]:
        """Return the headers and the content of the answer. Raises OSError."""
        connection = self._open.pop(host, None)
        if connection is not None:
            try:
                return self._ask(connection, page, body)
            except (ConnectionError, ssl.SSLError) as error:  # servers close idle connections
                instance.say(f"connecting to {host} again after: {error}")
        connection = HTTPSConnection(host, self._port, timeout=ANSWER_SECONDS, context=self._trust)
        return self._ask(connection, page, body)

    def _ask(
        self, connection: HTTPSConnection, page: str, body: Optional[str]
    ) -> Tuple[HTTPMessage, bytes]:
        try:
            # With this header a compressed chunk comes as it is stored.
            connection.request("POST" if body else "GET", page, body, {"Accept-Encoding": "gzip"})
            answer = connection.getresponse()
            content = answer.read()
        except HTTPException as error:
            raise ConnectionError(repr(error)) from error
        self._open[connection.host] = connection
        if answer.status != 200:
            raise OSError(
                f"{answer.status} {content[:200].decode(errors='replace') or answer.reason}"
            )
        return answer.headers, content


class Unreadable(OSError):
    """No server gives a chunk."""


def checked(headers: HTTPMessage, content: bytes, md5: str) -> bytes:
    """Return the data of a chunk. Raises OSError if it is damaged: some releases send it anyway."""
    if headers.get("Content-Encoding") == "gzip":
        try:
            return gzip.decompress(content)  # it has a checksum of its own
        except (EOFError, zlib.error) as error:
            raise OSError(f"its copy is damaged: {error}") from None
    # MD5 is much faster, but a chunk that was cut from another one may have the tag of that.
    if b64encode(hashlib.md5(content).digest()).decode() == md5:
        return content
    if f"{crc32c(content):08x}" != headers.get("ETag", "").strip('"'):
        raise OSError("its copy is damaged: the checksum differs")
    return content


class Volumes:
    """Reads each chunk from any volume server that has it."""

    def __init__(self, servers: Servers) -> None:
        self._servers = servers
        self._copies: Dict[int, List[Tuple[str, Any]]] = {}
        self._failed_at: Dict[str, float] = {}

    def read(self, chunk: Entry, entry: Entry) -> bytes:
        """Return a chunk of that entry. Raises Unreadable."""
        for pause in PAUSES:
            try:
                return self._read(id_of(chunk), chunk.get("e_tag", ""))
            except OSError as error:
                why = str(error)
            if archive.has_expired(entry):
                break
            self._copies.clear()
            time.sleep(pause)
        raise Unreadable(f"chunk {id_of(chunk)} of {entry['path']} cannot be read ({why})")

    def kind(self, id_: str) -> Tuple[Optional[str], str]:
        """Return the collection of the chunk's volume, None if that is unknown, and its TTL."""
        for _, volume in self._copies_of(id_):
            ttl = volume["Ttl"] or {}
            lives = f"{ttl['Count']}{TTL_UNITS[ttl['Unit']]}" if ttl.get("Count") else ""
            return volume["Collection"], lives
        return None, ""

    def _copies_of(self, id_: str) -> List[Tuple[str, Any]]:
        """Return the servers with its volume and what they tell of it, the most reliable first."""
        if not self._copies:
            for host, has in cluster.volumes(cluster.masters()).items():
                for volume in has:
                    self._copies.setdefault(volume["Id"], []).append((host, volume))
        copies = self._copies.get(int(id_.partition(",")[0]), ())
        return sorted(copies, key=lambda copy: self._failed_at.get(copy[0], 0))

    def _read(self, id_: str, md5: str) -> bytes:
        errors = []
        for host, _ in self._copies_of(id_):
            try:
                return checked(*self._servers.ask(host, f"/{id_}?readDeleted=true"), md5)
            except OSError as error:
                errors.append(f"{host}: {error}")
                self._failed_at[host] = time.monotonic()
        raise OSError("; ".join(errors) or "no server has its volume")


# The names ----------------------------------------------------------------------------------


def save_names(host: str) -> None:
    """Write a snapshot of that member of etcd to SNAPSHOT."""
    etcdctl = ["etcdctl", f"--endpoints=https://{host}:{os.environ['CLIENT_PORT']}"]
    # A read waits until the member has all acknowledged writes. A snapshot does not.
    for command in (["get", "nothing"], ["snapshot", "save", str(SNAPSHOT)]):
        subprocess.run([*etcdctl, *command], stdout=sys.stderr, check=True)
    prove(SNAPSHOT, host)


def prove(snapshot: Path, host: str) -> None:
    """End the program if the snapshot is damaged. Then another instance saves its own."""
    names = {address: name for name, address in cluster.near_masters().items()}
    owner = names.get(host, f"<the instance at {host}>")
    if code := subprocess.call(["sh", "member.sh", "prove", snapshot, owner], stdout=sys.stderr):
        sys.exit(code)  # its last line names the cause


def source_of_names() -> Optional[str]:
    """Return a member of etcd with a majority and its database file; the own one first."""
    hosts = sorted(cluster.masters(), key=lambda host: host != instance.HOST)
    return next(filter(cluster.has_database, filter(cluster.is_healthy, hosts)), None)


def list_names() -> None:
    """Let a private filer list the names in SNAPSHOT. After that the service is out of reach."""
    with weed_private.servers() as private:
        private.start_etcd(SNAPSHOT)
        private.start_master()
        private.start_filer()
        private.export()
        hidden = private.hidden_folders()
        for folder in hidden:
            try:
                private.post("filer", f"{quote(folder)}/")  # only this copy of the names gets it
            except OSError as error:
                why = f"the objects in {folder!r} are left out: that folder has no entry ({error})"
                instance.say(why)
                with open(os.environ.get("BACKUP_NOTES", os.devnull), "a") as notes:
                    notes.write(f"MAY_LACK_WRITES={' '.join(why.split())}\n")
        if hidden:
            private.export()


class Names:
    """All entries on the disk. In the order of their paths, restic finds the last backup again."""

    def __init__(self, table: sqlite3.Connection, entries: Iterable[Entry]) -> None:
        self._table = table
        table.execute("CREATE TABLE names (path PRIMARY KEY, entry)")
        rows = ((each["path"], json.dumps(each)) for each in entries)
        table.executemany("INSERT INTO names VALUES (?, ?)", rows)

    def __iter__(self) -> Iterator[Entry]:
        rows = self._table.execute("SELECT entry FROM names ORDER BY path")
        return (json.loads(entry) for (entry,) in rows)

    def member(self, entry: Entry) -> str:
        """Return the name of its content in the archive, or "" if it has none.

        The current version of an object has the object's name, and other versions are beside it.
        """
        path: str = entry["path"]
        if entry.get("is_directory"):  # an object such as `a/`, or `a` beside `a/b`
            return f"{path[1:]}/.object" if entry["parts"] or "content" in entry else ""
        if DELETED in entry["extended"]:
            return ""
        folder, _, name = path.rpartition("/")
        key = folder[: -len(VERSIONS)]
        if folder.endswith(VERSIONS) and self._get(folder, "extended").get(CURRENT) == name:
            return path[1:] if self._get(key, "is_directory") else key[1:]
        if CURRENT in self._get(path + VERSIONS, "extended"):
            return f"{path[1:]}{VERSIONS}/null"  # it is from before versioning
        return path[1:]

    def _get(self, path: str, key: str) -> Any:
        row = self._table.execute("SELECT entry FROM names WHERE path = ?", (path,)).fetchone()
        return json.loads(row[0]).get(key, {}) if row else {}


# The content --------------------------------------------------------------------------------


def id_of(chunk: Entry) -> str:
    if "fid" not in chunk:
        return str(chunk["file_id"])
    volume, key, cookie = (
        chunk["fid"].get(each, 0) for each in ("volume_id", "file_key", "cookie")
    )
    return f"{volume},{key % (1 << 64):016x}{cookie:08x}"


def resolved(chunks: Iterable[Entry], entry: Entry, volumes: Volumes) -> Iterator[Entry]:
    """Yield the chunks with data. A manifest is a chunk that lists further ones."""
    for chunk in chunks:
        if "cipher_key" in chunk:
            instance.fail(
                f"{entry['path']} was written by a filer with -encryptVolumeData, and cannot be"
                " backed up. Write it again through a gateway of this service."
            )
        if chunk.get("is_chunk_manifest"):
            listed = weed_entries.decode(weed_entries.MANIFEST, volumes.read(chunk, entry))
            yield from resolved(listed["chunks"], entry, volumes)
        else:
            yield {"offset": 0, "size": 0, **chunk}


def visible(chunks: Sequence[Entry]) -> List[Entry]:
    """Return the parts of the chunks that no later chunk covers, in the order of the file.

    Only writes into the middle of a file, as from a mount, make chunks overlap. A part has `skip`,
    the number of bytes of its chunk before it.
    """
    starting = defaultdict(list)
    for number, chunk in enumerate(chunks):
        starting[chunk["offset"]].append((-chunk.get("modified_ts_ns", 0), -number))
    edges = sorted({*starting, *(each["offset"] + each["size"] for each in chunks)})
    begun: List[Tuple[int, int]] = []  # a heap, with the latest on top
    spans: List[List[int]] = []
    for start, end in zip(edges, edges[1:]):
        for each in starting[start]:
            heapq.heappush(begun, each)
        while begun and (top := chunks[-begun[0][1]])["offset"] + top["size"] <= start:
            heapq.heappop(begun)
        if begun and spans and spans[-1][0] == -begun[0][1]:
            spans[-1][2] = end
        elif begun:
            spans.append([-begun[0][1], start, end])
    return [
        {**chunks[at], "offset": start, "size": end - start, "skip": start - chunks[at]["offset"]}
        for at, start, end in spans
    ]


def located(entries: Iterable[Entry], volumes: Volumes) -> Iterator[Entry]:
    """Yield the entries to back up, each with the `parts` of its content in place of its chunks."""
    for entry in entries:
        if f"{entry['path']}/".startswith(LOG_OF_CHANGES):
            continue
        try:
            entry["parts"] = visible(list(resolved(entry.pop("chunks", ()), entry, volumes)))
        except Unreadable:
            if archive.has_expired(entry):
                continue
            raise
        if entry["parts"]:
            (collection, ttl), *others = {volumes.kind(id_of(each)) for each in entry["parts"]}
            if collection is None or others:
                _, top, *below = entry["path"].split("/")
                collection, ttl = below[0] if top == "buckets" and below else "", ""
            entry.update(collection=collection, volume_ttl=ttl)
        yield entry


def size_of(entry: Entry) -> int:
    if "content" in entry:
        return len(b64decode(entry["content"]))
    if not entry["parts"]:
        return 0  # with a size, its content is in a remote storage, or it is a link
    last = entry["parts"][-1]
    return int(max(entry["attributes"].get("file_size", 0), last["offset"] + last["size"]))


def content_of(entry: Entry, volumes: Volumes) -> Iterator[bytes]:
    """Yield all bytes of a file, with zeros for its holes. Raises Unreadable."""
    if "content" in entry:
        yield b64decode(entry["content"])
        return
    at = 0
    for part in entry["parts"]:
        data = volumes.read(part, entry)[part["skip"] : part["skip"] + part["size"]]
        if len(data) < part["size"]:
            raise Unreadable(f"chunk {id_of(part)} of {entry['path']} is too short")
        yield from zeros(part["offset"] - at)
        yield data
        at = part["offset"] + part["size"]
    yield from zeros(size_of(entry) - at)


def zeros(size: int) -> Iterator[bytes]:
    return (bytes(min(MB, size - at)) for at in range(0, size, MB))


def described(entry: Entry, member: str) -> Entry:
    """Return its line in the archive's NAMES."""
    line = {key: entry[key] for key in entry if key not in ("content", "parts")}
    if "content" in entry:
        line["inline"] = True
    elif entry["parts"]:
        parts = entry["parts"]
        line["parts"] = [{key: of[key] for key in of if key not in OF_STORAGE} for of in parts]
    return {**line, "member": member} if member else line


def write_archive(names: Names, volumes: Volumes, output: IO[bytes]) -> None:
    """Raises Unreadable."""
    with (SCRATCH / archive.NAMES).open("w+b") as lines:
        for entry in names:
            lines.write(json.dumps(described(entry, names.member(entry))).encode() + b"\n")
        size = lines.tell()
        lines.seek(0)
        archive.add(output, archive.NAMES, size, 0, iter(partial(lines.read, MB), b""))
    for entry in names:
        if member := names.member(entry):
            blocks = content_of(entry, volumes)
            try:
                first = next(blocks, b"")
            except Unreadable:
                if archive.has_expired(entry):
                    continue
                raise
            mtime = entry["attributes"].get("mtime", 0)
            archive.add(output, member, size_of(entry), mtime, chain([first], blocks))
    archive.finish(output)


def back_up() -> None:
    """Write a backup to the standard output."""
    weed_private.make_scratch()
    cluster.set_etcd_variables()
    host = source_of_names()
    if host is None:
        instance.fail(
            "the names cannot be read: no member of etcd has both a majority and its database"
            " file. See `holdfast status`."
        )
    save_names(host)
    lister = [sys.executable, "server.py", "list-names"]
    if code := subprocess.call(lister, stdout=sys.stderr, preexec_fn=instance.end_with_parent):
        sys.exit(code)  # its last line names the cause
    shutil.rmtree(SCRATCH / "etcd")
    volumes = Volumes(Servers("VOLUME_PORT"))
    try:
        with closing(sqlite3.connect(SCRATCH / "names")) as table:
            names = Names(table, located(weed_private.exported(), volumes))
            write_archive(names, volumes, sys.stdout.buffer)
    except Unreadable as error:
        instance.fail(
            f"the backup would be incomplete: {error}. If the object was just deleted, the next try"
            " succeeds. Otherwise bring back the instances that are down, or write the object"
            " again, or delete it."
        )
