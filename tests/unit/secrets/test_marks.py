"""Marks tell whether a secret has changed, and nothing else."""

from holdfast.secrets.marks import Marks
from holdfast.secrets.store import SecretStore


def marks_in(folder, **environment):
    return Marks(SecretStore(folder, environment))


def test_the_next_process_has_the_same_mark_only_for_the_same_writing(tmp_path):
    for name in ("a", "b"):
        (tmp_path / name).write_text("the same value")
    first = marks_in(tmp_path).look(["a", "b"], 1.0)
    assert first["a"] != first["b"]
    assert marks_in(tmp_path).look(["a", "b"], 2.0) == first
    (tmp_path / "a").write_text("another value, which is longer")
    assert marks_in(tmp_path).look(["a"], 3.0)["a"] != first["a"]


def test_a_value_keeps_its_marks_until_another_one_was_seen(tmp_path):
    file, marks = tmp_path / "a", marks_in(tmp_path)
    file.write_text("one")
    (first,) = marks.look(["a"], 1.0)["a"]
    file.unlink()
    assert marks.look(["a"], 2.0) == {"a": (first,)}
    file.write_text("one\n")
    assert first in marks.look(["a"], 3.0)["a"]
    marks.handed_out("a", b"another one, between two looks")
    file.write_text("one")
    assert len(marks.look(["a"], 4.0)["a"]) == 1


def test_a_variable_has_a_mark_of_its_own_in_each_process():
    one, other = (marks_in(None, HOLDFAST_SECRET_A="value") for _ in range(2))
    assert one.look(["a", "missing"], 1.0) == one.look(["a"], 2.0) != other.look(["a"], 3.0)
