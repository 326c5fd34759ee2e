"""Lets this process trust the same certificate authorities as Mesos, curl and ZooKeeper do.

By default, Python also enforces the formal rules of RFC 5280. Many private authorities break one:
`openssl req -x509` writes no key usage, for example. The chain of signatures, the dates and the
host name are checked either way.
"""

import _ssl
import ssl

import urllib3.util.ssl_


def accept() -> None:
    """Leave the formal rules out of each default TLS context that is made from now on.

    This changes the defaults, because urllib3 and Apprise make their contexts themselves.
    """
    for module in (_ssl, urllib3.util.ssl_):
        vars(module)["VERIFY_X509_STRICT"] = ssl.VERIFY_DEFAULT
