"""What the tests of moves share: a look at both volumes that trusts nothing of the product."""

import hashlib
import os
import stat
from collections import defaultdict

from tests.cluster.dying_in_moves import STEPS
from tests.cluster.running_service import Scheduler, wait_until

ENDED = ("done", "failed", "cancelled")


def listing(folder):
    """Return all that counts of the files below a folder, by path; then which are hard links."""
    found, links = {}, defaultdict(list)
    for parent, folders, files in os.walk(os.fsencode(folder)):
        for path in (os.path.join(parent, name) for name in (*folders, *files)):
            name, about = os.path.relpath(path, os.fsencode(folder)), os.lstat(path)
            content = os.readlink(path) if stat.S_ISLNK(about.st_mode) else None
            if stat.S_ISREG(about.st_mode):
                with open(path, "rb") as file:
                    sparse = about.st_blocks * 512 < about.st_size
                    content = hashlib.file_digest(file, "md5").digest(), sparse
                links[about.st_ino].append(name)
            names = os.listxattr(path, follow_symlinks=False)
            extra = {each: os.getxattr(path, each, follow_symlinks=False) for each in names}
            owner = about.st_uid, about.st_gid
            found[name] = about.st_mode, owner, about.st_mtime_ns, content, extra
    return found, sorted(sorted(names) for names in links.values() if len(names) > 1)


def folders(service):
    """Return the folders of the service's volumes on all agents, by id."""
    role = f"{service.get('definitions/target')['name']}-role"
    there = (agent.work_dir.glob(f"volumes/roles/{role}/*") for agent in service.cluster.agents)
    return {folder.name: folder for each in there for folder in each}


def folder_of(service, name="app-0"):
    (volume,) = service.instances()[name]["volumes"]
    return folders(service)[volume["id"]]


def agent_of(service, name="app-0"):
    address = service.instances()[name]["agent"]
    return next(agent for agent in service.cluster.agents if agent.ip == address)


def move_of(service, name="app-0"):
    return next(move for move in service.get("moves")["moves"] if move["instance"] == name)


def wait_copying(service, name="app-0"):
    """Wait until bytes arrive, and return the agent that gets them."""
    move = wait_until("bytes arrive", lambda: (m := move_of(service, name))["done"] and m)
    return next(agent for agent in service.cluster.agents if agent.ip == move["target"])


def wait_ended(service, name="app-0", seconds=90):
    def ended():
        return service.answers() and (move := move_of(service, name))["phase"] in ENDED and move

    try:
        return wait_until("the move ends", ended, seconds)
    except AssertionError as error:
        raise AssertionError(f"{error}: {move_of(service, name)}\n{service.log[-5000:]}") from None


def dying_at_each_step(cluster, svc_yml, folder):
    """Return a scheduler that `move_through_deaths` can use."""
    (folder / "seen").write_text("")
    program = ("tests.cluster.dying_in_moves", str(folder / "seen"))
    return Scheduler(cluster, svc_yml, folder, program=program)


def move_through_deaths(service, name="app-0", seconds=300):
    """Order the move, and start the scheduler again whenever it has died, until it is done."""
    seen = service.log_file.parent / "seen"
    try:
        service.session.post(f"{service.url}/v1/pod/{name}/move", timeout=10)
    except OSError:
        assert service.exit_code() != 0  # it has stored the order, and died before the answer

    def ended():
        if service.has_ended:
            service.start()
        return not set(ENDED).isdisjoint(seen.read_text().split()) and service.answers()

    wait_until("the move ends", ended, seconds)
    move = wait_ended(service, name)
    assert move["phase"] == "done", f"{move}\n{service.log[-5000:]}"
    # Both proofs may arrive in one step.
    assert set(seen.read_text().split()) | {"proof"} == set(STEPS)
    return move
