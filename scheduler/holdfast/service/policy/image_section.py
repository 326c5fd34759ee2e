"""Reads `images` of the policy."""

import re
from pathlib import Path

from holdfast.inputs.keys import Keys
from holdfast.inputs.pem import read_pem
from holdfast.inputs.problems import InputError
from holdfast.inputs.section import Section
from holdfast.service.policy.images import DEFAULT_PLATFORM, ImageRules, Scanner, SigningKey
from holdfast.service.policy.lists import names, require_values

IMAGES = Keys(
    (
        *("pin", "signed-by", "scanner", "exempt", "oci"),
        *("default-registry", "platform", "docker-config", "ca-file"),
    ),
    synonyms={
        **dict.fromkeys(("keys", "key", "cosign", "signature"), "signed-by"),
        **dict.fromkeys(("except", "exclude", "ignore"), "exempt"),
        **dict.fromkeys(("credentials", "auth"), "docker-config"),
        "digest": "pin",
    },
)
SCANNER = Keys(("command", "timeout"), synonyms={"cmd": "command"})
SCAN_SECONDS = 600
MIN_RSA_BITS = 2048
CURVES = ("secp256r1", "secp384r1", "secp521r1")

_BEGIN = "-----BEGIN"
_REGISTRY = re.compile(r"https?://[a-z0-9]([a-z0-9.-]*[a-z0-9])?(:[0-9]{1,5})?", re.IGNORECASE)
_PLATFORM = re.compile(r"[a-z0-9]+/[a-z0-9_]+(/[a-z0-9.]+)?")


def read_images(top: Section, folder: Path) -> ImageRules:
    """Return the rules on images. Paths begin at `folder`; errors go to the report."""
    section = top.child("images", IMAGES)
    if section is None:
        return ImageRules()
    require_values(section)
    keys, scanner = _keys(section, folder), _scanner(section)
    pin = section.choice("pin", ("required", "optional"), "") if section.has("pin") else ""
    if pin == "optional" and (keys or scanner):
        section.error("pin", "a signature or a scan is of one digest; write `required`")
    registry = section.words("default-registry", "").rstrip("/")
    if registry and not _REGISTRY.fullmatch(registry):  # not repeated: it may have a password
        why = "expected a URL such as https://registry.example.org:5000, without user and path"
        section.error("default-registry", why)
    platform = section.words("platform", DEFAULT_PLATFORM)
    if not _PLATFORM.fullmatch(platform):
        section.error("platform", f"expected OS/ARCHITECTURE, as linux/arm64; found {platform!r}")

    section.boolean("oci", False)  # It has no effect: neither Mesos nor clusterd pulls OCI images.

    def path(key: str) -> str:
        return str(folder / section.words(key)) if section.has(key) else ""

    return ImageRules(
        pin=pin == "required" or bool(keys or scanner),
        keys=keys,
        scanner=scanner,
        exempt=names(section, "exempt") or (),
        default_registry=registry,
        platform=platform,
        docker_config=path("docker-config"),
        ca_file=path("ca-file"),
    )


def _scanner(images: Section) -> Scanner | None:
    section = images.child("scanner", SCANNER)
    if section is None:
        return None
    require_values(section)
    command = section.words("command")
    if command.strip() and "IMAGE" not in command and len(command.split()) > 1:
        section.warn("command", 'does not mention "$IMAGE", the variable with the image to scan')
    return Scanner(command, section.duration("timeout", SCAN_SECONDS))


def _keys(section: Section, folder: Path) -> tuple[SigningKey, ...]:
    errors, found = len(section.report.errors), []
    for line, path, text in section.texts("signed-by"):
        inline = _BEGIN in text
        try:
            pem = text.encode() if inline else read_pem(folder / text, regular=True)
            found.append(SigningKey(f"the key in line {line}" if inline else text, _der(pem)))
        except InputError as error:
            section.report.error(line, path, str(error))
        except ValueError as error:
            section.report.error(line, path, str(error) if inline else f"{text} {error}")
    if section.has("signed-by") and not found and len(section.report.errors) == errors:
        section.error("signed-by", "is empty, so no image would pass; name a key, or remove it")
    return tuple(found)


def _der(pem: bytes) -> bytes:
    """Raises ValueError with the cause."""
    # Imported here: it takes long, and most commands read no key.
    try:
        from cryptography.exceptions import UnsupportedAlgorithm
        from cryptography.hazmat.primitives import serialization
        from cryptography.hazmat.primitives.asymmetric import ec, rsa
    except ModuleNotFoundError:
        why = "needs the Python package cryptography, which `dcos holdfast` lacks"
        raise ValueError(f"{why}; use the command `holdfast`") from None

    if b"PRIVATE KEY" in pem:
        raise ValueError("is a private key; give the public one: `cosign public-key --key FILE`")
    if pem.count(_BEGIN.encode()) > 1:
        raise ValueError("has several keys; give each as an item of its own")
    try:
        key = serialization.load_pem_public_key(pem)
    except ValueError, UnsupportedAlgorithm:
        why = "is no public key in PEM; expected cosign.pub of `cosign generate-key-pair`"
        raise ValueError(why) from None
    if isinstance(key, ec.EllipticCurvePublicKey) and key.curve.name not in CURVES:
        why = f"is on the curve {key.curve.name}, not on P-256, P-384 or P-521"
        raise ValueError(f"{why}; `cosign generate-key-pair` makes one that fits")
    is_strong_rsa = isinstance(key, rsa.RSAPublicKey) and key.key_size >= MIN_RSA_BITS
    if not (is_strong_rsa or isinstance(key, ec.EllipticCurvePublicKey)):
        # cosign signs with Ed25519 in its prehashed form, which the library cannot verify.
        why = f"is neither ECDSA nor RSA with at least {MIN_RSA_BITS} bits"
        raise ValueError(f"{why}; `cosign generate-key-pair` makes one that fits")
    return key.public_bytes(
        serialization.Encoding.DER, serialization.PublicFormat.SubjectPublicKeyInfo
    )
