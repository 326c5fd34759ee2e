"""Downloads from real HTTP servers into a real cache: only a proven file reaches the sandbox."""

import gzip
import itertools
import os
import subprocess
import tempfile
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from pathlib import Path

import pytest

from holdfast_executor.contract import DOWNLOADS_LABEL, FETCHED_FOLDER, report
from holdfast_executor.contract.causes import CAUSES_LABEL
from holdfast_executor.contract.downloads import ENV_CACHE_DIR, ENV_CACHE_MB, Download, encode
from holdfast_executor.downloads import FAILED, FULL, cache, main, proof, runner, source
from holdfast_executor.reactor import Reactor
from tests.file_server import FileServer, begin, redirect, sha256, sha512
from tests.unit.executor.fake_agent import eventually
from tests.unit.executor.test_unpack import tar

FILE = gzip.compress(bytes(range(256)) * 40, mtime=0)
OTHER = gzip.compress(b"another release", mtime=0)
PAGE = b"\n<!DOCTYPE html><title>Sign in</title>"
NAME, PATH = "db.gz", "/db.gz"
PROVEN = {"sha256": sha256(FILE)}


class Machine:
    """Starts instances, each in a new sandbox. `said` is what the last one has said."""

    def __init__(self, folder):
        self.folder, self.said = folder, []
        self.environment = {ENV_CACHE_DIR: str(folder)}
        self.cache = folder / f"holdfast-cache-{os.geteuid()}"

    def start(self, uri, name=NAME, fetched=None, **keys):
        """Return the file in the sandbox; None if the start has failed."""
        sandbox = Path(tempfile.mkdtemp(dir=self.folder))
        target = sandbox / FETCHED_FOLDER / "0" / name
        if fetched is not None:
            target.parent.mkdir(parents=True)
            target.write_bytes(fetched)
        said = self.said = []
        wanted = [Download(0, name, uri, **keys)]
        if not main.fetch_all(str(sandbox), wanted, self.environment, lambda *x: said.append(x)):
            assert fetched is not None or not [p for p in sandbox.rglob("*") if p.is_file()]
            return None
        assert [path for path in sandbox.rglob("*") if path.is_file()] == [target]
        return target.read_bytes()

    @property
    def text(self):
        return "\n".join(text for _, text in self.said)

    def cached(self):
        return {path.name for path in self.cache.iterdir() if len(path.name) == 64}


@pytest.fixture
def machine(tmp_path, monkeypatch):
    for name in [name for name in os.environ if name.lower().endswith("_proxy")]:
        monkeypatch.delenv(name)
    monkeypatch.setattr(cache, "LEFT_FREE", 0)
    monkeypatch.setattr(main, "ASK_SECONDS", 30)
    return Machine(tmp_path)


@pytest.fixture
def serve():
    with ExitStack() as servers:
        yield lambda answer=FILE, **more: servers.enter_context(FileServer({PATH: answer}, **more))


def hangs(server):
    server.files[PATH] = lambda handler: server.stopped.wait()
    return server


def cut_off(handler):
    begin(handler, 200, {"Content-Length": len(FILE)})
    handler.wfile.write(FILE[:20])


def cut_off_without_length(handler):
    begin(handler, 200)
    handler.wfile.write(FILE[:-4])


def held_back(go):
    def answer(handler):
        begin(handler, 200, {"Content-Length": len(FILE)})
        handler.wfile.write(FILE[:20])
        go.wait(20)
        handler.wfile.write(FILE[20:])

    return answer


KINDS = [PROVEN, {"sha512": sha512(FILE)}, {}]


@pytest.mark.parametrize(("first", "later"), list(itertools.product(KINDS, KINDS)))
def test_after_one_start_no_server_is_needed_whichever_checksum_comes_or_goes(
    machine, serve, first, later
):
    server = serve()
    assert machine.start(server.url + PATH, **first) == FILE
    server.stop()
    assert machine.start(server.url + PATH, **later) == FILE
    assert machine.cached() == {sha256(FILE)}


@pytest.mark.parametrize("checksum", KINDS[:2])
def test_a_proven_file_is_asked_for_once_at_each_address(machine, serve, checksum):
    uris = [(server := serve()).url + PATH, (other := serve()).url + PATH]
    assert [machine.start(uri, **checksum) for uri in uris * 2] == [FILE] * 4
    assert (len(server.requests), len(other.requests)) == (1, 1)


@pytest.mark.parametrize("checksum", KINDS[:2])
def test_a_new_release_with_the_former_checksum_is_not_the_former_file(machine, serve, checksum):
    former, new = serve(), serve(OTHER)
    machine.start(former.url + PATH, **checksum)
    former.stop()
    assert machine.start(new.url + PATH, **checksum) is None
    assert f"{new.host}: wrong sha" in machine.said[-1][1]
    assert machine.start(former.url + PATH, **checksum) == FILE


@pytest.mark.parametrize("checksum", KINDS[:2])
def test_a_proven_file_stays_when_its_address_gives_others_a_new_one(machine, serve, checksum):
    server = serve()
    machine.start(server.url + PATH, **checksum)
    server.files[PATH] = OTHER
    assert machine.start(server.url + PATH) == OTHER
    server.stop()
    assert machine.start(server.url + PATH, **checksum) == FILE


def test_a_new_checksum_is_never_given_the_former_file(machine, serve):
    server = serve()
    machine.start(server.url + PATH)
    assert machine.start(server.url + PATH, sha512=sha512(OTHER)) is None
    assert f"wrong sha512 ({sha512(FILE)[:12]}" in machine.said[-1][1]
    assert machine.start(server.url + PATH, sha256=sha256(FILE), sha512=sha512(OTHER)) is None
    server.files[PATH] = OTHER
    assert machine.start(server.url + PATH, sha512=sha512(OTHER)) == OTHER


@pytest.mark.parametrize("checksum", KINDS)
@pytest.mark.parametrize("damaged", [b"", FILE[:-1], OTHER])
def test_a_damaged_copy_is_never_used(machine, serve, checksum, damaged):
    server = serve()
    machine.start(server.url + PATH, **checksum)
    (machine.cache / sha256(FILE)).write_bytes(damaged)
    assert machine.start(server.url + PATH, **checksum) == FILE
    assert (machine.cache / sha256(FILE)).read_bytes() == FILE
    (machine.cache / sha256(FILE)).write_bytes(damaged)
    server.stop()
    assert machine.start(server.url + PATH, **checksum) is None
    assert "is not used: its content has changed" in machine.text


@pytest.mark.parametrize("record", ["", "[]", '{"sha256": "../x", "validators": {}}', "[" * 9999])
def test_what_a_power_cut_has_left_does_no_harm(machine, serve, record):
    server = serve()
    machine.start(server.url + PATH)
    (machine.cache / "part").write_bytes(b"half")
    for path in machine.cache.glob("*.json"):
        path.write_text(record)
    assert machine.start(server.url + PATH) == FILE
    server.stop()
    assert machine.start(server.url + PATH) == FILE
    assert not (machine.cache / "part").exists()


def test_each_bad_mirror_is_passed_and_named(machine, serve):
    down = serve()
    bad = {
        serve(None): "HTTP 404 Not Found",
        serve(PAGE): "wrong sha256",
        serve(OTHER): "wrong sha256",
        serve(cut_off): f"the connection ended after 20 of {len(FILE)} bytes",
        serve(redirect(PATH)): "more than 10 redirects",
        serve(redirect(f"file://{__file__}")): "it redirects to an address that is neither",
        serve(lambda handler: handler.wfile.write(b"hello\r\n")): "its answer is not HTTP",
        down: "Connection refused",
    }
    origin = serve(redirect(serve().url + PATH))
    down.stop()
    mirrors = tuple(server.url + PATH for server in bad)
    assert machine.start(origin.url + PATH, mirrors=mirrors, **PROVEN) == FILE
    for server, why in bad.items():
        assert f"{server.host}: {why}" in machine.text
    assert machine.cached() == {sha256(FILE)}


def test_a_server_that_hangs_is_given_up(machine, serve, monkeypatch):
    monkeypatch.setattr(source, "SILENT_SECONDS", 0.2)
    origin, go = hangs(serve()), threading.Event()
    mirror = serve(held_back(go))
    assert machine.start(origin.url + PATH, mirrors=(mirror.url + PATH,), **PROVEN) is None
    go.set()
    assert machine.said[-1][1].count(" 0.2 s") == 2


def test_a_good_mirror_spares_the_origin(machine, serve):
    origin, mirror = serve(), serve()
    assert machine.start(origin.url + PATH, mirrors=(mirror.url + PATH,), **PROVEN) == FILE
    assert not origin.requests


def test_the_file_of_a_mirror_is_not_what_its_address_gives_to_others(machine, serve):
    origin, mirror = serve(None), serve()
    for _ in range(2):
        assert machine.start(origin.url + PATH, mirrors=(mirror.url + PATH,), **PROVEN) == FILE
        assert machine.start(origin.url + PATH) is None
    assert len(mirror.requests) == 1


def test_a_slow_mirror_is_left_and_is_the_last_resort(machine, serve, monkeypatch):
    monkeypatch.setattr(source, "SLOW_SECONDS", 0)
    monkeypatch.setattr(source, "SLOW_RATE", float("inf"))
    monkeypatch.setattr(source, "MB", 16)
    origin, mirror = serve(None), serve()
    assert machine.start(origin.url + PATH, mirrors=(mirror.url + PATH,), **PROVEN) == FILE
    assert f"{mirror.host}: too slow" in machine.text
    assert (len(mirror.requests), len(origin.requests)) == (2, 1)


def test_progress_is_told(machine, serve, monkeypatch):
    monkeypatch.setattr(main, "REPORT_SECONDS", 0)
    server = serve(bytes(3 << 19))
    machine.start(server.url + PATH, name="db")
    assert f"downloading db from {server.host}: 1.5 of 1.5 MB" in machine.text


def test_without_a_checksum_a_changed_file_is_taken_and_an_unchanged_one_is_not_sent(
    machine, serve
):
    server = serve()
    assert [machine.start(server.url + PATH) for _ in range(3)] == [FILE] * 3
    assert len(server.sent) == 1
    server.files[PATH] = OTHER
    assert machine.start(server.url + PATH) == OTHER
    server.stop()
    assert machine.start(server.url + PATH) == OTHER


def test_without_a_checksum_or_etag_an_older_file_that_is_put_back_is_taken(machine, serve):
    def dated(content, day):
        def answer(handler):
            if int(handler.headers.get("If-Modified-Since", "Day, 0").split()[1]) >= day:
                begin(handler, 304)
                return
            time = f"Day, {day} Dec 2026 00:00:00 GMT"
            begin(handler, 200, {"Content-Length": len(content), "Last-Modified": time})
            handler.wfile.write(content)

        return answer

    server = serve(dated(OTHER, 20))
    assert machine.start(server.url + PATH) == OTHER
    server.files[PATH] = dated(FILE, 10)
    assert machine.start(server.url + PATH) == FILE
    server.files[PATH] = dated(OTHER, 10)
    assert machine.start(server.url + PATH) == FILE, "with the same time it is not read again"


@pytest.mark.parametrize("answer", [None, PAGE, b"", cut_off, cut_off_without_length, "hangs"])
def test_without_a_checksum_nothing_bad_is_cached_or_replaces_the_copy(
    machine, serve, monkeypatch, answer
):
    server = serve(answer if answer != "hangs" else None)
    assert machine.start(server.url + PATH) is None
    assert not machine.cached()
    server.files[PATH] = FILE
    machine.start(server.url + PATH)
    server.files[PATH] = answer
    if answer == "hangs":
        monkeypatch.setattr(main, "ASK_SECONDS", 0.05)
        hangs(server)
    assert machine.start(server.url + PATH) == FILE
    assert "the cached copy is used" in machine.text


@pytest.mark.parametrize("size", [1024, 1100, 1540, 2048])
def test_without_a_checksum_a_tar_is_taken_only_with_its_end(machine, serve, tmp_path, size):
    """Elsewhere tasks started with half of their files (hashicorp/nomad 16251)."""
    tar(tmp_path / "two.tar", {"first": "1" * 100, "second": "2" * 100}, "w")
    whole = (tmp_path / "two.tar").read_bytes()
    assert machine.start(serve(whole[:size]).url + PATH, name="two.tar") is None
    assert machine.start(serve(whole).url + PATH, name="two.tar") == whole


@pytest.mark.parametrize(("name", "taken"), [("a.jar", None), ("a.tgz", None), ("a.html", PAGE)])
def test_a_web_page_is_taken_only_by_that_name(machine, serve, name, taken):
    assert machine.start(serve(PAGE).url + PATH, name=name) == taken


def test_credentials_go_to_their_own_server_alone_and_are_never_told(machine, serve):
    other = serve(None)
    server = serve(redirect("/again"))
    server.files["/again"] = redirect(f"{other.url}{PATH}?signed=MARK")
    assert machine.start(f"http://MARK:MARK%2F@{server.host}{PATH}?s=MARK ü") is None
    logins = [headers["Authorization"] for _, headers in (*server.requests, *other.requests)]
    assert logins == ["Basic TUFSSzpNQVJLLw==", "Basic TUFSSzpNQVJLLw==", None]
    assert f"{server.host}: HTTP 404 Not Found from {other.host}" in machine.said[-1][1]
    assert "MARK" not in machine.text
    other.files[PATH] = FILE
    assert machine.start(f"http://MARK:MARK@{server.host}{PATH}?s=MARK") == FILE
    assert not [p for p in machine.cache.iterdir() if b"MARK" in p.read_bytes() + bytes(p)]
    assert "MARK" not in machine.text


def test_a_proxy_is_used_unless_it_is_excluded(machine, serve, monkeypatch):
    proxy, server = serve(), serve(OTHER)
    proxy.files[server.url + PATH] = FILE
    monkeypatch.setenv("http_proxy", proxy.url)
    assert machine.start(server.url + PATH) == FILE
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    assert machine.start(server.url + PATH) == OTHER


def test_https_needs_a_known_authority_and_is_left_only_with_a_checksum(
    machine, serve, monkeypatch, tmp_path
):
    pair = tmp_path / "certificate.pem", tmp_path / "key.pem"
    command = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=files"]
    command += ["-addext", "subjectAltName=IP:127.0.0.1", "-out", pair[0], "-keyout", pair[1]]
    subprocess.run(command, check=True, capture_output=True)
    uri = serve(redirect(serve().url + PATH), tls=pair).url + PATH
    assert machine.start(uri, **PROVEN) is None
    assert "its certificate is not trusted" in machine.text
    monkeypatch.setenv("SSL_CERT_FILE", str(pair[0]))
    assert machine.start(uri) is None
    assert "from https to http" in machine.text
    assert machine.start(uri, **PROVEN) == FILE


def test_what_the_agent_has_fetched_is_proven_and_cached(machine, serve):
    server = serve(None)
    for uri in ("/opt/db.gz", server.url + PATH):
        assert machine.start(uri, fetched=OTHER, **PROVEN) is None
        assert "wrong sha256" in machine.text
        assert machine.start(uri, fetched=FILE, **PROVEN) == FILE
    assert machine.start(server.url + PATH, **PROVEN) == FILE
    assert not server.requests


def test_instances_that_start_together_download_once(machine, serve):
    go = threading.Event()
    server = serve(held_back(go))
    machines = [Machine(machine.folder) for _ in range(3)]
    with ThreadPoolExecutor() as pool:
        starts = [pool.submit(each.start, server.url + PATH, **PROVEN) for each in machines]
        waiting = lambda: sum("waiting for" in each.text for each in machines)  # noqa: E731
        eventually(lambda: waiting() == 2, "two instances that wait")
        go.set()
    assert [start.result() for start in starts] == [FILE] * 3
    assert len(server.requests) == 1


def test_an_instance_that_hangs_is_not_waited_for(machine, serve, monkeypatch):
    monkeypatch.setattr(cache, "STUCK_SECONDS", 0)
    server = serve(None)
    machine.start(server.url + PATH, **PROVEN)
    (lock,) = machine.cache.glob("*.lock")
    with cache.open_cache(machine.environment).lock(lock.stem, lambda: None):
        assert machine.start(server.url + PATH, **PROVEN) is None
        assert "waiting for" in machine.text
        assert "HTTP 404" in machine.said[-1][1]
        assert machine.start(server.url + PATH, mirrors=(serve().url + PATH,), **PROVEN) == FILE
        assert "waiting for" not in machine.text


def test_the_longest_unused_files_are_evicted_and_never_one_in_use(machine, serve):
    machine.environment[ENV_CACHE_MB] = "1"
    server = serve()
    files = [bytes([number]) * 500_000 for number in range(4)]

    def start(number):
        server.files[f"/{number}"] = files[number]
        assert machine.start(f"{server.url}/{number}", name="db") == files[number]
        return sorted(map([sha256(each) for each in files].index, machine.cached()))

    assert [start(0), start(1), start(2)] == [[0], [0, 1], [0, 1]]
    assert f"Raise {ENV_CACHE_MB}" in machine.text
    os.utime(machine.cache / sha256(files[0]), (2, 2))
    os.utime(machine.cache / sha256(files[1]), (1, 1))
    assert [start(2), start(0), start(3)] == [[0, 2], [0, 2], [0, 2]]
    assert len(list(machine.cache.glob("*.json"))) == 2


def test_a_full_disk_is_not_filled_further(machine, serve, monkeypatch):
    server = serve()
    monkeypatch.setattr(cache, "LEFT_FREE", 1 << 60)
    real = os.statvfs(machine.folder)
    almost_full = os.statvfs_result((*real[:2], 1 << 40, *real[3:]))
    monkeypatch.setattr(os, "statvfs", lambda path: almost_full)
    assert machine.start(server.url + PATH, **PROVEN) == FILE
    assert "is not cached" in machine.text
    assert "is almost full" in machine.text
    unused, used = machine.cache / sha256(b"1"), machine.cache / sha256(b"2")
    unused.touch()
    used.touch()
    os.utime(unused, (1, 1))
    monkeypatch.setattr(proof, "RESERVE", 1 << 60)
    assert machine.start(server.url + PATH, **PROVEN) is None
    assert machine.said[-1][0] == FULL
    assert machine.cached() == {used.name}


@pytest.mark.parametrize("taken", ["a link", "a file", "open to all", "another user's"])
def test_a_folder_that_others_could_have_filled_is_not_the_cache(machine, serve, taken):
    server, folder = serve(), machine.folder / "filled"
    machine.start(server.url + PATH)
    if taken == "a link":
        machine.cache.rename(folder)
        machine.cache.symlink_to(folder)
    elif taken == "a file":
        machine.cache.rename(folder)
        machine.cache.touch()
    elif taken == "open to all":
        machine.cache.chmod(0o777)
    elif os.geteuid() == 0:
        os.chown(machine.cache, 65534, 65534)
    else:
        pytest.skip("needs root")
    server.files[PATH] = None
    assert machine.start(server.url + PATH) is None
    server.files[PATH] = OTHER
    assert machine.start(server.url + PATH) == OTHER
    server.stop()
    assert machine.start(server.url + PATH) == OTHER


@pytest.mark.parametrize(
    "wrong", [{ENV_CACHE_DIR: "/no/such/folder"}, {ENV_CACHE_DIR: "here"}, {ENV_CACHE_MB: "1 GB"}]
)
def test_without_a_cache_it_starts_and_says_so(machine, serve, wrong):
    machine.environment |= wrong
    assert machine.start(serve().url + PATH, **PROVEN) == FILE
    assert "nothing is cached" in machine.text
    assert next(iter(wrong)) in machine.text


def test_a_running_executor_keeps_its_files_in_use(machine, serve):
    machine.start(serve().url + PATH, sha512=sha512(FILE))
    kept = [path for path in machine.cache.iterdir() if path.suffix != ".lock"]
    warnings = []
    running = runner.DownloadRunner(Reactor(), print, print, warnings.append, print)
    running._read("".join(f"{word} {text}\n" for word, text in machine.said).encode())
    for path in kept:
        os.utime(path, (1, 1))
    running._renew()
    assert [path.stat().st_mtime > 1 for path in kept] == [True] * 3
    assert not warnings
    kept[0].unlink()
    running._renew()
    assert ["may have to download again" in text for text in warnings] == [True]


def test_a_failure_names_its_own_address_first(machine, serve):
    origin, mirror = serve(None), serve(OTHER)
    assert machine.start(origin.url + PATH, mirrors=(mirror.url + PATH,), **PROVEN) is None
    word, text = machine.said[-1]
    assert word == FAILED
    assert text.startswith(f"cannot fetch db.gz: {origin.host}: HTTP 404 Not Found; {mirror.host}:")


# With a real executor


@pytest.fixture
def start(agent, start_executor, tmp_path):
    def begin_with(*downloads, **options):
        agent.labels = [{"key": DOWNLOADS_LABEL, "value": encode(downloads)}]
        return start_executor(**{ENV_CACHE_DIR: str(tmp_path), **options})

    return begin_with


def test_all_tasks_get_the_files_in_the_order_of_uris(agent, start, serve, tmp_path):
    def before(sandbox):
        (sandbox / FETCHED_FOLDER / "0").mkdir(parents=True)
        members = {"run": "echo plain", "more": "echo more", f"{FETCHED_FOLDER}/1/db.tgz": "x"}
        tar(sandbox / FETCHED_FOLDER / "0" / "plain.tgz", members)

    tar(tmp_path / "db.tgz", {"run": "echo proven", "../outside": ""})
    content = (tmp_path / "db.tgz").read_bytes()
    server = serve(content)
    uri = f"http://me:MARK@{server.host}{PATH}"
    executor = start(Download(1, "db.tgz", uri, sha256(content)), before=before)
    executor.launch("sh run; env > variables", "t1")
    executor.launch("sh more", "t2")
    assert executor.wait() == 0
    assert sorted(executor.read("stdout").split()) == ["more", "proven"]
    assert agent.status("TASK_STARTING")["message"] == f"downloading db.tgz from {server.host}"
    assert "MARK" not in f"{executor.read('stderr')}{executor.read('variables')}{agent.updates}"
    assert not (tmp_path / "outside").exists()


def test_a_wrong_file_is_not_unpacked_and_nothing_runs(agent, start, serve):
    executor = start(Download(0, NAME, serve(OTHER).url + PATH, **PROVEN))
    executor.launch("touch ran")
    failed = agent.status("TASK_FAILED")
    assert "wrong sha256" in failed["message"]
    assert failed["labels"]["labels"] == [{"key": CAUSES_LABEL, "value": "fetch_failed"}]
    assert executor.wait() == 0
    assert not {"ran", "db", NAME} & set(os.listdir(executor.sandbox))


@pytest.mark.slow
@pytest.mark.parametrize(
    ("variables", "warning"),
    [({}, ""), ({ENV_CACHE_MB: "0"}, ""), ({ENV_CACHE_DIR: "/no/such"}, "nothing is cached")],
)
def test_a_task_warns_if_its_next_start_needs_a_server(agent, start, serve, variables, warning):
    executor = start(Download(0, NAME, serve().url + PATH), **variables)
    check = {"type": "COMMAND", "command": {"command": {"value": "true"}}, "delay_seconds": 0}
    executor.launch("sleep 600", check=check)
    agent.status("TASK_RUNNING")
    agent.cut()  # it reports at once when it has subscribed again
    checks = eventually(lambda: [c for m in agent.messages if (c := report.decode(m).checks)], "it")
    assert checks[0]["t1"][report.READINESS].warnings.partition(",")[0] == warning


def test_a_kill_ends_the_download(agent, start, serve):
    server = hangs(serve())
    executor = start(Download(0, NAME, server.url + PATH))
    executor.launch("true")
    eventually(lambda: server.requests, "the request")
    agent.kill("t1")
    assert "killed while waiting for fetched files" in agent.status("TASK_KILLED")["message"]
    assert executor.wait() == 0
    eventually(lambda: not executor.members(), "nothing is left")
