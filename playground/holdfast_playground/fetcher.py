"""`mesos-fetcher`: downloads a task's files into its sandbox. Standard library only.

The agent runs it with a FetcherInfo as JSON in MESOS_FETCHER_INFO (mesos/fetcher/fetcher.proto,
1.11), and redirects stdout and stderr to the sandbox. The agent manages its cache; this program
only processes one item after the other.

Names, modes and lines on stderr follow src/launcher/fetcher.cpp, and so does what a failure leaves
behind. Unlike that program, this one writes nothing outside the sandbox and the cache, and never
finds a Hadoop client.

It runs at every launch, so slow modules are imported only when an item needs them. An agent looks
for its end ten times a second, so a few milliseconds can cost a hundred.
"""

from __future__ import annotations

import _json
import os
import pwd
import sys
import time

TYPE_CHECKING = False  # without the import of `typing`
if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence
    from typing import Any, Final

NET_PREFIXES: Final = ("http://", "https://", "ftp://", "ftps://")
ARCHIVES: Final = (".tar", ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz", ".zip")
EXECUTABLE: Final = 0o755
NANOSECONDS: Final = 1_000_000_000
HAS_OWN_ROOT: Final = "PLAYGROUND_AGENT_ROOT" in os.environ


class FetchError(Exception):
    """The file cannot be fetched, or must not be written to the given place."""


def log(severity: str, line: int, text: str) -> None:
    """Write a line as glog does. `line` is where fetcher.cpp writes that text."""
    seconds, microseconds = divmod(time.time_ns() // 1000, 1_000_000)
    when = f"{time.strftime('%m%d %H:%M:%S', time.localtime(seconds))}.{microseconds:06}"
    print(f"{severity}{when} {os.getpid():5} fetcher.cpp:{line}] {text}", file=sys.stderr)


def name_of(uri: str) -> str:
    """Return the text after the last slash, also with a query or fragment. Raises FetchError."""
    if any(character in uri for character in "\\'\0"):
        raise FetchError("Illegal characters in URI")
    scheme, separator, rest = uri.partition("://")
    if not separator or len(scheme) <= 1:
        return os.path.basename(uri.rstrip("/"))
    if not rest.partition("/")[2]:
        raise FetchError(f"Malformed URI (missing path): {uri}")
    return rest.rpartition("/")[2]


def local_path(uri: str, frameworks_home: str | None) -> str | None:
    """Return the path of a path or file:// URI; None for other schemes. Raises FetchError."""
    is_file_uri = uri.startswith("file://")
    if "://" in uri and not is_file_uri:
        return None
    path = uri.removeprefix("file://").removeprefix("localhost")
    if path.startswith("/"):
        return path
    if is_file_uri:
        raise FetchError("File URI only supports absolute paths")
    if not frameworks_home:
        raise FetchError(
            "A relative path was passed for the resource but the Mesos framework home was not"
            " specified. Please either provide this config option or avoid using a relative path"
        )
    return os.path.join(frameworks_home, path)


def target_in(sandbox: str, uri: Mapping[str, Any]) -> str:
    """Return the path in the sandbox for an item, and create its directories. Raises FetchError."""
    name = uri.get("output_file") or name_of(uri["value"])
    target = os.path.join(sandbox, name.lstrip("/"))
    if not f"{os.path.realpath(target)}/".startswith(f"{os.path.realpath(sandbox)}/"):
        raise FetchError(f"'{name}' leads out of the sandbox")
    try:
        os.makedirs(os.path.dirname(target.rstrip("/")), exist_ok=True)
    except OSError as error:
        raise FetchError(
            f"Unable to create subdirectory {os.path.dirname(name)} in sandbox: {error.strerror}"
        ) from error
    return target


def download(uri: str, target: str, info: Mapping[str, Any]) -> None:
    """Copy the file at the URI to `target`. Raises FetchError."""
    uri = uri.lstrip()
    name_of(uri)  # refuses a malformed URI also if the item has an `output_file`
    source = local_path(uri, info.get("frameworks_home"))
    if source is not None:
        if HAS_OWN_ROOT:
            from holdfast_playground.dcos.launch import outside

            source = outside(source)
        _copy(source, target)
    elif uri.startswith(NET_PREFIXES):
        stall = info.get("stall_timeout")
        _download(uri, target, int(stall["nanoseconds"]) // NANOSECONDS if stall else None)
    else:
        raise FetchError(
            "Failed to create HDFS client: Hadoop client is not available, exit status: 32512"
        )


def _download(uri: str, target: str, stall_seconds: int | None) -> None:
    from holdfast_playground import libcurl

    log("I", 175, f"Downloading resource from '{uri}' to '{target}'")
    try:
        code = libcurl.download(uri, target, stall_seconds)
    except libcurl.DownloadError as error:
        raise FetchError(f"Error downloading resource: {error}") from error
    protocol, complete = ("FTP", 226) if uri.startswith("ftp") else ("HTTP", 200)
    if code != complete:
        raise FetchError(f"Error downloading resource, received {protocol} return code {code}")


def _copy(source: str, target: str) -> None:
    """Copy with `cp`, which keeps the permissions, and writes its own line about a failure."""
    for role, path in (("source", source), ("destination", target)):
        if os.path.isdir(path) or path.endswith("/"):
            raise FetchError(f"`{role}` was a directory")
    if status := _wait_status(["cp", source, target]):
        raise FetchError(f"cp failed with status: {status}")


def _wait_status(command: list[str], *file_actions: tuple[Any, ...]) -> int:
    child = os.posix_spawnp(command[0], command, os.environ, file_actions=file_actions)
    return os.waitpid(child, 0)[1]


def extract(archive: str, sandbox: str) -> bool:
    """Unpack a file into the sandbox; return False if its name is not that of an archive.

    Raises FetchError.
    """
    if archive.endswith(ARCHIVES):
        from holdfast_playground import fetcher_archives

        try:
            fetcher_archives.extract(archive, sandbox)
        except fetcher_archives.ArchiveError as error:
            raise FetchError(
                f"Failed to extract archive '{archive}' to '{sandbox}': {error}"
            ) from error
    elif archive.endswith(".gz"):
        _gunzip(archive, sandbox)
    else:
        return False
    return True


def _gunzip(archive: str, sandbox: str) -> None:
    target = target_in(sandbox, {"output_file": os.path.basename(archive.removesuffix(".gz"))})
    status = _wait_status(
        ["gunzip", "-d", "-c"],
        (os.POSIX_SPAWN_OPEN, 0, archive, os.O_RDONLY, 0),
        (os.POSIX_SPAWN_OPEN, 1, target, os.O_WRONLY | os.O_CREAT | os.O_APPEND, 0o644),
    )
    if status:
        raise FetchError(
            f"Failed to extract '{archive}': 'gunzip -d -c' failed:"
            f" exited with status {os.waitstatus_to_exitcode(status)}"
        )
    log("I", 132, f"Extracted '{archive}' into '{sandbox}'")


def fetch(item: Mapping[str, Any], info: Mapping[str, Any]) -> str:
    """Fetch one item; return its path. Raises FetchError, OSError."""
    uri = item["uri"]
    value = uri["value"]
    sandbox: str = info["sandbox_directory"]
    unpacks = uri.get("extract", True) and not uri.get("executable")
    log("I", 459, f"Fetching URI '{value}'")

    if item["action"] == "BYPASS_CACHE":
        log("I", 290, f"Fetching '{value}' directly into the sandbox directory")
        target = target_in(sandbox, uri)
        download(value, target, info)
        if unpacks and not extract(target, sandbox):
            _warn_not_an_archive(332, value)
    else:
        cached = _cached_file(item, info)
        if item["action"] == "DOWNLOAD_AND_CACHE" and not os.path.lexists(cached):
            download(value, cached, info)
        log("I", 349, f"Fetching URI '{value}' from cache")
        target = target_in(sandbox, uri)
        if unpacks:
            if extract(cached, sandbox):
                return sandbox
            _warn_not_an_archive(394, value)
        _copy(cached, target)
    if uri.get("executable"):
        os.chmod(target, EXECUTABLE)
    return target


def _cached_file(item: Mapping[str, Any], info: Mapping[str, Any]) -> str:
    if not info.get("cache_directory"):
        raise FetchError("Cache directory not specified")
    if not item.get("cache_filename"):
        raise FetchError(f"No cache file name for: {item['uri']['value']}")
    return f"{info['cache_directory']}/{item['cache_filename']}"


def _warn_not_an_archive(line: int, uri: str) -> None:
    text = "Copying instead of extracting resource from URI with 'extract' flag"
    log("W", line, f"{text}, because it does not seem to be an archive: {uri}")


def make_cache_directory(info: Mapping[str, Any]) -> None:
    """Create the user's cache directory if an item uses it, owned by that user."""
    directory = info.get("cache_directory")
    if not directory or all(item["action"] == "BYPASS_CACHE" for item in info.get("items", ())):
        return
    os.makedirs(directory, exist_ok=True)
    if info.get("user") and os.geteuid() == 0:
        entry = _account(info["user"])
        os.chown(directory, entry.pw_uid, entry.pw_gid)


def prepare_imports(items: Sequence[Mapping[str, Any]]) -> None:
    """Import what the items will need while this Python's own files can still be read."""
    uris = [item["uri"] for item in items]
    if any(item["action"] != "RETRIEVE_FROM_CACHE" for item in items):
        from holdfast_playground import libcurl  # noqa: F401
    unpacked = (uri for uri in uris if uri.get("extract", True))
    names = (uri.get(key, "") for uri in unpacked for key in ("value", "output_file"))
    if any(name.endswith(ARCHIVES) for name in names):
        from holdfast_playground import fetcher_archives  # noqa: F401


def _account(user: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(user)
    except KeyError as error:
        raise FetchError(f"Fetcher could not execute `os::su()` for user '{user}'") from error


def become(user: str) -> None:
    """Switch to that user, so that only files it may read are read. Raises FetchError."""
    entry = _account(user)
    if os.geteuid() == entry.pw_uid:
        return
    os.initgroups(user, entry.pw_gid)
    os.setgid(entry.pw_gid)
    os.setuid(entry.pw_uid)


def run(info: Mapping[str, Any]) -> None:
    """Fetch every item of a FetcherInfo, in order. Raises FetchError, OSError."""
    items = info.get("items", ())
    make_cache_directory(info)
    if HAS_OWN_ROOT:
        from holdfast_playground.dcos.launch import use_hosts_file

        use_hosts_file()
    if info.get("user"):
        prepare_imports(items)
        become(info["user"])
    for item in items:
        value = item["uri"]["value"]
        try:
            result = fetch(item, info)
        except (FetchError, OSError) as error:
            raise FetchError(f"Failed to fetch '{value}': {error}") from error
        log("I", 618, f"Fetched '{value}' to '{result}'")
    log("I", 623, f"Successfully fetched all URIs into '{info['sandbox_directory']}'")


def parsed(text: str) -> Any:
    """Do what `json.loads` does with the agent's JSON. Importing that module is slow."""

    class Rules:
        strict, object_hook, object_pairs_hook = True, None, None
        parse_float, parse_int, parse_constant = float, int, float

    rules: Any = Rules
    return _json.make_scanner(rules)(text.lstrip(), 0)[0]


def main() -> int:
    """Return 0 if everything was fetched; else 1, with the reason on stderr."""
    text = os.environ.get("MESOS_FETCHER_INFO")
    if text is None:
        print(
            "only a Mesos agent can start mesos-fetcher: MESOS_FETCHER_INFO is not set",
            file=sys.stderr,
        )
        return 1
    log("I", 562, f"Fetcher Info: {text}")
    try:
        run(parsed(text))
    except (FetchError, OSError) as error:
        log("E", 615, f"EXIT with status 1: {error}")
        return 1
    return 0


def main_and_exit() -> None:
    """Exit without Python's slow cleanup."""
    code = main()
    sys.stderr.flush()
    os._exit(code)
