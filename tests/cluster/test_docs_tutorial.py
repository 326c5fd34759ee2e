"""Runs the commands of the tutorial as a reader pastes them, and compares what they print.

Blocks are marked as in `test_docs`; `run and fail: CODE` expects that exit code. Indented lines
after a block are lines of its output, in order. In them, `...` stands for any text.
"""

import os
import re
import signal
from collections.abc import Iterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests import collecting
from tests.cluster.running_service import wait_until
from tests.cluster.test_docs import BLOCK, ROOT, VOLUME, Block, Reader, blocks

PAGE = (ROOT / "docs" / "start/tutorial.md").read_text()


def steps(page: str) -> Iterator[tuple[Block, list[str]]]:
    """Yield each block with the lines of output that the page shows after it."""
    between = BLOCK.split(page)[BLOCK.groups + 1 :: BLOCK.groups + 1]
    for block, text in zip(collecting.some(blocks(page), "commands"), between, strict=True):
        yield block, re.findall(r"(?m)^    (\S.*)", text)


def missing(shown: list[str], output: str) -> list[str]:
    """Return the shown lines that the output lacks. The width of columns does not count."""
    lines = (" ".join(line.split()) for line in output.splitlines())
    patterns = {
        line: ".*".join(map(re.escape, " ".join(line.split()).split("..."))) for line in shown
    }
    return [line for line in shown if not any(re.fullmatch(patterns[line], each) for each in lines)]


def paste(reader: Reader, folder: Path, block: Block) -> str:
    """Run the block in the folder, check its exit code, and return its output."""
    how, _, argument = block.how.partition(": ")
    code = f"cd '{folder}'\n{block.code}"
    if how == "run until":
        wait_until(f"{argument!r} from {block.code}", lambda: argument in reader.run(code).stdout)
    else:
        assert how in ("run", "run and fail"), block.how
    result = reader.run(code)
    output = result.stdout + result.stderr
    assert result.returncode == (int(argument) if how == "run and fail" else 0), code + output
    return output


@pytest.fixture
def folder(tmp_path: Path) -> Path:
    empty = tmp_path / "notes"
    empty.mkdir()
    return empty


@pytest.fixture
def reader(tmp_path: Path, folder: Path) -> Iterator[Reader]:
    one = Reader(tmp_path)
    yield one
    with suppress(FileNotFoundError, ProcessLookupError):  # it has ended, or never started
        scheduler = int((folder / "scheduler.pid").read_text())
        if Path(f"/proc/{scheduler}/cwd").readlink() == folder:
            os.kill(scheduler, signal.SIGTERM)
    one.close()


def test_output_that_differs_from_the_page_is_found() -> None:
    assert missing(["a  ...  c", "d"], "a b c\nx\nd") == []
    assert missing(["a  ...  c", "d"], "a b c\ndd") == ["d"]
    assert missing(["a", "b"], "b\na") == ["b"]


@pytest.mark.slow
def test_the_tutorial_does_what_it_says(reader: Reader, folder: Path) -> None:
    def ask(command: str) -> str:
        return paste(reader, folder, Block("run", command))

    checked = set()
    for block, shown in steps(PAGE):
        if block.how.startswith("run elsewhere: "):
            continue
        refused = block.how.startswith("run and fail: ")
        task = "holdfast pod info node-0 | grep -o 'node-0-server__[0-9a-f-]*' | sort -u"
        before = ask(task) if refused else ""
        output = paste(reader, folder, block)
        assert not missing(shown, output), block.code + output
        if refused:
            assert before, "node-0 has a task"
            assert ask(task) == before, "node-0 keeps running"
            checked.add("refusal")
        if "pod restart node-0 --watch" in block.code:
            assert len(VOLUME.findall(ask("holdfast volumes list"))) == 1, "the volume is the same"
            checked.add("restart")
        if "printenv POD_PEERS" in block.code:
            assert ask("holdfast exec node-0 -- printenv POD_PEERS").strip() == ""
            assert len(set(re.findall(r"[\d.]+:7070", ask("holdfast endpoints http")))) == 3
            checked.add("peers")
        if "backup verify" in block.code:
            ask("holdfast health")
            checked.add("health")
    assert checked == {"restart", "peers", "refusal", "health"}
    assert list(folder.glob("archive/**/snapshots/*")), "the backup stays in the folder"
