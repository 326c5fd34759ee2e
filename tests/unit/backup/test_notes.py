"""What commands note is bounded."""

from holdfast.agent.backup import notes


def test_lines_of_another_form_and_those_that_do_not_fit_are_left_out():
    text = f"A=1\nno note\n\nLONG={'x' * notes.MOST_BYTES}\nA=2=3\r\n1=x\nB="
    assert notes.parse(text, str) == ({"A": "2=3", "B": ""}, 3)


def test_no_part_of_a_line_is_read(tmp_path):
    (tmp_path / "notes").write_text("A=1\n" + "B=" + "x" * notes.MOST_READ)
    assert notes.read(str(tmp_path / "notes")) == "A=1\n"
