import pytest
from rich.console import Console

from holdfast_cli.display import output


@pytest.mark.parametrize(
    ("width", "told"),
    [
        (
            30,
            "POD   STATE\ndb-0  down\n    exit code 1: no port, and\n"
            "    nobody knows why\ndb-1  up\n",
        ),
        (
            80,
            "POD   STATE  REASON\n"
            "db-0  down   exit code 1: no port, and nobody knows why\n"
            "db-1  up\n",
        ),
    ],
)
def test_reasons_stand_below_their_rows_on_a_narrow_terminal(
    width: int, told: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(output, "console", lambda: Console(width=width))
    output.show_table(
        ("pod", "state", "reason"),
        [("db-0", "down", "exit code 1: no port, and nobody knows why"), ("db-1", "up", "")],
    )
    printed = "".join(f"{line.rstrip()}\n" for line in capsys.readouterr().out.splitlines())
    assert printed == told


@pytest.mark.parametrize("width", [40, 1000])
def test_a_long_cell_pads_no_line(width, monkeypatch, capsys):
    monkeypatch.setattr(output, "console", lambda: Console(width=width))
    rows = [("volumes grow " + 50 * "x", "why " * 60 + "so"), ("pod replace db-0", "it is lost")]
    output.show_table(("command", "reason"), rows)
    lines = capsys.readouterr().out.splitlines()
    assert [line for line in lines if line != line.rstrip() or not line] == []
    assert lines[-1].endswith("it is lost")
