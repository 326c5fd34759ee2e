"""One MariaDB server of a Galera cluster, on the volume ./data.

Usage: python3 mariadb.py create|run|ready|alive|watch|replica|backup|restore|dump

create   hook of a first instance: only the first of all may begin the cluster without the others
run      runs the server, which joins the cluster, or begins it if it has the newest data
ready    readiness check: the server has what the others have, and answers clients
alive    health check: fails if the server has left the cluster, which only a restart mends
watch    answers the disruption check, has metrics, looks for faults, and tells the primary
replica  succeeds on a server that is not the primary, and has caught up: backups are made there
backup   writes the data to the output
restore  reads it into an empty volume, whose server then begins the cluster
dump     writes the data of a paused instance as SQL, without joining the cluster

It needs Python 3.8 or later and nothing else but MariaDB.
"""

import hashlib
import json
import os
import pwd
import re
import shutil
import signal
import subprocess
import time
import uuid
from pathlib import Path
from typing import Dict, Iterator, Mapping, Sequence

import alerts
import catch_up
import inconsistency
import instance
import mariadb_backup
import owner
from galera_alerts import Faults, lost_socket
from mariadb_state import (
    DATABASE,
    GALERA_STATUS,
    NO_CLUSTER,
    USER,
    WAITING,
    State,
    ask,
    is_copying,
    members,
    own_state,
    replicates,
    state_of,
    sync_entry,
    url,
)

SERVER_USER = "mysql" if USER == "root" else USER
"""MariaDB refuses to run as root."""
FIRST = Path("data/first")
"""This server begins the cluster with the data that it has, and does not wait for newer data."""
LIBRARIES = ("/usr/lib/galera/libgalera_smm.so", "/usr/lib64/galera-4/libgalera_smm.so")
LONGEST_NAME = 32  # of a cluster: with a longer one Galera starts, but servers cannot meet
REGROUP_SECONDS = 20.0
"""After so long servers have found each other again if they can."""


# create, run --------------------------------------------------------------------------------


def require_packages() -> None:
    instance.require("the packages mariadb-server and mariadb-backup", "mariadbd", "mariadb-backup")


def create() -> None:
    require_packages()
    if instance.INDEX == 0 and not instance.peers():
        FIRST.touch()


def run() -> None:
    """Run the server, once it is known whether it joins the cluster or begins it."""
    require_packages()
    inconsistency.refuse_if_marked()
    write_settings()
    if FIRST.exists():
        make_users()
    DATABASE.mkdir(exist_ok=True)
    hand_over(DATABASE)
    # After a loss of power another process can have the number in this file.
    (DATABASE / "wsrep_sst.pid").unlink(missing_ok=True)
    own = position()
    WAITING.write_text(json.dumps(own._asdict()))
    found: Dict[str, State] = {}
    patient_until = time.monotonic() + REGROUP_SECONDS

    def undecided() -> str:
        found.clear()
        silent = []
        for name, host in instance.peers().items():
            try:
                found[name] = state_of(host)
                if time.monotonic() > patient_until and is_lost(found[name]):
                    instance.get_json(url(host, "leave"))
            except OSError:
                silent.append(name)
        return obstacle(own, found, silent)

    instance.wait_until_allowed(undecided)
    options = []
    begins = not any(each.has_majority for each in found.values())
    if begins:
        instance.say("begins the cluster")
        if FIRST.exists():
            # Others may have later transactions of the same cluster, which these must not follow.
            own = own._replace(cluster=str(uuid.uuid1()), seqno=0)
        options.append("--wsrep-new-cluster")
    if own.has_data:
        options.append(f"--wsrep-start-position={own.cluster}:{own.seqno}")
    save_position(own, begins)
    WAITING.unlink()
    become_server_user()
    inconsistency.run_server([*server(), *options])


def dump() -> None:
    def before_start() -> None:
        become_server_user()
        instance.end_with_parent()

    write_settings()
    mariadb_backup.dump(server(), before_start)


def write_settings() -> None:
    Path("own.cnf").write_text("".join(f"{line}\n" for line in own_settings()))
    hand_over(Path(), DATABASE.parent, Path("own.cnf"), *Path().glob("server.*"))
    owner.adopt(DATABASE, server_user())


def server_user() -> pwd.struct_passwd:
    try:
        return pwd.getpwnam(SERVER_USER)
    except KeyError:
        instance.fail(f"this agent has no user {SERVER_USER}. Install the package mariadb-server")


def hand_over(*files: Path) -> None:
    """Let the user of the server have the files."""
    user = server_user()
    for file in files:
        os.chown(file, user.pw_uid, user.pw_gid)


def become_server_user() -> None:
    if USER != SERVER_USER:
        user = pwd.getpwnam(SERVER_USER)
        os.initgroups(SERVER_USER, user.pw_gid)
        os.setgid(user.pw_gid)
        os.setuid(user.pw_uid)


def server() -> Sequence[str]:
    return ("mariadbd", f"--defaults-file={os.path.abspath('own.cnf')}")


def is_lost(state: State) -> bool:
    return not state.waits and not state.has_majority


def obstacle(own: State, others: Mapping[str, State], silent: Sequence[str]) -> str:
    """Return why this server can neither join the cluster nor begin it; "" if it can.

    It joins if another one is in the cluster. Otherwise the one with the newest data begins it.
    """
    joined = {each.cluster for each in others.values() if each.has_majority}
    if joined:
        if own.has_data and own.cluster not in joined:
            return (
                "The volume has data of another cluster, which would be lost. Replace the pod if"
                " it is not needed: that keeps the volume."
            )
        return ""
    if FIRST.exists():
        return ""
    if silent:
        return f"{', '.join(silent)} does not answer, and may have newer data."
    lost = [name for name, each in others.items() if is_lost(each)]
    if lost:
        return f"{', '.join(lost)} has lost the majority, and restarts soon."
    having = {name: each for name, each in others.items() if each.has_data}
    if own.has_data:
        having[instance.NAME] = own
    if len({each.cluster for each in having.values()}) != 1:
        return (
            "It is not known which server has the newest data. Choose one: `holdfast exec"
            f" {instance.NAME} -- touch data/first` if it is this one."
        )
    newest = max(having, key=lambda name: (having[name].seqno, -having[name].number))
    return "" if newest == instance.NAME else f"{newest} has the newest data, and begins."


def position() -> State:
    """Return the last transaction that this server has."""
    waits = State(number=instance.INDEX, waits=True)
    file = DATABASE / "grastate.dat"  # Galera's own, empty after some losses of power
    text = file.read_text() if file.exists() else ""
    if NO_CLUSTER in text or is_copying() or not (DATABASE / "ibdata1").exists():
        return waits  # its data is not complete
    saved = re.search(r"uuid: *(\S+)\nseqno: *(\d+)\n", text)
    if saved:
        return waits._replace(cluster=saved[1], seqno=int(saved[2]))
    # It did not end in order, but the database knows.
    command = (*server(), "--wsrep-recover", "--disable-log-error")
    done = subprocess.run(command, stderr=subprocess.PIPE, text=True, preexec_fn=become_server_user)
    found = re.search(r"Recovered position: ([0-9a-f-]{36}):(-?\d+)", done.stderr)
    if done.returncode or not found:
        instance.fail(f"the data cannot be read, and was not changed: {done.stderr}")
    return waits._replace(cluster=found[1], seqno=int(found[2]))


def save_position(own: State, begins: bool) -> None:
    """Tell Galera what data there is. Without any it copies all, whatever the files contain."""
    file = DATABASE / "grastate.dat"
    file.write_text(
        f"# GALERA saved state\nversion: 2.1\nuuid:    {own.cluster}\nseqno:   {own.seqno}\n"
        f"safe_to_bootstrap: {int(begins)}\n"
    )
    hand_over(file)


def make_users() -> None:
    """Make the users, and the database if there is none."""
    if not DATABASE.exists():
        new = DATABASE.with_name("new").absolute()
        shutil.rmtree(new, ignore_errors=True)
        command = ("mariadb-install-db", "--no-defaults", "--skip-test-db", f"--datadir={new}")
        subprocess.run(
            command, stdout=subprocess.DEVNULL, check=True, preexec_fn=become_server_user
        )
        new.replace(DATABASE)
    password = os.environ["PASSWORD"].replace("\\", "\\\\").replace("'", "\\'")
    password = password.replace("\n", "\\n")  # the server reads these statements line by line
    users = {f"'{each}'@localhost": "VIA unix_socket" for each in (USER, SERVER_USER)}
    users["root@'%'"] = f"BY '{password}' REQUIRE SSL"
    statements = "".join(
        f"CREATE OR REPLACE USER {user} IDENTIFIED {proof};\n"
        f"GRANT ALL ON *.* TO {user} WITH GRANT OPTION;\n"
        for user, proof in users.items()
    )
    subprocess.run(
        (*server(), "--bootstrap", "--wsrep-on=OFF"),
        input=f"FLUSH PRIVILEGES;\n{statements}",
        text=True,
        check=True,
        preexec_fn=become_server_user,
    )


def cluster_name(service: str) -> str:
    """Return the name of the service, or its beginning and a digest if it is too long."""
    if len(service) <= LONGEST_NAME:
        return service
    ending = f"-{hashlib.sha256(service.encode()).hexdigest()[:8]}"
    return service[: LONGEST_NAME - len(ending)] + ending


def own_settings() -> Iterator[str]:
    """Yield the settings that depend on the memory, the disk and the other servers."""
    memory, disk = int(os.environ["MEMORY_MB"]), int(os.environ["DISK_MB"])
    library = next(filter(os.path.exists, LIBRARIES), "")
    if not library:
        instance.fail(f"this agent has no {' or '.join(LIBRARIES)}: install Galera")
    yield Path("mariadb.cnf").read_text()
    yield "[mariadbd]"
    # Half for the cache: connections, and a copy for a new server, need the rest.
    yield f"innodb_buffer_pool_size={memory // 2}M"
    yield f"innodb_log_file_size={max(disk // 32, 8)}M"
    group, updates = os.environ["GROUP_PORT"], os.environ["IST_PORT"]
    options = {
        "gmcast.listen_addr": f"ssl://{instance.HOST}:{group}",
        "ist.recv_addr": f"ssl://{instance.HOST}:{updates}",
        "ist.recv_bind": f"ssl://{instance.HOST}:{updates}",
        "socket.ssl_ca": os.path.abspath("server.ca"),
        "socket.ssl_cert": os.path.abspath("server.crt"),
        "socket.ssl_key": os.path.abspath("server.key"),
        # What a server that restarts has missed is sent alone, not all data.
        "gcache.size": f"{max(disk // 8, 16)}M",
        # `run` decides who begins, and nothing else.
        "pc.recovery": "no",
    }
    peers = instance.peers()
    yield f"wsrep_cluster_name={cluster_name(os.environ['FRAMEWORK_NAME'])}"
    yield f"wsrep_provider={library}"
    yield f'wsrep_provider_options="{";".join(f"{k}={v}" for k, v in options.items())}"'
    yield f"wsrep_cluster_address=gcomm://{','.join(f'{h}:{group}' for h in peers.values())}"
    # The last of them is the least likely to be the primary. Any other one will do, too.
    yield f"wsrep_sst_donor={','.join(sorted(peers, reverse=True))},"
    yield f"wsrep_sst_auth={SERVER_USER}:"
    yield from (f"{name}={value}" for name, value in instance.settings().items())


# ready, watch -------------------------------------------------------------------------------


def ready() -> None:
    try:
        state = own_state()
    except (FileNotFoundError, ConnectionRefusedError):  # the server has no socket yet
        for alert in lost_socket():
            instance.fail(alert.text)
        instance.fail("copies the data of another server" if is_copying() else "is still starting")
    if not state.serves:
        instance.fail("waits for the others" if state.waits else why_not_serving())
    if FIRST.exists():
        FIRST.unlink(missing_ok=True)  # the check of another task can be faster
        sync_entry(FIRST)  # it must not come back when others have newer data
    # A donor or a backup is desynced, too, but ends that by itself and leaves the variable alone.
    if (
        not state.synced
        and ask("SHOW GLOBAL VARIABLES LIKE 'wsrep_desync'")["wsrep_desync"] == "ON"
    ):
        instance.fail("is desynced, and may lag. End that there with SET GLOBAL wsrep_desync=OFF")


def why_not_serving() -> str:
    told = ask(GALERA_STATUS)
    inconsistency.look_at(told)
    inconsistency.refuse_if_marked()
    if told["wsrep_ready"] == "ON" and not replicates(told):
        return "wsrep_on is OFF: it does not replicate its writes"
    if told["wsrep_cluster_status"] == "non-Primary":
        return "is cut off from the majority, and refuses queries until that is back"
    return "has not all their data yet"


def alive() -> None:
    try:
        told = ask(GALERA_STATUS)
    except OSError:
        return  # it starts, copies its data or is busy, and must not be killed for that
    if told["wsrep_connected"] != "ON":
        inconsistency.look_at(told)
        inconsistency.refuse_if_marked()
        instance.fail("has left the cluster, and can join it again only after a restart")


def may_stop(question: instance.Question) -> str:
    late = [name for name, host in question.others.items() if not state_of(host).synced]
    return f"{', '.join(late)} has not all data of the others yet" if late else ""


def primary() -> str:
    """Return the name of this server if it is for writes. Raises OSError if it is not.

    That is the first one that serves, unless it is the only one: its commits would be on one disk.
    """
    if not own_state().serves:
        raise ConnectionError("it does not serve")
    hosts = {int(name.rpartition("-")[2]): host for name, host in members().items()}
    for number in sorted(hosts.keys() - {instance.INDEX}):
        is_before = number < instance.INDEX
        try:
            serves = state_of(hosts[number]).serves
        except OSError:
            # It is in the cluster, and may be the primary, unless it still copies data or starts.
            serves = is_before and not is_starting(hosts[number])
        if serves and is_before:
            raise ConnectionError(f"server {number} is the primary")
        if serves:
            return json.dumps(instance.NAME)
    raise ConnectionError("no other server has the data yet")


def starting() -> str:
    """Return as JSON whether this server has not opened its socket yet. Raises OSError."""
    try:
        own_state()
    except (FileNotFoundError, ConnectionRefusedError):
        return json.dumps(True)
    return json.dumps(False)


def is_starting(host: str) -> bool:
    """Return whether the watch there confirms that its server takes no clients yet."""
    try:
        return bool(instance.get_json(url(host, "starting")))
    except OSError:
        return False


def leave() -> str:
    """Stop this server if it has lost the majority: another one waits for its position."""
    if not is_lost(own_state()):
        raise ConnectionError("it is in the cluster")
    inconsistency.look_at(ask(GALERA_STATUS))
    instance.say("stops because it has lost the majority, and others wait for it")
    os.kill(int((DATABASE / "mysqld.pid").read_text()), signal.SIGTERM)
    return json.dumps(instance.NAME)


def metrics() -> str:
    """Return all numbers that the server tells of itself, named as by Prometheus' exporter."""
    switches = {"ON": "1", "OFF": "0"}
    told = {name: switches.get(n, n) for name, n in ask("SHOW GLOBAL STATUS").items()}
    return "\n".join(
        f"mysql_global_status_{name.lower()} {value}"
        for name, value in told.items()
        if re.fullmatch(r"-?\d+(\.\d+)?", value)
    )


def watch() -> None:
    alerts.start(Faults())
    pages = {"/primary": primary, "/starting": starting, "/leave": leave, "/metrics": metrics}
    instance.watch(may_stop, {"/state": lambda: json.dumps(own_state()._asdict()), **pages})


# replica, backup, restore -------------------------------------------------------------------


def replica() -> None:
    try:
        primary()
    except OSError:
        catch_up.wait(mariadb_backup.lag)
    else:
        instance.fail("is the primary, and has enough to do")


def restore() -> None:
    DATABASE.mkdir()
    hand_over(Path(), DATABASE.parent, DATABASE)
    for command in (
        ("mbstream", "--extract", f"--directory={DATABASE}"),
        ("mariadb-backup", "--prepare", f"--target-dir={DATABASE}"),
    ):
        subprocess.run(command, check=True, preexec_fn=become_server_user)
    FIRST.touch()


if __name__ == "__main__":
    os.environ["PATH"] += ":/usr/sbin"
    instance.run_command(
        "mariadb.py",
        {
            **{"create": create, "run": run, "ready": ready, "alive": alive, "watch": watch},
            **{"replica": replica, "backup": mariadb_backup.backup, "restore": restore},
            "dump": dump,
        },
    )
