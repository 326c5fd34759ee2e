"""The certificate authority that signs for tasks: created by the scheduler or given by the
operator.
"""

import contextlib
import datetime
import hashlib
import ipaddress
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

from cryptography import x509
from cryptography.exceptions import InvalidSignature, UnsupportedAlgorithm
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import ExtendedKeyUsageOID, NameOID

from holdfast.core.launch.secrets import VALIDITY_SECONDS
from holdfast.core.shortage import RotationStage, Signer
from holdfast.secrets.errors import AuthorityError
from holdfast_executor.contract.confidential import Certificate

AuthorityKey = rsa.RSAPrivateKey | ec.EllipticCurvePrivateKey

LIFETIME = datetime.timedelta(days=3650)
VALIDITY = datetime.timedelta(seconds=VALIDITY_SECONDS)
SKEW = datetime.timedelta(days=1)
"""Certificates become valid this long before they are made, because clocks can differ by hours if
one runs on local time.
"""
AUTHORITY_KEY_BITS = 3072
TASK_KEY_BITS = 2048
"""As in dcos-commons."""


@dataclass(frozen=True, slots=True)
class Issued:
    """The key and certificate of a task."""

    certificate: x509.Certificate
    key: rsa.RSAPrivateKey = field(repr=False)


@dataclass(frozen=True)
class Authority:
    """`chain[0]` signs; the rest of `chain` leads to the `roots` that tasks trust.

    `chain` contains a root only if the root itself signs. `stage` is set for the scheduler's own
    authority.
    """

    chain: tuple[x509.Certificate, ...]
    roots: tuple[x509.Certificate, ...]
    key: AuthorityKey = field(repr=False)
    stage: RotationStage | None = None

    @cached_property
    def signer(self) -> Signer:
        """Return the ids of the signing certificate and of the trusted roots."""
        known = hashlib.sha256(self.chain[0].fingerprint(hashes.SHA256()))
        for print_ in sorted(root.fingerprint(hashes.SHA256()) for root in self.roots):
            known.update(print_)
        ends = _end(self.chain[0])
        above, first = None, _first_to_expire(self.chain[0], (*self.chain, *self.roots))
        if first is not None and _end(first) < ends:
            above = first.subject.rfc4514_string(), _end(first)
        return Signer(known.hexdigest()[:16], ends, self.stage, above)

    @property
    def roots_pem(self) -> bytes:
        return b"".join(map(to_pem, self.roots))

    @property
    def intermediates(self) -> tuple[x509.Certificate, ...]:
        """Return the certificates that a task sends together with its own."""
        return tuple(certificate for certificate in self.chain if not is_root(certificate))

    def issue(self, wanted: Certificate, key: rsa.RSAPrivateKey | None = None) -> Issued:
        """Create a certificate for the key or a new one. It expires no later than the authority's.

        Start and end come from the same clock.
        """
        key = key or rsa.generate_private_key(public_exponent=65537, key_size=TASK_KEY_BITS)
        signer = self.chain[0]
        ends = datetime.datetime.fromtimestamp(wanted.expires, datetime.UTC)
        builder = (
            x509.CertificateBuilder()
            .subject_name(_name(wanted.common_name))
            .issuer_name(signer.subject)
            .public_key(key.public_key())
            .serial_number(x509.random_serial_number())
            .not_valid_before(max(ends - VALIDITY - SKEW, signer.not_valid_before_utc))
            .not_valid_after(min(ends, signer.not_valid_after_utc))
            .add_extension(x509.BasicConstraints(ca=False, path_length=None), critical=True)
            .add_extension(_usage(signs=True, enciphers=True), critical=True)
            .add_extension(
                x509.ExtendedKeyUsage(
                    [ExtendedKeyUsageOID.SERVER_AUTH, ExtendedKeyUsageOID.CLIENT_AUTH]
                ),
                critical=False,
            )
            .add_extension(
                x509.SubjectAlternativeName(list(_alternatives(wanted.names))),
                critical=False,
            )
            .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
            .add_extension(
                x509.AuthorityKeyIdentifier.from_issuer_public_key(self.key.public_key()), False
            )
        )
        return Issued(builder.sign(self.key, hashes.SHA256()), key)


def create(service: str, now: datetime.datetime) -> Authority:
    """Create a new authority for a service, valid for ten years."""
    key = rsa.generate_private_key(public_exponent=65537, key_size=AUTHORITY_KEY_BITS)
    name = _name(f"{service.strip('/')} certificate authority"[-64:])
    certificate = (
        x509.CertificateBuilder()
        .subject_name(name)
        .issuer_name(name)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - SKEW)
        .not_valid_after(now + LIFETIME)
        .add_extension(x509.BasicConstraints(ca=True, path_length=0), critical=True)
        .add_extension(_usage(certifies=True), critical=True)
        .add_extension(x509.SubjectKeyIdentifier.from_public_key(key.public_key()), False)
        .sign(key, hashes.SHA256())
    )
    return Authority((certificate,), (certificate,), key)


def from_pem(certificates: bytes, key: bytes, where: str, password: str | None = None) -> Authority:
    """Return the authority from PEM texts. The first certificate signs; the roots are trusted.

    An expired authority is no error, because the scheduler can do all else without certificates.
    `where` names the files in messages. Raises AuthorityError.
    """
    try:
        found = tuple(x509.load_pem_x509_certificates(certificates))
    except ValueError as error:
        raise AuthorityError(f"{where}: expected PEM certificates: {error}") from error
    try:
        loaded = serialization.load_pem_private_key(
            key, password.encode() if password is not None else None
        )
    except (TypeError, ValueError, UnsupportedAlgorithm) as error:
        # OpenSSL's message is not shown, because it can contain parts of the key.
        raise AuthorityError(
            f"{where}: expected a private key in PEM form; or its password is wrong"
        ) from error
    if not isinstance(loaded, AuthorityKey):
        raise AuthorityError(f"{where}: expected an RSA or elliptic curve key")
    roots = tuple(certificate for certificate in found if is_root(certificate))
    _check(found, roots, loaded, where)
    return Authority(found, roots, loaded)


def _check(
    found: Sequence[x509.Certificate],
    roots: Sequence[x509.Certificate],
    key: AuthorityKey,
    where: str,
) -> None:
    if not roots:
        raise AuthorityError(f"{where}: no root certificate (one that signs itself) found; add it")
    signer = found[0]
    if signer.public_key() != key.public_key():
        raise AuthorityError(f"{where}: the key does not belong to the first certificate")
    try:
        constraints = signer.extensions.get_extension_for_class(x509.BasicConstraints).value
    except x509.ExtensionNotFound:
        raise AuthorityError(
            f"{where}: the first certificate does not belong to a certificate authority"
        ) from None
    if not constraints.ca:
        raise AuthorityError(
            f"{where}: the first certificate does not belong to a certificate authority (CA:FALSE)"
        )
    if _first_to_expire(signer, found) is None:
        raise AuthorityError(
            f"{where}: the chain from the first certificate to a root is incomplete; add the "
            "intermediate certificates"
        )


def _first_to_expire(
    certificate: x509.Certificate, others: Sequence[x509.Certificate]
) -> x509.Certificate | None:
    """Return the certificate that ends first on the longest-lived path to a root; None if there is
    no such path."""
    if is_root(certificate):
        return certificate
    above = [other for other in others if _signed(certificate, other)]
    rest = [other for other in others if other not in above]
    paths = filter(None, (_first_to_expire(other, rest) for other in above))
    best = max(paths, key=_end, default=None)
    return best and min(certificate, best, key=_end)


def _end(certificate: x509.Certificate) -> float:
    return certificate.not_valid_after_utc.timestamp()


def to_record(authority: Authority, password: str) -> dict[str, Any]:
    """Return the stored form of an authority, with an encrypted key (PKCS #8)."""
    key = authority.key.private_bytes(
        serialization.Encoding.PEM,
        serialization.PrivateFormat.PKCS8,
        serialization.BestAvailableEncryption(password.encode()),
    )
    return {
        "certificates": b"".join(map(to_pem, authority.chain)).decode("ascii"),
        "encrypted_key": key.decode("ascii"),
    }


def from_record(record: Mapping[str, Any], passwords: Sequence[str]) -> tuple[Authority, str]:
    """Return the stored authority, and which of the passwords opened it. Raises AuthorityError."""
    where = "the certificate authority in ZooKeeper"
    try:
        certificates = record["certificates"].encode()
        key = record["encrypted_key"].encode()
    except (KeyError, AttributeError) as error:
        raise AuthorityError(f"{where}: the record is damaged ({error})") from error
    for password in passwords:
        try:
            serialization.load_pem_private_key(key, password.encode())
        except ValueError, UnsupportedAlgorithm:
            continue
        return from_pem(certificates, key, where, password), password
    raise AuthorityError(
        f"{where} cannot be decrypted with this state key; use the key that it was stored with"
    )


def to_pem(certificate: x509.Certificate) -> bytes:
    return certificate.public_bytes(serialization.Encoding.PEM)


def is_root(certificate: x509.Certificate) -> bool:
    """Return True if the certificate signs itself."""
    return _signed(certificate, certificate)


def _signed(certificate: x509.Certificate, issuer: x509.Certificate) -> bool:
    try:
        certificate.verify_directly_issued_by(issuer)
    except ValueError, TypeError, InvalidSignature:
        return False
    return True


def _name(common_name: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, common_name)])


def _alternatives(names: Iterable[str]) -> Iterator[x509.GeneralName]:
    """Return the names for a certificate without invalid ones. Agents can have any name; tasks are
    still found by address.
    """
    for name in names:
        try:
            yield x509.IPAddress(ipaddress.ip_address(name))
            continue
        except ValueError:
            pass
        with contextlib.suppress(UnicodeError):
            yield x509.DNSName(name if name.isascii() else name.encode("idna").decode("ascii"))


def _usage(
    *, signs: bool = False, enciphers: bool = False, certifies: bool = False
) -> x509.KeyUsage:
    return x509.KeyUsage(
        digital_signature=signs,
        content_commitment=False,
        key_encipherment=enciphers,
        data_encipherment=False,
        key_agreement=False,
        key_cert_sign=certifies,
        crl_sign=certifies,
        encipher_only=False,
        decipher_only=False,
    )
