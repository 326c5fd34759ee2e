"""Opens blobs in a registry, by the OCI distribution API.

Errors name hosts alone: the address of a redirect can be a credential.
"""

from __future__ import annotations

import json
import re
import ssl
import urllib.request
from http.client import HTTPException, HTTPResponse
from urllib.parse import urljoin, urlsplit

from holdfast_executor.contract.pull import token_url
from holdfast_executor.downloads.proof import MB, Unusable
from holdfast_executor.downloads.source import MOST_REDIRECTS, SILENT_SECONDS, host_of, in_words


class Source:
    """The repository at `url`. Several threads may use it."""

    def __init__(self, url: str) -> None:
        self._url = url
        context = ssl.create_default_context()
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT  # accept what the agent's curl accepts
        self._opener = urllib.request.OpenerDirector()
        self._opener.addheaders = [("User-Agent", "holdfast")]  # Cloudflare blocks that of urllib
        self._opener.add_handler(urllib.request.ProxyHandler())
        self._opener.add_handler(urllib.request.HTTPHandler())
        self._opener.add_handler(urllib.request.HTTPSHandler(context=context))
        self._opener.add_handler(urllib.request.UnknownHandler())

    def open(self, digest: str, login: str) -> HTTPResponse:
        """Return the answer with the blob. `login` is a header, or "". Raises Unusable."""
        url = f"{self._url}/blobs/{digest}"
        answer = self._follow(url, "")
        if answer.status == 401 and _is_same_origin(answer.url, url):
            answer.close()
            challenge = answer.headers.get("WWW-Authenticate", "")
            tokens = token_url(challenge, self._url.partition("/v2/")[2])
            answer = self._follow(url, self._token(tokens, login) if tokens else login)
        return _successful(answer)

    def _token(self, url: str, login: str) -> str:
        if self._url.startswith("https:") and not url.startswith("https:"):
            raise Unusable("the registry's login server has no TLS")
        try:
            with _successful(self._follow(url, login)) as answer:
                told = json.loads(answer.read(MB))
            token = told.get("token") or told.get("access_token")
        except (AttributeError, RecursionError, ValueError):
            token = None
        if not isinstance(token, str) or not re.fullmatch("[!-~]+", token):
            raise Unusable(f"the login server {host_of(url)} sent no token")
        return f"Bearer {token}"

    def _follow(self, url: str, authorization: str) -> HTTPResponse:
        """Follow redirects. Blobs are often on another host, which must not get the login."""
        headers = {"Authorization": authorization} if authorization else {}
        for _ in range(MOST_REDIRECTS + 1):
            if not re.fullmatch("https?://[!-~]+", url):
                raise Unusable("the registry refers to an address that is neither http nor https")
            try:
                request = urllib.request.Request(url, headers=headers)
                answer: HTTPResponse = self._opener.open(request, timeout=SILENT_SECONDS)
            except (OSError, HTTPException) as error:
                raise Unusable(
                    f"the pod cannot reach {host_of(url)}: {in_words(error)}. Check its network,"
                    " and the executor's https_proxy and SSL_CERT_FILE"
                ) from None
            if not (300 <= answer.status < 400 and "Location" in answer.headers):
                return answer
            answer.close()
            url = urljoin(url, answer.headers["Location"])
            if not _is_same_origin(url, answer.url):
                headers = {}
        raise Unusable(f"more than {MOST_REDIRECTS} redirects")


def _is_same_origin(one: str, other: str) -> bool:
    return urlsplit(one)[:2] == urlsplit(other)[:2]


def _successful(answer: HTTPResponse) -> HTTPResponse:
    if answer.status == 200:
        return answer
    answer.close()
    remedy = ". Check the pod's `image-pull-secret`" if answer.status in (401, 403) else ""
    raise Unusable(f"{host_of(answer.url)} answers HTTP {answer.status}{remedy}")
