"""Downloads a file with libcurl, as Mesos' own fetcher does. Standard library only.

Python's own client takes longer to import than that fetcher needs for all its work.
"""

import ctypes
import math
import os
from ctypes import byref, c_char_p, c_int64, c_long, c_void_p

# curl: include/curl/curl.h
_WRITEDATA, _URL, _ERRORBUFFER, _USERAGENT, _CAINFO = 10001, 10002, 10010, 10018, 10065
_LOW_SPEED_LIMIT, _LOW_SPEED_TIME, _FAILONERROR, _FOLLOWLOCATION = 19, 20, 45, 52
_MAXREDIRS, _CONNECTTIMEOUT, _NOSIGNAL = 68, 78, 99
_RESPONSE_CODE, _OS_ERRNO, _SIZE_DOWNLOAD, _CONTENT_LENGTH = 0x200002, 0x200019, 0x600008, 0x60000F
_COULDNT_CONNECT, _PARTIAL_FILE, _HTTP_ERROR, _WRITE_ERROR = 7, 18, 22, 23
_TIMED_OUT, _UNTRUSTED = 28, 60
_ERROR_BYTES = 256
_COMPLETE = (200, 226)  # of HTTP and FTP
MOST_REDIRECTS = 10


class DownloadError(Exception):
    """The text is the reason, without the address."""


def download(url: str, target: str, stall_seconds: float) -> None:
    """Write what the URL delivers to `target`. Raises DownloadError, OSError."""
    curl, libc = ctypes.CDLL("libcurl.so.4", use_errno=True), ctypes.CDLL(None, use_errno=True)
    curl.curl_easy_init.restype = libc.fopen.restype = c_void_p
    file = c_void_p(libc.fopen(os.fsencode(target), b"wb"))
    if not file:
        raise _os_error(target)
    handle, told = c_void_p(curl.curl_easy_init()), ctypes.create_string_buffer(_ERROR_BYTES)
    seconds = c_long(math.ceil(stall_seconds))
    options: dict[int, object] = {
        _URL: c_char_p(url.encode()),
        _WRITEDATA: file,
        _ERRORBUFFER: told,
        _USERAGENT: c_char_p(b"mesos-fetcher"),
        _CONNECTTIMEOUT: seconds,
        _LOW_SPEED_TIME: seconds,
        _MAXREDIRS: c_long(MOST_REDIRECTS),
        **dict.fromkeys((_LOW_SPEED_LIMIT, _FAILONERROR, _FOLLOWLOCATION, _NOSIGNAL), c_long(1)),
    }
    if authorities := os.environ.get("SSL_CERT_FILE"):
        options[_CAINFO] = c_char_p(os.fsencode(authorities))
    try:
        codes = (curl.curl_easy_setopt(handle, *option) for option in options.items())
        code = next(filter(None, codes), 0) or curl.curl_easy_perform(handle)
        if code == _WRITE_ERROR or (not code and libc.fflush(file)):
            raise _os_error(target)
        if not code and _fact(curl, handle, _RESPONSE_CODE) not in _COMPLETE:
            code = _HTTP_ERROR  # such as a redirect without a target
        if code:
            raise DownloadError(_reason(curl, handle, code, told.value.decode(errors="replace")))
    finally:
        curl.curl_easy_cleanup(handle)
        libc.fclose(file)


def _os_error(path: str) -> OSError:
    return OSError(ctypes.get_errno(), os.strerror(ctypes.get_errno()), path)


def _fact(curl: ctypes.CDLL, handle: c_void_p, which: int) -> int:
    value = c_int64()
    curl.curl_easy_getinfo(handle, which, byref(value))
    return value.value


def _reason(curl: ctypes.CDLL, handle: c_void_p, code: int, told: str) -> str:
    def fact(which: int) -> int:
        return _fact(curl, handle, which)

    if code == _HTTP_ERROR:
        return f"the server answered HTTP {fact(_RESPONSE_CODE)}"
    if code == _PARTIAL_FILE and fact(_CONTENT_LENGTH) > 0:
        return f"the connection ended at {fact(_SIZE_DOWNLOAD)} of {fact(_CONTENT_LENGTH)} bytes"
    if code == _COULDNT_CONNECT and fact(_OS_ERRNO):
        return os.strerror(fact(_OS_ERRNO))
    if code == _TIMED_OUT:
        return f"timed out: {told}"
    if code == _UNTRUSTED:
        return f"the certificate of the server is not trusted: {told}"
    return told or f"libcurl has failed with error {code}"
