"""A certificate for loopback, and a login server for Debian's registry."""

import base64
import datetime
import ipaddress
import json
import time
from contextlib import contextmanager

import jwt
from cryptography import x509
from cryptography.hazmat.primitives import hashes, serialization
from cryptography.hazmat.primitives.asymmetric import ec

from tests.registry import PASSWORD, USER
from tests.web_server import answering


def certificate(folder):
    """Write cert.pem and key.pem for loopback; return the key and the certificate."""
    key = ec.generate_private_key(ec.SECP256R1())
    name, now = x509.Name.from_rfc4514_string("CN=test"), datetime.datetime.now(datetime.UTC)
    day, address = datetime.timedelta(1), x509.IPAddress(ipaddress.ip_address("127.0.0.1"))
    made = (
        x509.CertificateBuilder(name, name, key.public_key(), 1, now - day, now + day)
        .add_extension(x509.SubjectAlternativeName([address]), False)
        .add_extension(x509.BasicConstraints(True, None), True)
        .sign(key, hashes.SHA256())
    )
    (folder / "cert.pem").write_bytes(made.public_bytes(serialization.Encoding.PEM))
    plain = serialization.PrivateFormat.PKCS8, serialization.NoEncryption()
    (folder / "key.pem").write_bytes(key.private_bytes(serialization.Encoding.PEM, *plain))
    return key, made


@contextmanager
def token_server(folder, address="127.0.0.1"):
    """Yield a server that lets USER pull `app`, and the settings of a registry that trusts it."""
    key, made = certificate(folder)
    access = [{"type": "repository", "name": "app", "actions": ["pull"]}]
    claims = {"iss": "test", "aud": "images", "exp": int(time.time()) + 3600, "access": access}
    chain = [base64.b64encode(made.public_bytes(serialization.Encoding.DER)).decode()]
    basic = f"Basic {base64.b64encode(f'{USER}:{PASSWORD}'.encode()).decode()}"
    with answering(address=address) as logins:
        logins.body = json.dumps(
            {"token": jwt.encode(claims, jwt.Key.load(key, "ES256"), headers={"x5c": chain})}
        ).encode()
        logins.judge = lambda asked: None if asked.headers.get("Authorization") == basic else 401
        token = {"realm": f"{logins.url}/token", "service": "images", "issuer": "test"}
        yield logins, {"auth": {"token": {**token, "rootcertbundle": f"{folder}/cert.pem"}}}
