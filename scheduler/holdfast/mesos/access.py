"""Credentials and TLS settings for requests to masters and agents."""

from dataclasses import dataclass, field

import requests
from requests.adapters import HTTPAdapter
from requests.auth import AuthBase, HTTPBasicAuth

from holdfast.http_session import open_session


@dataclass(frozen=True, slots=True)
class Access:
    """HTTP Basic credentials or a service `account`, if any.

    `verify` as in requests: True, False or a CA file. `certificate`: the files of our certificate
    and its key. `tls`: use https for masters found in ZooKeeper; other addresses include their
    scheme.
    """

    principal: str | None = None
    secret: str | None = field(default=None, repr=False)
    verify: bool | str = True
    account: AuthBase | None = None
    tls: bool = False
    certificate: tuple[str, str] | None = None

    def session(self, adapter: HTTPAdapter | None = None) -> requests.Session:
        """Return a session for requests to masters or agents."""
        session = open_session(self.verify, adapter=adapter)
        session.cert = self.certificate
        if self.account is not None:
            session.auth = self.account
        elif self.principal is not None:
            session.auth = HTTPBasicAuth(self.principal.encode(), (self.secret or "").encode())
        return session
