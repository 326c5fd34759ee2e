"""Tells where a request comes from: its network, or a web page of another site."""

import socket
from collections.abc import Collection, Mapping
from functools import cache
from ipaddress import ip_address, ip_network
from urllib.parse import urlsplit


def is_for_other_page(headers: Mapping[bytes, str]) -> bool:
    """Return True if a browser sends the request for a page of another site.

    Browsers omit `Sec-Fetch-Site` over plain HTTP, and some send no `Origin`. Requests of browsers
    that name no page are refused, too. Programs such as curl do not count as browsers.
    """
    site = headers.get(b"sec-fetch-site")
    if site is not None:
        return site not in ("same-origin", "none")
    page = headers.get(b"origin") or headers.get(b"referer")
    if page is None:
        return headers.get(b"user-agent", "").startswith("Mozilla/")
    try:
        return urlsplit(page).netloc.lower() != headers.get(b"host", "").lower()
    except ValueError:
        return True


def is_known_host(host: str, names: Collection[str]) -> bool:
    """Return True if the `Host` header has an address or one of these names.

    Another site can let its own name resolve to this machine and read the API under that name (DNS
    rebinding). That does not work with an address.
    """
    try:
        name = (urlsplit(f"//{host}").hostname or "").rstrip(".")
    except ValueError:
        return False
    if name == "localhost" or name in names:
        return True
    try:
        ip_address(name)
    except ValueError:
        return False
    return True


def network_of(address: str) -> str:
    """Return the network of an address: the owner of an IPv6 address has its whole /64."""
    return (
        str(ip_network((address.partition("%")[0], 64), strict=False))
        if ":" in address
        else address
    )


@cache
def names_of_this_machine() -> frozenset[str]:
    """Return the names of this machine; the first call may wait for DNS."""
    return frozenset({socket.gethostname().lower(), socket.getfqdn().lower()})
