"""Makes the keys with which the two ends of a move know each other.

They are made for one session, and are only in this process and in its two tasks. After a restart
of the scheduler the sender of a session cannot get its key any more, and another session begins.
"""

import datetime
from collections.abc import Mapping

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec
from cryptography.x509.oid import NameOID

from holdfast.secrets.authority import to_pem
from holdfast.secrets.store import Unavailable
from holdfast_executor.contract.transfer import Transfer

MAX_WAITING = 1000
"""So many keys of senders are kept until their launch; the oldest one goes first."""

VALID = (datetime.datetime(2000, 1, 1), datetime.datetime(9999, 12, 31))
"""The clocks of agents do not matter: nobody trusts a certificate after its session."""


class TransferKeys:
    """Hands each key out once."""

    def __init__(self) -> None:
        self._of_senders: dict[str, bytes] = {}

    def of(self, end: Transfer) -> bytes:
        """Return the value of ENV_KEYS. The receiver comes first. Raises Unavailable."""
        if end.sends:
            if end.session not in self._of_senders:
                raise Unavailable("the keys of this copy ended with the last scheduler")
            return self._of_senders.pop(end.session)
        made: Mapping[str, tuple[bytes, bytes]] = {
            name: _self_signed(f"holdfast move {name}") for name in ("receiver", "sender")
        }
        while len(self._of_senders) >= MAX_WAITING:
            del self._of_senders[next(iter(self._of_senders))]
        self._of_senders[end.session] = b"".join((*made["sender"], made["receiver"][1]))
        return b"".join((*made["receiver"], made["sender"][1]))


def _self_signed(common_name: str) -> tuple[bytes, bytes]:
    """Return a new key and its certificate, in PEM."""
    key = ec.generate_private_key(ec.SECP256R1())
    name = x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(VALID[0])
        .not_valid_after(VALID[1])
        .sign(key, hashes.SHA256())
    )
    private = key.private_bytes(
        serialization.Encoding.PEM, serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    )
    return private, to_pem(certificate)
