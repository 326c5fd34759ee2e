"""Images of databases, laid out like the official ones, from the Debian packages of `./setup`.

Each has only the programs that it needs, and neither Python nor a client for HTTP or TCP.
"""

from functools import cache
from pathlib import Path

from tests.images.image import Image
from tests.images.layers import (
    Folder,
    Link,
    accounts,
    applets,
    busybox_in,
    cached_layer,
    installed,
    layer,
    system_folders,
    with_libraries,
)

PATH = "PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"
ENTRYPOINTS = Path(__file__).with_name("entrypoints")
MERGED_USR = {name: Link(f"usr/{name}") for name in ("bin", "lib", "lib64", "sbin")}


@cache
def postgres(version="18"):
    """Return Debian's PostgreSQL in the layout of this official version, such as 17 or 18.1.

    The server is the same in all versions. Its setting `cluster_name` tells which image runs."""
    home, major = "/var/lib/postgresql", int(version.partition(".")[0])
    volume, data = (home, f"{home}/{major}/docker") if major >= 18 else (f"{home}/data",) * 2
    release = Path(max(installed("usr/lib/postgresql/*/bin/postgres"))).parts[3]
    lib, share = f"usr/lib/postgresql/{release}", f"usr/share/postgresql/{release}"
    programs = ("postgres", "initdb", "pg_ctl", "pg_dump", "pg_isready", "psql")
    packaged = with_libraries(*(f"{lib}/bin/{name}" for name in programs), "usr/bin/locale")
    packaged |= installed(
        *(f"{lib}/lib/{name}.so" for name in ("plpgsql", "dict_snowball")),
        *(f"{share}/{each}" for each in ("*.*", "extension/plpgsql*", "timezonesets/Default")),
        f"{share}/tsearch_data/english.stop",
    )
    sample = f"{share}/postgresql.conf.sample"
    own = {
        sample: packaged[sample].read_bytes()
        + b"listen_addresses = '*'\ninclude '/etc/image.conf'\n",
        "etc/image.conf": f"cluster_name = '{version}'\n".encode(),
        "run/postgresql": Folder(0o3777, 999),
        home[1:]: Folder(0o1777, 999),
        volume[1:]: Folder(0o1777, 999),
    }
    return _official("postgres", packaged, own | accounts("postgres", home)).changed(
        Env=[f"{PATH}:/{lib}/bin", "LANG=C.UTF-8", f"PG_VERSION={version}", f"PGDATA={data}"],
        Cmd=["postgres"],
        Volumes={volume: {}},
        ExposedPorts={"5432/tcp": {}},
        StopSignal="SIGINT",
    )


@cache
def mariadb():
    packaged = with_libraries("usr/sbin/mariadbd", "usr/bin/mariadb", "usr/bin/my_print_defaults")
    shared = (f"usr/share/mysql/{each}" for each in ("*.sql", "english/*", "charsets/*"))
    packaged |= installed("usr/bin/mariadb-install-db", *shared)
    own = {
        "etc/mysql/my.cnf": b"[mariadbd]\nskip-name-resolve\n!includedir /etc/mysql/conf.d/\n",
        "etc/mysql/conf.d": Folder(),
        "run/mysqld": Folder(0o777, 999),
        "var/lib/mysql": Folder(owner=999),
    }
    return _official("mariadb", packaged, own | accounts("mysql", "/home/mysql")).changed(
        Env=[PATH, "LANG=C.UTF-8"],
        Cmd=["mariadbd"],
        Volumes={"/var/lib/mysql": {}},
        ExposedPorts={"3306/tcp": {}},
    )


@cache
def redis():
    packaged = with_libraries("usr/bin/redis-server", "usr/bin/redis-cli")
    own = {"data": Folder(owner=999)} | accounts("redis", "/home/redis")
    return _official("redis", packaged, own).changed(
        Env=[PATH],
        Cmd=["redis-server"],
        Volumes={"/data": {}},
        WorkingDir="/data",
        ExposedPorts={"6379/tcp": {}},
    )


@cache
def without_shell():
    """Return an image with Redis and its libraries alone. It has not even /etc or /tmp."""
    links = {name: MERGED_USR[name] for name in ("lib", "lib64")}
    server = cached_layer("redis-alone", links | with_libraries("usr/bin/redis-server"))
    return Image((server,), {"Env": [PATH]}).changed(
        {"data": Folder(owner=65532)},
        Entrypoint=["/usr/bin/redis-server", "--protected-mode", "no"],
        Cmd=["--port", "6379"],
        User="65532:65532",
        Volumes={"/data": {}},
        WorkingDir="/data",
        ExposedPorts={"6379/tcp": {}},
    )


def _official(name, packaged, own):
    """Return an image of three layers: the system, the server, and its entry point."""
    system = _system()
    server = {path: file for path, file in packaged.items() if path not in system}
    last = {
        "docker-entrypoint-initdb.d": Folder(),
        "usr/local/bin/docker-entrypoint.sh": (ENTRYPOINTS / f"{name}.sh").read_bytes(),
        "usr/local/lib/entrypoint.sh": (ENTRYPOINTS / "shared.sh").read_bytes(),
        "etc/.wh.unfinished": b"",
    }
    layers = (cached_layer("system", system), cached_layer(name, server), layer(last | own))
    return Image(layers, {"Entrypoint": ["docker-entrypoint.sh"]})


@cache
def _system():
    return {
        **system_folders(),
        **MERGED_USR,
        **busybox_in("usr/bin", applets() - {"nc", "nslookup", "ping", "telnet", "wget"}),
        **with_libraries("usr/bin/bash", "usr/bin/dash", "usr/bin/getent", "usr/bin/setpriv"),
        **installed("usr/lib/locale/C.utf8/**/*", "usr/share/zoneinfo/UTC"),
        **dict.fromkeys(("mnt", "run", "usr/sbin"), Folder()),
        "usr/bin/sh": Link("dash"),
        "var/run": Link("/run"),
        "etc/unfinished": b"The last layer deletes this file.\n",
    }
