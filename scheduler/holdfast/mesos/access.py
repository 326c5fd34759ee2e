"""Credentials and TLS settings for requests to masters and agents."""

from dataclasses import dataclass, field
from urllib.parse import urlsplit

import requests
from requests.adapters import HTTPAdapter
from requests.auth import AuthBase, HTTPBasicAuth

from holdfast.http_session import Login, open_session
from holdfast.mesos.tls import MesosAdapter


def leader_at(master_url: str, location: str) -> str | None:
    """Return the URL of the leader that a master redirects to, which then gets the login.

    This is the only redirect that a credential follows: Mesos names its leader in no other way.
    Return None if the `location` has no host, or would give up TLS.
    """
    scheme, target = urlsplit(master_url).scheme, urlsplit(location)
    if not target.netloc or target.scheme not in ("", scheme, "https"):
        return None
    return f"{target.scheme or scheme}://{target.netloc}"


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

    def session(self, url: str | None, adapter: HTTPAdapter | None = None) -> requests.Session:
        """Return a session for the master or agent at `url`. No other origin gets the login."""
        adapter = adapter or MesosAdapter(pool_maxsize=8)
        session = open_session(self.verify, adapter=adapter, login=self.login(url))
        session.cert = self.certificate
        return session

    def login(self, url: str | None) -> Login | None:
        """Return the credentials for the master or agent at `url`, if there are any."""
        if url is None:
            return None
        if self.account is not None:
            return Login(url, self.account)
        if self.principal is None:
            return None
        return Login(url, HTTPBasicAuth(self.principal.encode(), (self.secret or "").encode()))
