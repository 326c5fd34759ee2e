"""The benchmarks' own parts: what is compared is comparable, and a missed limit shows."""

import shutil

import pytest

from benchmarks import kubernetes, workload
from benchmarks.backups import Bench, Failed
from benchmarks.contestants import operations_of_one
from benchmarks.report import Report, Row, shown, table
from benchmarks.turns import time_ratio


@pytest.mark.parametrize(
    ("value", "limit", "verdict"),
    [(1.25, 1.25, "at most 1.25"), (1.26, 1.25, "at most 1.25: **missed**"), (9.0, None, "")],
)
def test_a_value_above_its_limit_is_missed(value: float, limit: float | None, verdict: str) -> None:
    row = Row("ratio", value, limit=limit)
    assert row.cells()[-1] == verdict
    assert row.missed == ("missed" in verdict)


def test_a_value_below_its_least_is_missed() -> None:
    rows = [Row("share", value, limit=0.95, at_least=True) for value in (0.94, 0.95)]
    assert [row.cells()[-1] for row in rows] == ["at least 0.95: **missed**", "at least 0.95"]


def test_rows_need_names_of_their_own() -> None:
    with pytest.raises(ValueError, match="step, at 10"):
        Report("", [Row("step", 1, size=size) for size in (10, 20, 10)])


def test_numbers_keep_their_digits() -> None:
    assert [shown(value) for value in (0.0123, 1.0, 12.34, 1234.5)] == [
        "0.0123",
        "1.00",
        "12.3",
        "1234",
    ]


def test_a_table_is_aligned() -> None:
    assert table(("a", "long"), [("wide cell", "b")]) == (
        "| a         | long |\n| --------- | ---- |\n| wide cell | b    |"
    )


def test_the_blind_launcher_sends_what_holdfast_sends() -> None:
    operations = operations_of_one(
        workload.service(100), "http://host/executor.pyz", "0" * 64, "host"
    )
    assert [operation["type"] for operation in operations] == ["RESERVE", "CREATE", "LAUNCH"]
    (info,) = operations[2]["launch"]["task_infos"]
    assert info["agent_id"]["value"] == "@AGENT@"
    assert info["executor"]["framework_id"]["value"] == "@FRAMEWORK@"
    assert info["executor"]["command"]["uris"][0]["value"] == "http://host/executor.pyz"
    (volume,) = operations[1]["create"]["volumes"]
    ids = (
        info["task_id"]["value"],
        info["executor"]["executor_id"]["value"],
        volume["disk"]["persistence"]["id"],
    )
    assert len(set(ids)) == 3
    assert all("@ID@" in id_ for id_ in ids)


def test_the_median_of_the_ratios_counts() -> None:
    row = time_ratio("job", [5, 12, 30], [20, 10, 15], "by hand", 1.1)
    assert row.cells()[1:] == ("1.20 times as long as by hand (12.0 s)", "at most 1.1: **missed**")


@pytest.mark.parametrize("counts", [[1, 1], [1, 2], [1, 2, 0], [1, 1, 1, 1]])
def test_a_wrong_placement_has_no_rate(counts) -> None:
    assert kubernetes.rate("it", 2, dict.fromkeys("abc", 1), 3) == 1.5
    with pytest.raises(Failed, match="did not place one instance on each"):
        kubernetes.rate("it", 2, dict(zip("abcd", counts, strict=False)), 3)


@pytest.mark.slow
@pytest.mark.skipif(shutil.which("restic") is None, reason="needs restic")
def test_the_backups_that_are_measured_bring_all_data_back(tmp_path, monkeypatch):
    bench = Bench(tmp_path)
    bench.fill(1, 1)
    compared = []

    def compare(saved, restored, shallow):
        compared.append((saved.read_bytes(), restored.read_bytes()))
        return False

    monkeypatch.setattr("filecmp.cmp", compare)
    with pytest.raises(Failed, match="what was restored is not what was saved"):
        bench.by_holdfast()
    ((saved, restored),) = compared
    assert saved == restored != b""
