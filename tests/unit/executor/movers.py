"""Runs the two ends of a move as real processes on loopback, and compares their volumes."""

import datetime
import hashlib
import json
import os
import signal
import socket
import stat
import subprocess
import sys
from pathlib import Path

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from holdfast_executor.contract import ENV_LAUNCH, progress_file
from holdfast_executor.contract.transfer import ENV_KEYS, READY, Transfer, fault_in, proof_in
from tests.unit.executor.fake_agent import DEADLINE, eventually, own_port

NOBODY = 65534
START = """\
import os, sys
sys.path.insert(0, sys.argv[1])
from holdfast_executor.transfer import link, main, meeting, reader, repair, rsync, sender
import encodings.idna
{patch}
main.main(sys.argv[2:])
"""


def identity():
    """Return a new key and its self-signed certificate, in PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(x509.NameOID.COMMON_NAME, "move")])
    now = datetime.datetime.now(datetime.UTC)
    certificate = x509.CertificateBuilder(
        name, name, key.public_key(), x509.random_serial_number(), now, now + datetime.timedelta(1)
    ).sign(key, hashes.SHA256())
    pem = serialization.Encoding.PEM
    private = key.private_bytes(
        pem, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private.decode(), certificate.public_bytes(pem).decode()


def key_pair():
    """Return the values of ENV_KEYS for a sender and its receiver."""
    one, other = identity(), identity()
    return "".join((*one, other[1])), "".join((*other, one[1]))


class End:
    """The process of one end. `patch` is Python that runs in it first."""

    def __init__(self, move, sandbox, transfer, keys, patch="", path=None):
        self.sandbox = sandbox
        as_user = {"user": move.user, "group": move.user, "extra_groups": []} if move.user else {}
        (sandbox / progress_file("mark")).unlink(missing_ok=True)
        start = START.format(patch=patch)
        self.process = subprocess.Popen(
            [move.python, "-IS", "-c", start, move.archive, json.dumps(transfer)],
            cwd=sandbox,
            env={"PATH": path or os.environ["PATH"], ENV_KEYS: keys, ENV_LAUNCH: "mark"},
            stdin=subprocess.PIPE,
            stdout=subprocess.PIPE,
            stderr=subprocess.PIPE,
            text=True,
            start_new_session=True,
            **as_user,
        )

    def progress(self):
        """Return stage, done, total and pause; nothing before the first report."""
        assert self.process.poll() is None, self.process.stderr.read()
        file = self.sandbox / progress_file("mark")
        words = file.read_text().split() if file.exists() else []
        return (words[0], *map(float, words[1:])) if words else ()

    def wait_until_ready(self):
        eventually(lambda: READY in self.progress(), "the sender is ready")

    def seal(self):
        self.process.stdin.write("s")
        self.process.stdin.flush()

    def proof(self):
        assert self.process.wait(DEADLINE) == 0, self.process.stderr.read()
        self.output = self.process.stdout.read()
        return proof_in(self.output.strip())

    def fault(self):
        assert self.process.wait(DEADLINE) == 1
        return fault_in(self.process.stderr.read().splitlines()[-1])

    def close(self):
        if self.process.poll() is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.process.communicate()


class Move:
    """Two sandboxes with a volume `data` each; that of the source is a link, as on some agents."""

    def __init__(self, folder: Path, archive: Path, user=0, python=sys.executable):
        self.archive, self.user, self.python = str(archive), user, python
        self.source, self.target = folder / "volume", folder / "to/data"
        self._sandboxes = folder / "from", folder / "to"
        for each in (*self._sandboxes, self.source, self.target):
            each.mkdir()
            if user:
                os.chown(each, user, user)
        (folder / "from/data").symlink_to(self.source)
        self.keys = key_pair()
        self.transfer = Transfer("session", False, "127.0.0.1", own_port(), ("data",))
        self._ends = []

    def receiver(self, patch="", path=None, **fields):
        transfer = self.transfer._replace(**fields)
        self._ends.append(End(self, self._sandboxes[1], transfer, self.keys[1], patch, path))
        return self._ends[-1]

    def sender(self, patch="", path=None, keys=None, **fields):
        transfer = self.transfer._replace(sends=True, **fields)
        self._ends.append(
            End(self, self._sandboxes[0], transfer, keys or self.keys[0], patch, path)
        )
        return self._ends[-1]

    def finish(self, sender, receiver):
        """Seal, and return the proof after checking it independently."""
        sender.seal()
        proof = sender.proof()
        assert proof is not None
        assert receiver.proof()._replace(size=proof.size) == proof
        assert facts(self.target) == facts(self.source)
        return proof

    def connect(self):
        def attempt():
            try:
                return socket.create_connection(("127.0.0.1", self.transfer.port), DEADLINE)
            except ConnectionRefusedError:
                return None

        return eventually(attempt, "the receiver listens")

    def close(self):
        for end in self._ends:
            end.close()


def facts(top: Path):
    """Return all that a move must keep, by path."""
    found, names = {}, {}
    for path in sorted([top, *top.rglob("*")]):
        name = str(path.relative_to(top))
        if name.startswith("lost+found"):
            continue
        status = path.lstat()
        content = os.readlink(path) if path.is_symlink() else status.st_rdev
        if stat.S_ISREG(status.st_mode):
            content = hashlib.sha256(path.read_bytes()).hexdigest(), round(status.st_blocks / 2048)
        keys = os.listxattr(path, follow_symlinks=False)
        extended = {key: os.getxattr(path, key, follow_symlinks=False) for key in keys}
        extended.pop("security.selinux", None)
        first = names.setdefault(status.st_ino, name)
        owner = status.st_uid, status.st_gid
        found[name] = oct(status.st_mode), owner, status.st_mtime_ns, content, extended, first
    return found
