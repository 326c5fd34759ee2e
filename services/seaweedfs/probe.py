"""The probe of failure drills: it puts an object for each number, as a client of S3.

It needs Python 3.8 or later and nothing else.
"""

import hashlib
import hmac
import os
import ssl
import time
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPSConnection
from typing import Dict, Iterable, Iterator, List, Sequence
from urllib.parse import quote, urlencode
from xml.etree import ElementTree

import probing
from weed_cluster import FILES

BUCKET, FOLDER = "holdfast-probe", "numbers"
PREFIX = f"{FOLDER}/{probing.ID}/"
ANSWER_SECONDS = 20.0
READERS = 4


class Missing(OSError):
    """There is no such bucket or object."""


def signed(method: str, server: str, path: str, query: str, body: bytes) -> Dict[str, str]:
    """Return the headers of a request, with a signature of version 4."""
    now, digest = time.strftime("%Y%m%dT%H%M%SZ", time.gmtime()), hashlib.sha256(body).hexdigest()
    headers = {"host": server, "x-amz-content-sha256": digest, "x-amz-date": now}
    names, scope = ";".join(headers), f"{now[:8]}/us-east-1/s3/aws4_request"
    lines = (f"{name}:{value}" for name, value in headers.items())
    request = "\n".join((method, path, query, *lines, "", names, digest))
    text = f"AWS4-HMAC-SHA256\n{now}\n{scope}\n{hashlib.sha256(request.encode()).hexdigest()}"
    key = os.fsencode(f"AWS4{os.environ['AWS_SECRET_ACCESS_KEY']}")
    for part in (*scope.split("/"), text):
        key = hmac.digest(key, part.encode(), "sha256")
    who = f"Credential={os.environ['AWS_ACCESS_KEY_ID']}/{scope}"
    proof = f"AWS4-HMAC-SHA256 {who}, SignedHeaders={names}, Signature={key.hex()}"
    return {**headers, "Authorization": proof}


def answer_of(connection: HTTPSConnection) -> bytes:
    answer = connection.getresponse()
    content = answer.read()
    if answer.status >= 300:
        kind = Missing if answer.status == 404 else OSError
        raise kind(f"{answer.status} {content.rpartition(b'?>')[2].decode(errors='replace'):.200}")
    return content


class Gateway(probing.Client):
    def __init__(self, address: str) -> None:
        self._address = address
        self._trust = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        self._trust.load_verify_locations(FILES[0])
        self._server = f"{address}:{os.environ['S3_PORT']}"
        self._s3 = HTTPSConnection(self._server, timeout=ANSWER_SECONDS, context=self._trust)
        self._has_bucket = False

    def _ask(self, method: str, key: str = "", body: bytes = b"", query: str = "") -> bytes:
        path = f"/{BUCKET}/{key}".rstrip("/")
        headers = signed(method, self._server, path, query, body)
        self._s3.request(method, f"{path}?{query}".rstrip("?"), body, headers)
        return answer_of(self._s3)

    def write(self, number: int) -> None:
        if not self._has_bucket:
            try:
                self._ask("HEAD")
            except Missing:
                self._ask("PUT")
            self._has_bucket = True
        self._ask("PUT", f"{PREFIX}{number}", b"%d" % number)

    def _keys(self) -> Iterator[str]:
        asked = {"list-type": "2", "prefix": PREFIX}
        while True:
            query = urlencode(sorted(asked.items()), quote_via=quote)
            page = ElementTree.fromstring(self._ask("GET", query=query))
            yield from (each.text or "" for each in page.iterfind("{*}Contents/{*}Key"))
            if page.findtext("{*}IsTruncated") != "true":
                return
            asked["continuation-token"] = page.findtext("{*}NextContinuationToken", "")

    def _contents(self, keys: Sequence[str]) -> List[int]:
        found = []
        with closing(Gateway(self._address)) as own:
            for key in keys:
                with suppress(Missing):  # then the drill names it as lost
                    found.append(int(own._ask("GET", key)))
        return found

    def read(self) -> Iterable[int]:
        """Names and contents are on different servers, so each object is read."""
        try:
            keys = list(self._keys())
        except Missing:
            return []
        parts = (keys[first : first + 200] for first in range(0, len(keys), 200))
        with ThreadPoolExecutor(READERS) as pool:
            return [number for part in pool.map(self._contents, parts) for number in part]

    def clean(self) -> None:
        """The filer deletes a whole folder at once. A backup would fail without the bucket."""
        self._trust.load_cert_chain(*FILES[1])
        port = int(os.environ["FILER_PORT"])
        with closing(HTTPSConnection(self._address, port, context=self._trust)) as filer:
            filer.request("DELETE", f"/buckets/{BUCKET}/{FOLDER}?recursive=true")
            answer_of(filer)

    def close(self) -> None:
        self._s3.close()


if __name__ == "__main__":
    probing.main(Gateway, seconds=8, every=0.3, read_seconds=100)
