"""The driver of agents on real Ceph: one writer, and a typed error for each refusal."""

import json
import os
import pwd
import re
import shutil
import signal
import socket
import subprocess
import uuid
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from pathlib import Path

import pytest

from holdfast.agent.ceph.rules import requests as ask
from holdfast.agent.ceph.rules.faults import Fault, StorageError, error_in
from holdfast.programs import CEPH_PYTHON
from holdfast_playground import processes
from tests import guides
from tests.cluster.running_service import wait_until
from tests.storage.agents import CLASS, SERVICE, next_launch, write

pytestmark = pytest.mark.slow


def test_a_live_client_is_fenced_and_its_data_is_there(pool, agents):
    here, there = agents
    first = pool.create()
    old = here.mount(first)
    assert old.stat().st_uid == pwd.getpwnam("nobody").pw_uid
    write(old / "log", "old\n")
    (client,) = pool.image(first).claim.clients

    second = next_launch(first)
    new = there.mount(second)
    with pytest.raises(OSError, match="Input/output error"):
        write(old / "log", "too late\n")
    write(new / "log", "new\n")
    claim = pool.image(first).claim
    assert (claim.epoch, claim.host, claim.formatted) == (2, "there", True)
    created = int(pool.ceph.ceph("osd", "dump")["created"][:4])
    assert int(pool.blocked()[client][:4]) >= created + 9

    here.unmount(first)
    assert here.leftovers() == []
    assert pool.image(first).claim == claim
    there.unmount(second)
    assert (here.mount(next_launch(second)) / "log").read_text() == "old\nnew\n"


def test_a_frozen_client_cannot_write_when_it_wakes(pool, agents):
    here, there = agents
    first = pool.create()
    old = here.mount(first)
    write(old / "log", "old\n")
    here.signal(signal.SIGSTOP)
    with ThreadPoolExecutor() as threads:
        try:
            late = threads.submit(write, old / "log", "too late\n")
            second = next_launch(first)
            write(there.mount(second) / "log", "new\n")
        finally:
            here.signal(signal.SIGCONT)
        assert isinstance(late.exception(), OSError)
    there.unmount(second)
    assert (there.mount(next_launch(second)) / "log").read_text() == "old\nnew\n"


def test_calls_are_repeated_refused_and_undone_without_a_trace(pool, agents):
    here, there = agents
    volume = next_launch(pool.create())
    volume = replace(volume, may_format=True)
    blocked = pool.blocked()
    with ThreadPoolExecutor() as threads:
        (folder,) = set(threads.map(here.mount, [volume] * 3))
    assert len(here.daemons()) == 2, "one client, and one watcher"

    assert there.refusal(replace(volume, epoch=1, launch="earlier")).fault is Fault.STALE
    assert there.refusal(replace(volume, launch="another")).fault is Fault.STALE
    later = next_launch(volume)
    assert "belong to the cluster" in there.refusal(replace(later, cluster=str(uuid.uuid4()))).text
    assert there.refusal(replace(later, storage="other")).fault is Fault.AGENT
    assert there.refusal(replace(later, user="stranger")).fault is Fault.REFUSED

    (folder / "cached").write_text("never synced")
    # Like a container that has begun meanwhile, it has a copy of the mount.
    command = ["unshare", "--mount", "sh", "-c", "echo; exec sleep 600"]
    with subprocess.Popen(command, stdout=subprocess.PIPE) as container:
        try:
            container.stdout.readline()
            here.unmount(volume)
        finally:
            container.kill()
    here.unmount(volume)
    assert here.leftovers() == there.leftovers() == []
    assert pool.image(volume).claim.clients == ()
    assert (there.mount(later) / "cached").read_text() == "never synced"
    assert pool.blocked() == blocked


def test_a_missing_image_is_an_error(pool, agents):
    volume = pool.create()
    pool.ceph.run("rbd", "rm", f"{volume.pool}/{volume.image}")
    assert agents[0].refusal(volume).fault is Fault.MISSING
    assert volume.image not in pool.ceph.run("rbd", "ls", volume.pool)


def test_a_damaged_file_system_or_claim_is_left_as_it_is(pool, agents, tmp_path):
    here, _ = agents
    volume = pool.create()
    here.mount(volume)
    here.unmount(volume)
    spec = f"{volume.pool}/{volume.image}"
    pool.ceph.run("rbd", "bench", "--io-type=write", "--io-total=4096", "--io-size=4096", spec)
    blocked = pool.blocked()
    for _ in range(2):
        error = here.refusal(volume := next_launch(volume))
        assert error.fault is Fault.DAMAGED
        assert error.text.endswith('"Repairing a file system" in the manual')
    assert (pool.image(volume).claim.clients, pool.blocked()) == ((), blocked)
    assert here.refusal(replace(next_launch(volume), may_format=True)).fault is Fault.DAMAGED
    volume = next_launch(volume)

    (tmp_path / "claim").write_text("{")
    pool.ceph.run("rados", "-p", volume.pool, "put", f"claim.{volume.image}", tmp_path / "claim")
    assert here.refusal(next_launch(volume)).fault is Fault.DAMAGED
    assert "cannot be read" in pool.image(volume).unreadable


def commands_in(text):
    return [each.split() for each in re.findall(r"`(rbd .*?)`", text)]


def test_an_imported_image_is_the_volume_only_when_it_is_accepted(ceph, pool, agents, tmp_path):
    here, there = agents
    volume = pool.create()
    spec, folder = f"{volume.pool}/{volume.image}", here.mount(volume)
    write(folder / "log", "old\n")
    pool.ask(ask.TakeSnapshot(volume.volume_id, "night"))
    ceph.run("rbd", "export", f"{spec}@night", tmp_path / "night")
    write(folder / "log", "new\n")
    ceph.run("rbd", "trash", "mv", spec)
    assert "rbd trash restore" in pool.image(volume).displaced
    ceph.run("rbd", "import", tmp_path / "night", spec)

    found = pool.image(volume)
    assert not found.usable
    volume = next_launch(volume)
    assert "another image" in there.refusal(volume).text
    with pytest.raises(StorageError, match="is left as it is"):
        pool.ask(ask.Remove(volume.volume_id, volume.epoch))
    assert pool.image(volume) == found
    rename, restore = commands_in(found.displaced)
    ceph.run(*rename)
    ceph.run(*restore)
    assert pool.image(volume).usable
    folder = there.mount(volume)
    assert (folder / "log").read_text() == "old\nnew\n"

    ceph.run("rbd", "trash", "mv", spec)
    ceph.run("rbd", "rename", rename[-1], spec)
    here.install(ceph.conf, ceph.keyring)
    accept = "accept", CLASS, volume.image
    assert "exclusive-lock" in here.call(*accept, "--yes").stderr
    ceph.run(*commands_in(found.flaw)[0])
    assert "add --confirm" in here.call(*accept).stderr
    assert "Dry run" in here.call(*accept, "--yes", "--dry-run").stdout
    assert "is now volume data of db-0" in here.call(*accept, "--confirm", volume.image).stdout
    with pytest.raises(OSError, match="Input/output error"):
        write(folder / "log", "too late\n")
    assert (here.mount(next_launch(volume)) / "log").read_text() == "old\n"


def test_the_manual_repairs_a_file_system(ceph, pool, agents, tmp_path):
    here, _ = agents
    volume = pool.create()
    write(here.mount(volume) / "log", "old\n")
    here.unmount(volume)
    spec = f"{volume.pool}/{volume.image}"
    ceph.run("rbd", "bench", "--io-type=write", "--io-total=512", "--io-size=512", spec)
    volume = next_launch(volume)
    assert here.refusal(volume).fault is Fault.DAMAGED

    here.install(ceph.conf, ceph.keyring)
    script = guides.script("storage-classes", "xfs_repair")
    script += guides.script("storage-classes", "rbd import")
    for name, own in {
        "holdfast.db.ID": volume.image,
        "/etc/holdfast/storage": here.variables["HOLDFAST_STORAGE_KEYS"],
        "holdfast storage": here.driver,
    }.items():
        script = script.replace(name, str(own))
    subprocess.run(["sh", "-ec", script], env=here.variables, cwd=tmp_path, check=True)
    assert (here.mount(next_launch(volume)) / "log").read_text() == "old\n"


def test_deleted_files_give_their_room_back(ceph, pool, agents):
    volume = pool.create()
    folder = agents[0].mount(volume)

    def megabytes():
        write(folder / "log", "commit\n")
        answer = ceph.run("rbd", "du", "--format=json", f"{volume.pool}/{volume.image}")
        return json.loads(answer)["images"][0]["used_size"] >> 20

    write(folder / "large", "x" * (40 << 20))
    before = megabytes()
    (folder / "large").unlink()
    wait_until("the room is back", lambda: megabytes() <= before - 28, 90, 1)


def test_a_clone_for_another_user_gets_the_files_of_the_former_one(pool, agents, tmp_path):
    here, there = agents
    former, new, third = (pwd.getpwnam(name) for name in ("nobody", "daemon", "bin"))
    volume = pool.create()
    folder = here.mount(volume)
    (folder / "private").mkdir(mode=0o700)
    (tmp_path / "outside").touch()
    (folder / "link").symlink_to(tmp_path / "outside")
    owners = {"private": former, "private/own": former, "link": former, "other": third}
    for name in ("private/own", "other"):
        (folder / name).touch()
    for path, user in (
        (tmp_path / "outside", former),
        *((folder / n, u) for n, u in owners.items()),
    ):
        os.lchown(path, user.pw_uid, user.pw_gid)
    os.chown(folder, third.pw_uid, former.pw_gid)
    here.unmount(volume)

    def found(top):
        return [(f.st_uid, f.st_gid) for f in ((top / name).lstat() for name in (".", *owners))]

    def ids(*users):
        return [(user.pw_uid, user.pw_gid) for user in users]

    clone = replace(pool.create(ask.Source(SERVICE, volume.volume_id)), owner="daemon")
    assert found(there.mount(clone)) == ids(new, new, new, new, third)
    assert (tmp_path / "outside").stat().st_uid == former.pw_uid
    assert found(here.mount(next_launch(volume))) == ids(former, former, former, former, third)
    there.unmount(clone)
    again = replace(next_launch(clone), owner="nobody")
    assert found(there.mount(again)) == ids(former, former, former, former, third)
    there.unmount(again)

    # Root takes the top folder once. After that, its tasks decide who owns it.
    of_root = replace(next_launch(again), owner="root")
    top = there.mount(of_root)
    assert found(top)[0] == (0, 0)
    os.chown(top, 999, 998)
    there.unmount(of_root)
    assert found(there.mount(next_launch(of_root)))[0] == (999, 998)


SLOW_HAND_OVER = """\
import os, sys, time
sys.path.insert(0, {driver!r})
sys.argv[0] = {driver!r}
from holdfast.agent.ceph import dvdcli, main
dvdcli.MOUNT_SECONDS, lchown = 8.0, os.lchown
os.lchown = lambda *arguments: (lchown(*arguments), {then})
main.main()
"""


@pytest.mark.long
def test_a_hand_over_continues_on_its_agent_or_is_completed_for_any_user(pool, agents, tmp_path):
    here, _ = agents
    former, new = (pwd.getpwnam(name) for name in ("nobody", "daemon"))
    volume = pool.create()
    folder = here.mount(volume)
    for name in "abc":
        (folder / name).touch()
        os.chown(folder / name, former.pw_uid, former.pw_gid)
    here.unmount(volume)

    def interrupted(launch, then):
        driver, here.driver = here.driver, tmp_path / "slow"
        here.driver.write_text(
            f"#!{CEPH_PYTHON}\n{SLOW_HAND_OVER.format(driver=str(driver), then=then)}"
        )
        here.driver.chmod(0o755)
        done, here.driver = here.try_mount(replace(launch, owner="daemon")), driver
        return error_in(done.stderr)

    def owners(launch):
        top = here.mount(launch)
        found = {(each.st_uid, each.st_gid) for each in map(os.stat, (top, *top.iterdir()))}
        assert not os.listxattr(top)
        here.unmount(launch)
        return found

    volume = next_launch(volume)
    assert interrupted(volume, "os._exit(1)").fault is Fault.AGENT
    volume = next_launch(volume)
    assert owners(volume) == {(former.pw_uid, former.pw_gid)}

    error = interrupted(volume := next_launch(volume), "time.sleep(600)")
    assert (error.fault, "their new user" in error.text) == (Fault.REPLAYING, True)
    wait_until("it has unmounted", lambda: not here.leftovers())
    pool.ceph.run("rbd", "export", f"{volume.pool}/{volume.image}", tmp_path / "copy")
    with (tmp_path / "copy").open("rb") as copy:
        assert f"u{new.pw_uid}\0".encode() in copy.read(120)[108:], "the label"
    assert owners(replace(next_launch(volume), owner="daemon")) == {(new.pw_uid, new.pw_gid)}


def test_an_agent_goes_by_the_monitors_of_its_latest_mount(ceph, pool, agents, tmp_path):
    here, _ = agents
    volume = pool.create()
    here.mount(volume)
    with socket.create_server(("127.0.0.1", 0)) as silent:
        gone = f"[v2:127.0.0.1:{silent.getsockname()[1]}]"
        (tmp_path / "former.conf").write_text(f"[global]\nmon_host = {gone}\n")
        said = here.install(tmp_path / "former.conf", ceph.keyring)
        assert f"warning storage {CLASS}: no monitor of {CLASS}.conf answers" in said
        assert "can write and fence" in said
        for name in ("ceph.conf", "options.json"):
            file = here.folder / "run" / volume.name / name
            file.write_text(file.read_text().replace(volume.monitors, gone))
        here.unmount(volume)
    assert pool.image(volume).claim.clients == ()


def test_a_class_changes_its_user_while_a_volume_is_mounted(ceph, pool, agents, tmp_path):
    here, _ = agents
    user, keyring = f"next-{uuid.uuid4().hex[:8]}", tmp_path / "next.keyring"
    rights = "mon", "profile rbd", "osd", "profile rbd pool=holdfast", "mgr", "allow r"
    keyring.write_text(ceph.run("ceph", "auth", "get-or-create", f"client.{user}", *rights))
    here.install(ceph.conf, keyring, f"--user={user}")
    here.mount(volume := pool.create())
    assert f"no longer takes it: {volume.image}. Restart" in here.call("check").stdout
    here.unmount(volume)
    here.mount(replace(next_launch(volume), user=user))
    assert "former key" not in here.install(ceph.conf, keyring, f"--user={user}")

    keyring.write_text(ceph.keyring.read_text().replace("client.holdfast", f"client.{user}"))
    assert "The key differs" in here.install(ceph.conf, keyring, f"--user={user}")


def test_a_client_in_user_space_encrypts_if_the_kernel_is_told_to(pool, agents, tmp_path):
    conf = "[client]\nrbd_default_map_options = ms_mode=secure\n"
    (tmp_path / "keys" / f"{CLASS}.conf").write_text(conf)
    folder = agents[0].mount(pool.create())
    write(folder / "log", "old\n")
    assert "ms_client_mode = secure" in folder.with_name("ceph.conf").read_text()


def test_a_short_blocklist_entry_is_no_fence(pool, agents):
    here, there = agents
    first = pool.create()
    write(here.mount(first) / "log", "old\n")
    (client,) = pool.image(first).claim.clients
    pool.ceph.run("ceph", "osd", "blocklist", "add", client)

    second = next_launch(first)
    error = there.refusal(second)
    assert error.fault is Fault.NOT_FENCED
    assert there.leftovers() == []  # its client had logged in meanwhile
    pool.ceph.run(*error.text.split("`")[1].split())
    assert (there.mount(next_launch(second)) / "log").read_text() == "old\n"


def test_a_client_that_was_killed_stays_in_the_claim(pool, agents):
    here, _ = agents
    volume = pool.create()
    write(here.mount(volume) / "log", "old\n")
    clients = pool.image(volume).claim.clients
    processes.kill(here.daemons())
    here.unmount(volume)
    assert here.leftovers() == []
    assert pool.image(volume).claim.clients == clients
    assert (here.mount(next_launch(volume)) / "log").read_text() == "old\n"
    assert clients[0] in pool.blocked()


def test_the_log_is_replayed_on_a_cache_that_ends_before_the_mount(pool, agents):
    here, there = agents
    first = pool.create()
    old = here.mount(first)
    names = [str(number) for number in range(100)]
    for name in names:
        write(old / name, name)

    second = next_launch(first)
    new = there.mount(second)
    told = (there.folder / "run" / "driver.log").read_text()
    assert ", replay " in told
    assert "on a cache has failed" not in told
    source = subprocess.check_output(["findmnt", "-no", "SOURCE", new], text=True).strip()
    files = Path("/sys/block").glob("loop*/loop/backing_file")
    assert source not in [each.read_text().strip() for each in files]
    assert [(new / name).read_text() for name in names] == names

    last = here.mount(next_launch(second))
    assert [(last / name).read_text() for name in names] == names


def test_the_mount_replays_the_log_if_that_fails_on_the_cache(pool, agents, tmp_path):
    here, there = agents
    first = pool.create()
    write(here.mount(first) / "log", "old\n")
    (tmp_path / "unshare").write_text("#!/bin/sh\necho no namespaces\nexit 1\n")
    (tmp_path / "unshare").chmod(0o755)
    there.variables["PATH"] = f"{tmp_path}:{there.variables['PATH']}"
    assert (there.mount(next_launch(first)) / "log").read_text() == "old\n"
    told = (there.folder / "run" / "driver.log").read_text()
    assert "on a cache has failed" in told
    assert "no namespaces" in told


@pytest.mark.long
def test_the_check_names_an_osd_that_is_the_primary_of_no_group(ceph, agents):
    files = f"--conf={ceph.conf}", f"--keyring={ceph.keyring}"
    ceph.ceph("osd", "primary-affinity", "osd.2", "0")
    ceph.ceph("osd", "set", "nodown")
    try:
        ceph.wait_until_clean()
        ceph.kill("osd-2")
        done = agents[0].call("install", CLASS, *files, f"--folder={agents[0].folder}")
    finally:
        ceph.start("osd-2")
        ceph.ceph("osd", "unset", "nodown")
        ceph.ceph("osd", "primary-affinity", "osd.2", "1")
        ceph.wait_until_clean()
    assert re.search(r"FAILED  storage .* to .*osd\.2 ", done.stdout), done


def begin_slow_replay(agent, volume, folder):
    """Have a mount run out of its time, with a client that is frozen. Return the process id."""
    pid_file = agent.folder / "run" / volume.name / "client.pid"
    folder.mkdir()
    (folder / "mount").write_text(
        f'#!/bin/sh\nrm $0\nkill -STOP $(cat {pid_file})\nexec {shutil.which("mount")} "$@"\n'
    )
    (folder / "mount").chmod(0o755)
    agent.variables["PATH"] = f"{folder}:{agent.variables['PATH']}"
    done = agent.try_mount(volume)
    assert error_in(done.stderr).fault is Fault.REPLAYING, done
    agent.unmount(volume)  # as Mesos does after a failed launch
    return int(pid_file.read_text())


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_replay_that_outlasts_its_mount_is_finished(pool, agents, tmp_path):
    here, there = agents
    first = pool.create()
    write(here.mount(first) / "log", "old\n")
    second = next_launch(first)
    client = begin_slow_replay(there, second, tmp_path / "slow")
    claim, blocked = pool.image(first).claim, pool.blocked()

    third = next_launch(second)
    assert there.refusal(third).fault is Fault.REPLAYING
    assert (pool.image(first).claim, len(claim.clients)) == (claim, 1)

    os.kill(client, signal.SIGCONT)
    wait_until("it has unmounted", lambda: not there.leftovers())
    assert (pool.image(first).claim.clients, pool.blocked()) == ((), blocked)
    pool.ceph.run("rbd", "export", f"{first.pool}/{first.image}", tmp_path / "copy")
    log = subprocess.check_output(["xfs_logprint", "-t", tmp_path / "copy"], text=True)
    assert "<CLEAN>" in log
    assert (there.mount(next_launch(third)) / "log").read_text() == "old\n"


@pytest.mark.long
@pytest.mark.timeout(400)
def test_another_agent_fences_a_replay(pool, agents, tmp_path):
    here, there = agents
    first = pool.create()
    write(here.mount(first) / "log", "old\n")
    second = next_launch(first)
    client = begin_slow_replay(there, second, tmp_path / "slow")
    (address,) = pool.image(first).claim.clients

    third = next_launch(second)
    write(here.mount(third) / "log", "new\n")
    claim = pool.image(first).claim
    os.kill(client, signal.SIGCONT)
    wait_until("it has ended", lambda: not there.leftovers())
    assert address in pool.blocked()
    assert pool.image(first).claim == claim
    here.unmount(third)
    assert (there.mount(next_launch(third)) / "log").read_text() == "old\nnew\n"


@pytest.mark.long
@pytest.mark.timeout(400)
def test_a_slow_replay_that_fails_is_damage(pool, agents, tmp_path):
    here, _ = agents
    new, script = pool.create(), tmp_path / "slow" / "mount"
    write(here.mount(new) / "log", "old\n")
    here.unmount(new)
    first = next_launch(new)
    script.parent.mkdir()
    script.write_text("#!/bin/sh\nmkdir $0.tried && exec sleep 300\necho bad log\nexit 32\n")
    script.chmod(0o755)
    here.variables["PATH"] = f"{script.parent}:{here.variables['PATH']}"
    assert error_in(here.try_mount(first).stderr).fault is Fault.REPLAYING
    second = next_launch(first)
    assert here.refusal(second).fault is Fault.DAMAGED
    assert "bad log" in (here.folder / "run" / "driver.log").read_text()
    wait_until("the keeper has removed its folder", lambda: here.leftovers() == [])
    script.unlink()
    assert (here.mount(next_launch(second)) / "log").read_text() == "old\n"


def test_without_ceph_nothing_is_mounted_and_an_unmount_ends(pool, agents):
    here, there = agents
    volume = pool.create()
    folder = here.mount(volume)
    write(folder / "log", "old\n")
    clients = pool.image(volume).claim.clients
    pool.ceph.freeze("")
    try:
        (folder / "cached").write_text("never synced")
        with ThreadPoolExecutor() as threads:
            unmounted = threads.submit(here.unmount, volume)
            assert there.refusal(next_launch(volume)).fault is Fault.UNREACHABLE
            unmounted.result()
    finally:
        pool.ceph.thaw("")
    wait_until("nothing is left", lambda: not here.leftovers())
    pool.ceph.wait_until_clean()
    assert pool.image(volume).claim.clients == clients
    assert (there.mount(next_launch(volume)) / "log").read_text() == "old\n"


def test_install_keeps_another_dvdcli_and_only_the_key_of_its_user(ceph, agents, tmp_path):
    here, _ = agents
    folder, keyring = tmp_path / "bin", tmp_path / "all.keyring"
    folder.mkdir()
    (folder / "dvdcli").write_text('#!/bin/sh\necho "other: $*"\n')
    (folder / "dvdcli").chmod(0o755)
    keyring.write_text((ceph.directory / "admin.keyring").read_text() + ceph.keyring.read_text())

    def install(isolation, *more):
        variables = here.variables | {
            "PATH": f"{folder}:{os.defpath}",
            "MESOS_ISOLATION": isolation,
        }
        with subprocess.Popen(["cat"], stdin=subprocess.PIPE, env=variables) as agent:
            return here.call("install", f"--folder={folder}", f"--agent-pid={agent.pid}", *more)

    done = install("filesystem/linux", CLASS, f"--conf={ceph.conf}", f"--keyring={keyring}")
    assert done.returncode == 6, done
    assert "FAILED  Mesos agent: it lacks docker/volume" in done.stdout
    assert "admin" not in (tmp_path / "keys" / f"{CLASS}.keyring").read_text()
    done = install("filesystem/linux,docker/volume")
    assert done.returncode == 0, done
    assert "client.holdfast can write and fence" in done.stdout

    conf = tmp_path / "keys" / f"{CLASS}.conf"
    conf.write_text(f"{conf.read_text()}[client]\nrbd_default_map_options = ms_mode=secure\n")
    files = CLASS, f"--conf={ceph.conf}", f"--keyring={keyring}"
    done = install("filesystem/linux,docker/volume", *files)
    assert done.returncode == 0, done
    assert "lacks: rbd_default_map_options." in done.stdout
    assert "ms_mode=secure" in conf.read_text()

    ceph.ceph("osd", "set", "nodown")  # so it is when only this agent does not reach the OSD
    ceph.freeze("osd-2")
    try:
        done = install("filesystem/linux,docker/volume")
    finally:
        ceph.thaw("osd-2")
        ceph.ceph("osd", "unset", "nodown")
    assert done.returncode == 6, done
    assert re.search(r"FAILED  storage .* to .*osd\.2 \(127\.0\.0\.1:\d+\).* hang", done.stdout)

    here.driver = folder / "dvdcli"
    call = "unmount", "--volumedriver=rexray", "--volumename=a b"
    assert here.call(*call).stdout == f"other: {' '.join(call)}\n"
