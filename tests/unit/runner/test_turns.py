"""`./test --all` runs the tests that exercise a change, within its time, and the others in turn."""

import subprocess

import pytest

from tests.runner import changes
from tests.runner.tiers import file_of, seconds
from tests.runner.turns import PIECE_SECONDS, choose, pieces

KAFKA = [f"tests/services/test_kafka.py::test_{name}" for name in (*"abcde", "no_loss")]
REDIS = [f"tests/services/test_redis.py::test_{number}" for number in range(40)]
ETCD = ["tests/services/test_etcd_cluster.py::test_it"]
CEPH = ["tests/storage/test_on_mesos.py::test_it"]
TESTS = KAFKA + REDIS + ETCD + CEPH


def choices(*changed):
    return [choose(TESTS, changed, seed, 600) for seed in range(30)]


def test_pieces_are_consecutive_tests_of_one_file():
    found = pieces(TESTS)
    assert [test for piece in found for test in piece] == TESTS
    for piece in found:
        assert len(set(map(file_of, piece))) == 1
        assert seconds(piece) <= PIECE_SECONDS or len(piece) == 1


@pytest.mark.parametrize(
    ("path", "tests"),
    [
        ("scheduler/holdfast/core/replicated/failover.py", CEPH),
        ("executor/holdfast_executor/volumes/fence_watch.py", CEPH),
        ("services/etcd/svc.yml", ETCD),
        ("tests/services/test_etcd_cluster.py", ETCD),
    ],
)
@pytest.mark.slow
def test_a_change_selects_its_tests_also_beside_a_large_group(path, tests):
    for chosen in choices(path, "services/redis/svc.yml"):
        assert set(tests) <= set(chosen)


def test_a_readme_selects_nothing():
    assert choices("README.md", "services/etcd/README.md") == choices()


@pytest.mark.parametrize("changed", [[], list(map(file_of, TESTS))], ids=["nothing", "all"])
@pytest.mark.slow
def test_every_test_has_its_turn_within_the_budget(changed):
    found = choices(*changed)
    assert set().union(*found) == set(TESTS)
    for chosen in found:
        by_file = ([one for one in chosen if file_of(one) == f] for f in set(map(file_of, chosen)))
        assert sum(map(seconds, by_file)) <= 600


def test_changes_and_the_seed_come_from_the_content_of_commits(tmp_path):
    full, shallow = tmp_path / "full", tmp_path / "shallow"

    def git(*words):
        author = ["-c", "user.name=test", "-c", "user.email=test@example.org"]
        subprocess.run(["git", *author, *words], cwd=full, check=True)

    (full / "tests").mkdir(parents=True)
    git("init")
    seeds = []
    for name in ("old", "edited", "source", "a.md", "tests/a"):
        (full / name).write_text("first")
        git("add", name)
        git("commit", "--no-gpg-sign", "-m", name)
        seeds.append(changes.seed(full))
    git("clone", "--depth=1", full.as_uri(), shallow)
    assert seeds[1] != seeds[2] == seeds[3] == seeds[4] == changes.seed(shallow)

    (full / "edited").write_text("second")
    (full / "new").touch()
    assert changes.changed_paths(full, "HEAD~3") == {"source", "a.md", "tests/a", "edited", "new"}
    assert changes.changed_paths(shallow, "HEAD~3") is None
