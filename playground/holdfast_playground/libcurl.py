"""Downloads a file with libcurl, as Mesos' own fetcher does. Standard library only.

It sets the options of `net::download` in stout/net.hpp. Python's own client takes longer to import
than that fetcher needs for all its work.
"""

import ctypes
import os
from ctypes import byref, c_char_p, c_long, c_void_p

AUTHORITIES = "PLAYGROUND_FETCHER_AUTHORITIES"
"""The variable with a PEM file that replaces the certificate authorities of the agent's machine.

Mesos' fetcher has no such setting, and ignores SSL_CERT_FILE.
"""

# curl: include/curl/curl.h
_WRITEDATA, _URL, _CAINFO = 10001, 10002, 10065
_LOW_SPEED_LIMIT, _LOW_SPEED_TIME, _FOLLOWLOCATION = 19, 20, 52
_RESPONSE_CODE = 0x200002


class DownloadError(Exception):
    """The text is the reason, without the address."""


def download(url: str, target: str, stall_seconds: int | None) -> int:
    """Write the body of any response to `target`, and return its code. Raises DownloadError."""
    curl, libc = ctypes.CDLL("libcurl.so.4"), ctypes.CDLL(None, use_errno=True)
    curl.curl_easy_init.restype = libc.fdopen.restype = c_void_p
    curl.curl_easy_strerror.restype = c_char_p
    try:
        file = c_void_p(libc.fdopen(os.open(target, os.O_CREAT | os.O_WRONLY, 0o644), b"w"))
    except OSError as error:
        raise DownloadError(error.strerror) from error
    options = {_URL: c_char_p(url.encode()), _WRITEDATA: file, _FOLLOWLOCATION: c_long(1)}
    if stall_seconds is not None:
        options |= {_LOW_SPEED_LIMIT: c_long(1), _LOW_SPEED_TIME: c_long(stall_seconds)}
    if authorities := os.environ.get(AUTHORITIES):
        options[_CAINFO] = c_char_p(os.fsencode(authorities))
    handle, response = c_void_p(curl.curl_easy_init()), c_long()
    for option, value in options.items():
        curl.curl_easy_setopt(handle, option, value)
    failure = curl.curl_easy_perform(handle)
    curl.curl_easy_getinfo(handle, _RESPONSE_CODE, byref(response))
    curl.curl_easy_cleanup(handle)
    is_closed = libc.fclose(file) == 0
    if failure:
        raise DownloadError(curl.curl_easy_strerror(failure).decode())
    if not is_closed:
        reason = os.strerror(ctypes.get_errno())
        raise DownloadError(f"Failed to close file handle of '{target}': {reason}")
    return response.value
