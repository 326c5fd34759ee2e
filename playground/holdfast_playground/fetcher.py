"""`mesos-fetcher`: downloads a task's files into its sandbox. Standard library only.

The agent runs it with a FetcherInfo as JSON in MESOS_FETCHER_INFO (mesos/fetcher/fetcher.proto,
1.11), and redirects stdout and stderr to the sandbox. The agent manages its cache; this program
only processes one item after the other.

It runs at every launch, so slow modules are imported only when an item needs them. An agent looks
for its end ten times a second, so a few milliseconds can cost a hundred.
"""

from __future__ import annotations

import _json
import os
import pwd
import sys

TYPE_CHECKING = False  # without the import of `typing`
if TYPE_CHECKING:
    from collections.abc import Iterator, Mapping, Sequence
    from io import BufferedIOBase
    from typing import Any, Final

NET_SCHEMES: Final = ("http", "https", "ftp")
TAR_ENDINGS: Final = (".tar", ".tgz", ".tar.gz", ".tbz2", ".tar.bz2", ".txz", ".tar.xz")
EXECUTABLE: Final = 0o755
DEFAULT_STALL_SECONDS: Final = 60.0
NANOSECONDS: Final = 1_000_000_000
CHUNK: Final = 1 << 20
HAS_OWN_ROOT: Final = "PLAYGROUND_AGENT_ROOT" in os.environ


class FetchError(Exception):
    """The file cannot be fetched, or must not be written to the given place."""


def scheme_of(uri: str) -> str | None:
    """Return the scheme in lower case; None for a path."""
    scheme, separator, _ = uri.partition("://")
    return scheme.lower() if separator else None


def local_path(uri: str, frameworks_home: str | None) -> str | None:
    """Return the path of a path or file:// URI; None for other schemes. Raises FetchError."""
    scheme = scheme_of(uri)
    if scheme not in (None, "file"):
        return None
    path = uri
    if scheme == "file":
        path = uri[len("file://") :].removeprefix("localhost")
        if not path.startswith("/"):
            raise FetchError(f"file URIs must name an absolute path: {uri}")
    if path.startswith("/"):
        return path
    if not frameworks_home:
        raise FetchError(f"{uri} is relative, and the agent has no --frameworks_home")
    return os.path.join(frameworks_home, path)


def name_of(uri: str) -> str:
    """Return the file name at the end of a URI, without its query. Raises FetchError if there is
    none.
    """
    path = uri
    if scheme_of(uri) in NET_SCHEMES:
        path = uri.partition("://")[2].partition("#")[0].partition("?")[0]
        if "/" not in path:
            raise FetchError(f"{uri} names a host but no file")
    name = path.rpartition("/")[2]
    if name in ("", ".", ".."):
        raise FetchError(f"{uri} does not end in a file name")
    return name


def target_in(sandbox: str, uri: Mapping[str, Any]) -> str:
    """Return the path in the sandbox for an item, and create its directories. Raises FetchError."""
    name = uri.get("output_file") or name_of(uri["value"])
    target = os.path.normpath(os.path.join(sandbox, name))
    if os.path.isabs(name) or not target.startswith(os.path.join(sandbox, "")):
        raise FetchError(f"output_file {name!r} leads out of the sandbox")
    os.makedirs(os.path.dirname(target), exist_ok=True)
    return target


def download(uri: str, target: str, frameworks_home: str | None, stall_seconds: float) -> None:
    """Copy the file at the URI to `target`, completely or not at all."""
    partial = f"{target}.partial"
    try:
        source = local_path(uri, frameworks_home)
        if source is not None:
            if HAS_OWN_ROOT:
                from holdfast_playground.dcos.launch import outside

                source = outside(source)
            _copy(source, partial)
        elif scheme_of(uri) in NET_SCHEMES:
            _download(uri, partial, stall_seconds)
        else:
            raise FetchError(
                f"{uri}: unsupported scheme {scheme_of(uri)}; this fetcher supports paths, "
                "file, http, https and ftp"
            )
        os.replace(partial, target)
    finally:
        if os.path.lexists(partial):
            os.unlink(partial)


def _download(uri: str, target: str, stall_seconds: float) -> None:
    from holdfast_playground import libcurl

    try:
        libcurl.download(uri, target, stall_seconds)
    except libcurl.DownloadError as error:
        raise FetchError(str(error)) from error


def _copy(source: str, target: str) -> None:
    with open(source, "rb") as stream:
        _write(stream, target)


def _write(stream: BufferedIOBase, target: str) -> None:
    with open(target, "wb") as file:
        while chunk := stream.read(CHUNK):
            file.write(chunk)


def extract(archive: str, sandbox: str) -> bool:
    """Unpack an archive into the sandbox; return False if its name is not that of an archive.

    Raises FetchError for members that lead out of the sandbox, devices and the like.
    """
    if archive.endswith(TAR_ENDINGS):
        unpack = _extract_tar
    elif archive.endswith(".zip"):
        unpack = _extract_zip
    elif archive.endswith(".gz"):
        unpack = _extract_gz
    else:
        return False

    import lzma
    import zlib

    try:
        unpack(archive, sandbox)
    except (EOFError, zlib.error, lzma.LZMAError, OSError) as error:
        raise FetchError(f"cannot extract {archive}: {words(error)}") from error
    return True


def _extract_gz(archive: str, sandbox: str) -> None:
    import gzip

    target = os.path.join(sandbox, os.path.basename(archive)[: -len(".gz")])
    with gzip.open(archive) as packed:
        _write(packed, target)


def _extract_tar(archive: str, sandbox: str) -> None:
    import tarfile

    inside = os.path.join(os.path.realpath(sandbox), "")

    def checked(tar: tarfile.TarFile) -> Iterator[tarfile.TarInfo]:
        """Do the same as tarfile's filter "tar", which Debian 12's Python lacks.

        Links may lead anywhere, such as a JRE's to /etc, but nothing is written through them: each
        member is checked after those before it exist.
        """
        for member in tar:
            member.name = member.name.lstrip("/")
            names = [member.name, member.linkname] if member.islnk() else [member.name]
            for name in names:
                target = os.path.realpath(os.path.join(sandbox, name))
                if not f"{target}/".startswith(inside):
                    raise tarfile.ExtractError(f"{name!r} leads out of the sandbox")
            if member.isdev():
                raise tarfile.ExtractError(f"{member.name!r} is a device or a pipe")
            member.mode &= 0o755
            yield member

    try:
        with tarfile.open(archive) as tar:
            tar.extraction_filter = lambda member, _path: member  # `checked` is the filter
            tar.extractall(sandbox, members=checked(tar))
    except tarfile.TarError as error:
        raise FetchError(f"cannot extract {archive}: {error}") from error


def _extract_zip(archive: str, sandbox: str) -> None:
    import stat
    import zipfile

    inside = os.path.join(os.path.realpath(sandbox), "")
    try:
        with zipfile.ZipFile(archive) as packed:
            for member in packed.infolist():
                target = os.path.realpath(os.path.join(sandbox, member.filename))
                if not f"{target}/".startswith(inside):
                    raise FetchError(f"{archive}: {member.filename!r} leads out of the sandbox")
                mode = member.external_attr >> 16
                if stat.S_ISLNK(mode):
                    raise FetchError(f"{archive}: {member.filename!r} is a symbolic link")
                packed.extract(member, sandbox)
                if mode & 0o777 and not member.is_dir():
                    # zipfile does not restore permissions, but programs must stay executable.
                    os.chmod(target, mode & 0o777)
    except (zipfile.BadZipFile, zipfile.LargeZipFile) as error:
        raise FetchError(f"cannot extract {archive}: {error}") from error


def fetch(item: Mapping[str, Any], info: Mapping[str, Any]) -> str:
    """Fetch one item; return its path. Raises FetchError, OSError."""
    uri = item["uri"]
    sandbox: str = info["sandbox_directory"]
    home = info.get("frameworks_home")
    stall = info.get("stall_timeout", {}).get("nanoseconds")
    stall_seconds = stall / NANOSECONDS if stall else DEFAULT_STALL_SECONDS
    value = uri["value"].lstrip()
    action = item.get("action", "BYPASS_CACHE")
    target = target_in(sandbox, {**uri, "value": value})

    if action == "BYPASS_CACHE":
        download(value, target, home, stall_seconds)
        if uri.get("executable"):
            os.chmod(target, EXECUTABLE)
        elif uri.get("extract", True) and not extract(target, sandbox):
            _warn_not_an_archive(value)
        return target

    cached = _cached_file(item, info)
    if action == "DOWNLOAD_AND_CACHE":
        download(value, cached, home, stall_seconds)
    elif action != "RETRIEVE_FROM_CACHE":
        raise FetchError(f"unknown action {action!r}")
    if not uri.get("executable") and uri.get("extract", True):
        if extract(cached, sandbox):
            return sandbox
        _warn_not_an_archive(value)
    _copy(cached, target)
    if uri.get("executable"):
        os.chmod(target, EXECUTABLE)
    return target


def _cached_file(item: Mapping[str, Any], info: Mapping[str, Any]) -> str:
    directory, name = info.get("cache_directory"), item.get("cache_filename")
    if not directory or not name:
        raise FetchError("the agent gave no place in its cache")
    return os.path.join(str(directory), str(name))


def _warn_not_an_archive(uri: str) -> None:
    print(f"Copied, not extracted: {uri} does not have the name of an archive", file=sys.stderr)


def make_cache_directory(info: Mapping[str, Any]) -> None:
    """Create the user's cache directory if an item uses it, owned by that user."""
    directory = info.get("cache_directory")
    actions = {item.get("action", "BYPASS_CACHE") for item in info.get("items", ())}
    if not directory or actions <= {"BYPASS_CACHE"}:
        return
    os.makedirs(directory, exist_ok=True)
    user = info.get("user")
    if user and os.geteuid() == 0:
        os.chown(directory, _account(user).pw_uid, -1)


def prepare_imports(items: Sequence[Mapping[str, Any]]) -> None:
    """Import what the items will need while this Python's own files can still be read."""
    values = [item["uri"]["value"].lstrip() for item in items]
    names = [*values, *(item["uri"].get("output_file", "") for item in items)]
    if any(item.get("action") != "RETRIEVE_FROM_CACHE" for item in items):
        from holdfast_playground import libcurl  # noqa: F401
    if any(name.endswith((*TAR_ENDINGS, ".gz")) for name in names):
        import gzip  # noqa: F401
        import tarfile  # noqa: F401
    if any(name.endswith(".zip") for name in names):
        import encodings.cp437  # noqa: F401 - of member names
        import zipfile  # noqa: F401


def _account(user: str) -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(user)
    except KeyError as error:
        raise FetchError(f"there is no user {user!r} on this agent") from error


def become(user: str) -> None:
    """Switch to that user, so that only files it may read are read. Raises FetchError."""
    entry = _account(user)
    if os.geteuid() == entry.pw_uid:
        return
    os.initgroups(user, entry.pw_gid)
    os.setgid(entry.pw_gid)
    os.setuid(entry.pw_uid)


def words(error: Exception) -> str:
    """Return why an item could not be fetched, without what Python wraps around the reason."""
    if isinstance(error, OSError) and error.strerror:
        where = f": {error.filename}" if error.filename else ""
        return f"{error.strerror}{where}"
    return str(error)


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
            raise FetchError(f"Failed to fetch '{value}': {words(error)}") from error
        print(f"Fetched '{value}' to '{result}'", file=sys.stderr)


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
    try:
        run(parsed(text))
    except (FetchError, OSError) as error:
        print(error, file=sys.stderr)
        return 1
    return 0


def main_and_exit() -> None:
    """Exit without Python's slow cleanup."""
    code = main()
    sys.stderr.flush()
    os._exit(code)
