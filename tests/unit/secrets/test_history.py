"""Which value of a secret a launch got."""

from holdfast.core.shortage import secret_version_at
from holdfast.secrets.history import MOST_VERSIONS, History
from holdfast.secrets.store import SecretStore


def test_launches_are_known_from_when_the_file_was_written(tmp_path):
    file, history = tmp_path / "a", History(SecretStore(tmp_path, {}))
    file.write_text("first")
    written = file.stat().st_ctime
    history.look(["a", "missing"], written + 100)
    assert history.changed == {}
    for seconds, value in ((200, "second"), (300, "first")):
        file.write_text(value)
        history.look(["a"], written + seconds)
    before, first, second, again = (
        secret_version_at(history.changed["a"], written + seconds) for seconds in (-1, 1, 200, 301)
    )
    assert before is None
    assert None is not first == again != second


def test_a_secret_that_changes_all_the_time_takes_bounded_memory(tmp_path):
    history = History(SecretStore(tmp_path, {}))
    for number in range(MOST_VERSIONS + 5):
        (tmp_path / "a").write_text(str(number))
        history.look(["a"], number)
    assert len(history.changed["a"]) == MOST_VERSIONS
    assert secret_version_at(history.changed["a"], 2) is None
