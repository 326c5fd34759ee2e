"""Creates certificates for a cluster with TLS: an authority, and a key and certificate for each
address.
"""

import datetime
import ipaddress
from collections.abc import Iterable
from pathlib import Path
from typing import Final

from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec, rsa
from cryptography.x509.oid import NameOID

LIFETIME: Final = datetime.timedelta(days=365)
SKEW: Final = datetime.timedelta(hours=1)

_SIGNS_CERTIFICATES: Final = x509.KeyUsage(
    digital_signature=False,
    content_commitment=False,
    key_encipherment=False,
    data_encipherment=False,
    key_agreement=False,
    key_cert_sign=True,
    crl_sign=False,
    encipher_only=False,
    decipher_only=False,
)


def make(folder: Path, addresses: Iterable[str]) -> None:
    """Create the folder with an authority, whose key is not kept, and a pair for each IP
    address.
    """
    folder.mkdir()
    key = ec.generate_private_key(ec.SECP256R1())
    signed = x509.BasicConstraints(ca=True, path_length=0)
    ours = _builder(AUTHORITY, key).add_extension(signed, critical=True)
    # Python's clients refuse certificates without a key usage and the identifiers of their keys.
    key_id = x509.SubjectKeyIdentifier.from_public_key(key.public_key())
    issuer_id = x509.AuthorityKeyIdentifier.from_issuer_subject_key_identifier(key_id)
    ours = ours.add_extension(_SIGNS_CERTIFICATES, critical=True)
    ours = ours.add_extension(key_id, critical=False)
    _write(authority(folder), ours.sign(key, hashes.SHA256()))
    for address in addresses:
        its_key = rsa.generate_private_key(65537, 2048)  # Mesos' default ciphers need RSA
        names = x509.SubjectAlternativeName([x509.IPAddress(ipaddress.ip_address(address))])
        its = _builder(_name(address), its_key).add_extension(names, critical=False)
        its = its.add_extension(issuer_id, critical=False)
        file, key_file = pair(folder, address)
        _write(file, its.sign(key, hashes.SHA256()))
        key_file.touch(mode=0o600)
        key_file.write_bytes(
            its_key.private_bytes(
                serialization.Encoding.PEM,
                serialization.PrivateFormat.TraditionalOpenSSL,
                serialization.NoEncryption(),
            )
        )


def authority(folder: Path) -> Path:
    """Return the file of the certificate that clients must trust."""
    return folder / "ca.crt"


def pair(folder: Path, address: str) -> tuple[Path, Path]:
    """Return the PEM files with the certificate and key of an address."""
    return folder / f"{address}.crt", folder / f"{address}.key"


def _builder(
    subject: x509.Name, key: ec.EllipticCurvePrivateKey | rsa.RSAPrivateKey
) -> x509.CertificateBuilder:
    now = datetime.datetime.now(datetime.UTC)
    return (
        x509.CertificateBuilder()
        .subject_name(subject)
        .issuer_name(AUTHORITY)
        .public_key(key.public_key())
        .serial_number(x509.random_serial_number())
        .not_valid_before(now - SKEW)
        .not_valid_after(now + LIFETIME)
    )


def _name(text: str) -> x509.Name:
    return x509.Name([x509.NameAttribute(NameOID.COMMON_NAME, text)])


AUTHORITY: Final = _name("playground")


def _write(file: Path, certificate: x509.Certificate) -> None:
    file.write_bytes(certificate.public_bytes(serialization.Encoding.PEM))
