"""Keys and tokens in the form of DC/OS' login server. Source: dcos/bouncer, app/crypt.py."""

import base64
import hashlib
import json
import time

from cryptography.hazmat.primitives import hashes
from cryptography.hazmat.primitives.asymmetric import padding, rsa


def _base64(data):
    return base64.urlsafe_b64encode(data).rstrip(b"=").decode()


class Accounts:
    """One key and one account. The JWKS has the id of the key, but the token does not."""

    def __init__(self):
        key = rsa.generate_private_key(65537, 2048)
        modulus = key.public_key().public_numbers().n.to_bytes(256)
        public = {"kty": "RSA", "alg": "RS256", "use": "sig", "n": _base64(modulus), "e": "AQAB"}
        self.jwks = {"keys": [public | {"kid": hashlib.sha256(modulus).hexdigest()}]}
        claims = {"uid": "ann@example.org", "exp": int(time.time()) + 5 * 86400}
        parts = ({"typ": "JWT", "alg": "RS256"}, claims)
        signed = ".".join(_base64(json.dumps(part).encode()) for part in parts)
        signature = key.sign(signed.encode(), padding.PKCS1v15(), hashes.SHA256())
        self.token = f"{signed}.{_base64(signature)}"
