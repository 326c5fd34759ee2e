"""Each program of the runtimes works as `nobody`, with glibc 2.17 and without a system Python."""

import os
import shutil
import subprocess
import zipfile

import pytest

from holdfast_package.runtimes import archive, lock
from holdfast_package.tools import sha256
from holdfast_playground.dcos import programs, root
from holdfast_playground.dcos.paths import TOOLS
from tests import runtimes

pytestmark = [pytest.mark.slow, pytest.mark.timeout(1200)]

ENTER = f"""ip link set lo up
mount --bind "$1" "$0{TOOLS}"; mount -t proc proc "$0/proc"; mount --rbind /dev "$0/dev"
exec chroot --userspec=65534:65534 "$0" /bin/env -i PATH=/mnt/bin:/bin HOME=/var/tmp bash -exc "$2"
"""
PRELUDE = """cd; export TMPDIR=$HOME
soon() { for _ in {1..300}; do "$@" && return; sleep 0.2; done; false; }
"""
USES = {
    "python": """python3 -V
        python3 -c 'if True:
            import os, ssl, sys, zoneinfo
            for name in os.listdir(sys.path[3]): __import__(name.split(".")[0])
            assert ssl.create_default_context().get_ca_certs()
            assert not ssl.create_default_context().verify_flags & ssl.VERIFY_X509_STRICT
            assert zoneinfo.ZoneInfo("Europe/Berlin")'
        SSL_CERT_FILE=own python3 -c 'import os; assert os.environ["SSL_CERT_FILE"] == "own"'
        python3 -vc 'import json' 2>&1 | grep "code object from .*json.*pyc"
    """,
    "restic": """export RESTIC_PASSWORD=a RESTIC_REPOSITORY=repository
        restic version; restic init; restic backup /etc; restic dump latest /etc/passwd | grep root
    """,
    "rsync": "rsync --version; rsync -aHXSz /etc/ copy; grep root copy/passwd",
    "etcd": """etcd --version; etcd --log-level=error & soon etcdctl put key value
        etcdctl snapshot save saved; etcdutl snapshot restore saved --data-dir restored
    """,
    "valkey": """redis-server --tls-port 0 & soon redis-cli set key value; valkey-cli save
        redis-check-rdb dump.rdb; touch conf; redis-sentinel conf &
        soon redis-cli -p 26379 ping; redis-cli -p 26379 role | grep sentinel
    """,
    "postgresql": """for program in /mnt/bin/*; do "$program" --version; done
        initdb -N -E UTF8 --locale-provider=icu --icu-locale=de db; pg_ctl -D db -o "-k ''" start
        export PGHOST=127.0.0.1 PGDATABASE=postgres
        psql -Atc "select format('create extension if not exists %I cascade;', name)
            from pg_available_extensions" | psql -v ON_ERROR_STOP=1
        psql -c "select now() at time zone 'Europe/Berlin'"; pg_basebackup -N -c fast -D copy
    """,
    "patroni": """patroni --version; patronictl version
        /mnt/python/bin/python3 -c 'import patroni.dcs.zookeeper, patroni.ha, patroni.api, psycopg2'
    """,
    "jre": """java -version 2>&1; test -f /mnt/release
        keytool -genkeypair -keyalg EC -dname CN=a -keystore keys -storepass secret
        keytool -list -cacerts -storepass changeit | grep -c trustedCertEntry
    """,
}


@pytest.fixture
def machine(tmp_path):
    if os.geteuid():
        pytest.skip("chroot needs root")
    root._install(tmp_path / "root", programs.provide(), "127.0.0.1", agent_hosts="")
    for name in (TOOLS[1:], "proc", "dev"):
        (tmp_path / "root" / name).mkdir(parents=True, exist_ok=True)
    yield tmp_path / "root"
    shutil.rmtree(tmp_path / "root")


def run(machine, script):
    """Return what the script prints. Its mounts, network and processes end with it."""
    alone = ["unshare", "--mount", "--net", "--ipc", "--pid", "--kill-child", "sh", "-ec", ENTER]
    command = [*alone, machine, programs.provide(), PRELUDE + script]
    done = subprocess.run(command, capture_output=True, text=True, timeout=600)
    assert done.returncode == 0, done.stdout[-1000:] + done.stderr[-2000:]
    return done.stdout


@pytest.mark.parametrize("runtime", lock.read())
def test_a_runtime_works(machine, runtime):
    name, _, version = runtime.partition("-")
    (machine / "mnt").rename(machine / "real")
    (machine / "mnt").symlink_to("real")
    subprocess.run(["tar", "-xmf", runtimes.built(runtime), "-C", machine / "real"], check=True)
    assert version in run(machine, USES[name])
    assert list(machine.glob("real/licenses/*"))


def test_scheduler_and_plugin_need_no_python(machine, built):
    home = machine / "var/tmp"
    subprocess.run(["tar", "-xf", built[1]["runtimes"].path, "-C", home], check=True)
    shutil.copy(built[1]["scheduler"].path, home / "scheduler.pex")
    with zipfile.ZipFile(built[1]["cli-linux"].path) as plugin:
        plugin.extractall(home / "a plugin")  # without modes, as `dcos` 0.6.1 does
    subprocess.run(["chown", "-R", "65534", home], check=True)
    script = """(cd runtimes; sha256sum -c SHA256SUMS; restic/bin/restic version)
        runtimes/python/bin/python3 scheduler.pex --help
        chmod +x */bin/dcos-holdfast; */bin/dcos-holdfast holdfast validate etcd
    """
    said = run(machine, script)
    assert "SVC_YML" in said
    assert said.count(".tar.gz: OK") == len(lock.read())


def test_a_build_in_another_folder_gives_the_same_bytes(tmp_path, monkeypatch):
    """Patroni has all kinds of files: programs, wheels, scripts and byte code."""
    runtime = runtimes.locked("patroni")[-1]
    first = runtimes.built(runtime)
    monkeypatch.setattr(archive, "cached", lambda name, key, fill: fill(tmp_path) or tmp_path)
    assert sha256(runtimes.built(runtime)) == sha256(first)
