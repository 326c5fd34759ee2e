"""Reads manifests and small blobs of one repository, by the OCI distribution API.

Whatever is asked for by a digest is proven to have it.
"""

import hashlib
import json
import re
import time
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from functools import partial
from typing import Any
from urllib.parse import urljoin, urlsplit

import requests
from requests.utils import parse_header_links

from holdfast.http_session import Answer, ask, open_session, proxies_for, within
from holdfast.images.errors import Denied, ImageRefused, Unreachable
from holdfast.images.logins import login_for
from holdfast.images.names import DIGEST, ImageName
from holdfast.printable import printable
from holdfast.service.policy.images import ImageRules
from holdfast_executor.contract.pull import token_url

DOCKER_MANIFEST = "application/vnd.docker.distribution.manifest.v2+json"
DOCKER_LIST = "application/vnd.docker.distribution.manifest.list.v2+json"
OCI_MANIFEST = "application/vnd.oci.image.manifest.v1+json"
OCI_INDEX = "application/vnd.oci.image.index.v1+json"
_ACCEPT = ", ".join((DOCKER_MANIFEST, DOCKER_LIST, OCI_MANIFEST, OCI_INDEX))

REQUEST_SECONDS = 10.0
MAX_BYTES = 4 << 20
"""What the specification asks clients to read of a manifest, or a page of referrers."""
MAX_PAGES = 100
MAX_REDIRECTS = 3
_REDIRECTS = (301, 302, 303, 307, 308)
_TOKEN = re.compile(r"[!-~]+")


@dataclass(frozen=True, slots=True)
class Manifest:
    """A manifest or a list of them. `digest` is computed from the bytes that the registry sent."""

    digest: str
    media_type: str
    content: Mapping[str, Any]

    def descriptors(self, key: str) -> list[Mapping[str, Any]]:
        """Return the entries of `manifests` or `layers` that have a digest."""
        listed = self.content.get(key)
        return [
            each
            for each in (listed if isinstance(listed, list) else ())
            if isinstance(each, dict) and DIGEST.fullmatch(str(each.get("digest")))
        ]


def json_object(content: bytes) -> dict[str, Any]:
    """Return the JSON object in `content`; an empty one if it is anything else."""
    try:
        value = json.loads(content)
    except ValueError, RecursionError:
        return {}
    return value if isinstance(value, dict) else {}


def _has_code_denied(answer: Answer) -> bool:
    """Return whether the body has the error code with which a registry denies access."""
    errors = json_object(answer.body).get("errors")
    listed = errors if isinstance(errors, list) else ()
    return any(isinstance(each, dict) and each.get("code") == "DENIED" for each in listed)


def _origin(url: str) -> tuple[str, str | None, int]:
    """Raises ValueError, also for an address in which two programs might see different hosts."""
    parts = urlsplit(url)
    if "@" in parts.netloc or "\\" in parts.netloc:
        raise ValueError("it refers to an address with an unclear host")
    return parts.scheme, parts.hostname, parts.port or (443 if parts.scheme == "https" else 80)


class Repository:
    """All methods raise ImageRefused. None goes on after `deadline`, by the monotonic clock."""

    def __init__(
        self,
        name: ImageName,
        rules: ImageRules,
        deadline: float,
        secret: str = "",
        accept: str = _ACCEPT,
    ) -> None:
        self.name, self._rules, self._deadline = name, rules, deadline
        self.url = f"{name.registry}/v2/{name.repository}"
        self._secret, self._authorization, self._accept = secret, "", accept

    def manifest(self, version: str) -> Manifest | None:
        """Return the manifest with that tag or digest; None if the repository has none."""
        answer = self._get(self._url(f"manifests/{version}"))
        if answer is None:
            return None
        content = json_object(answer.body)
        told = answer.headers.get("Content-Type", "").partition(";")[0].strip()
        return Manifest(self._proven(answer, version), told, content)

    def blob(self, digest: str) -> bytes | None:
        """Return the blob; None if the repository has none."""
        answer = self._get(self._url(f"blobs/{digest}"))
        if answer is None:
            return None
        self._proven(answer, digest)
        return answer.body

    def lacks(self, digest: str) -> bool:
        """Return whether the registry says that it has no such blob. Call `manifest` first."""
        url = self._url(f"blobs/{digest}")
        try:
            # A cache may look at its upstream only for a GET.
            methods = ("HEAD", "GET")
            return all(self._follow(url, self._authorization, m).status == 404 for m in methods)
        except Unreachable:  # also if the blob is there, but too long to read
            return False

    def referrers(self, digest: str) -> Iterator[Mapping[str, Any]]:
        """Yield the descriptors of what is attached to a manifest, such as signatures.

        Each page is read from its end, where registries that keep an order have the newest.
        """
        url = self._url(f"referrers/{digest}")
        answer = self._get(url, absent=(400, 404, 405, 406))
        if answer is None or "manifests" not in json_object(answer.body):
            # Where clients keep them without that API.
            index = self.manifest(digest.replace(":", "-"))
            yield from reversed(index.descriptors("manifests") if index else [])
            return
        for _ in range(MAX_PAGES):
            page = Manifest("", OCI_INDEX, json_object(answer.body))
            yield from reversed(page.descriptors("manifests"))
            if not (url := self._next_page(url, answer)):
                return
            if (answer := self._get(url)) is None:
                raise self._unreachable("a page of its referrers is missing")
        raise self._unreachable(f"it lists more than {MAX_PAGES} pages of referrers")

    def _next_page(self, url: str, answer: Answer) -> str:
        """Return "" after the last. The request has the login, so it goes to no other host."""
        for link in parse_header_links(answer.headers.get("Link", "")):
            if "next" in link.get("rel", "").lower().split():
                try:
                    following = urljoin(url, link["url"])
                    if _origin(following) == _origin(url):
                        return following
                except ValueError:
                    raise self._unreachable("its next page of referrers has no address") from None
                raise self._unreachable("its next page of referrers is on another host")
        return ""

    def _url(self, path: str) -> str:
        return f"{self.url}/{path}"

    def _proven(self, answer: Answer, version: str) -> str:
        digest = f"sha256:{hashlib.sha256(answer.body).hexdigest()}"
        if DIGEST.fullmatch(version) and digest != version:
            raise ImageRefused(
                f"{self.name.host} sent other content than {version}. Check the registry and the"
                " proxies before it"
            )
        return digest

    def _get(self, url: str, absent: tuple[int, ...] = (404,)) -> Answer | None:
        answer = self._follow(url, self._authorization)
        if answer.status == 401:  # the registry's own
            self._authorization = self._log_in(answer.headers.get("WWW-Authenticate", ""))
            answer = self._follow(url, self._authorization)
        if answer.status in absent:
            return None
        return self._successful(answer)

    def _successful(self, answer: Answer, is_login: bool = False) -> Answer:
        if answer.status in (401, 403):
            # Any other 403 may come from a proxy or a firewall that lets the agents pass.
            is_denial = answer.status == 401 or is_login or _has_code_denied(answer)
            raise (Denied if is_denial else Unreachable)(
                f"{self.name.host} denies access to {self.name.repository} (HTTP {answer.status})."
                " Check the name, and the login for that host in the file of `images.docker-config`"
                " in the policy, or in the pod's `image-pull-secret`"
            )
        if answer.status != 200:
            raise self._unreachable(f"HTTP {answer.status}")
        return answer

    def _log_in(self, challenge: str) -> str:
        """Return the header that answers the challenge: the login itself, or a token for it."""
        login = login_for(self.name.host, self._rules.docker_config, self._secret)
        if not (url := token_url(challenge, self.name.repository)):
            return login
        body = json_object(self._successful(self._follow(url, login), is_login=True).body)
        token = body.get("token") or body.get("access_token")
        if not isinstance(token, str) or not _TOKEN.fullmatch(token):
            raise self._unreachable("its login server sent no token")
        return f"Bearer {token}"

    def _follow(self, url: str, authorization: str, method: str = "GET") -> Answer:
        """Blobs are often on another host, which must neither get the login nor ask for it."""
        try:
            first = _origin(url)
            for _ in range(MAX_REDIRECTS + 1):
                answer = self._ask(method, url, authorization)
                if answer.status == 401 and _origin(url) != first:
                    raise Unreachable(
                        f"{self.name.host} redirects to {printable(_origin(url)[1] or '', 200)},"
                        " which asks for a login and gets none. Check the registry's storage, or"
                        " name the image by the host that has it"
                    )
                is_redirect = answer.status in _REDIRECTS and "Location" in answer.headers
                if method == "HEAD" or not is_redirect:
                    return answer
                url = urljoin(url, answer.headers["Location"])
                if _origin(url) != first:
                    authorization = ""
        except requests.exceptions.SSLError:
            raise Unreachable(
                f"no TLS connection to {self.name.host} could be verified. If it has a private"
                " certificate authority, name that in `images.ca-file` of the policy"
            ) from None
        except requests.Timeout:
            raise self._unreachable("no answer in time") from None
        except requests.ConnectionError:  # its text has the URL, which may have a token
            raise self._unreachable("no connection") from None
        except (OSError, ValueError) as error:
            raise self._unreachable(str(error)) from None
        raise self._unreachable("too many redirections")

    def _ask(self, method: str, url: str, authorization: str) -> Answer:
        if self.name.registry.startswith("https:") and not url.startswith("https:"):
            raise self._unreachable("it refers to an address without TLS")
        seconds = min(REQUEST_SECONDS, self._deadline - time.monotonic())
        if seconds <= 0:
            raise requests.Timeout
        headers = {
            "Accept": self._accept,
            **({"Authorization": authorization} if authorization else {}),
        }
        with open_session(self._rules.ca_file or True, proxies_for(url)) as session:
            get = partial(ask, session, method, url, seconds, MAX_BYTES, headers=headers)
            return within(seconds, get)

    def _unreachable(self, cause: str) -> Unreachable:
        return Unreachable(
            f"the scheduler cannot read from {self.name.registry} ({cause}). Try again when it"
            " answers. If the agents have the image already, or only they reach the registry, list"
            " the image under `images.exempt` in the policy"
        )
