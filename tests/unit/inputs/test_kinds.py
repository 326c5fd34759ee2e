"""Each kind of file, as people save it: the result of the clean file, or a useful message."""

import codecs
import re
import tracemalloc
from pathlib import Path

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.inputs import limits
from tests.sampling import examples
from tests.unit.inputs.kinds import KINDS, OPTIONS, REFUSALS, YAML


def each(name, table):
    return pytest.mark.parametrize(name, table.values(), ids=table)


def refusal(kind, folder, content):
    with pytest.raises(REFUSALS) as caught:
        kind.read(folder, content)
    return str(caught.value)


SAVED = {
    "clean": lambda text: text,
    "byte order mark": lambda text: text.encode("utf-8-sig"),
    "CR LF": lambda text: text.replace("\n", "\r\n"),
    "CR": lambda text: text.replace("\n", "\r"),
    "mixed line ends": lambda text: text.replace("\n", "\r\n", 1),
    "PowerShell": lambda text: text.replace("\n", "\r\n").encode("utf-16"),
    "UTF-16 BE": lambda text: codecs.BOM_UTF16_BE + text.encode("utf-16-be"),
    "UTF-16 without mark": lambda text: text.encode("utf-16-le"),
    "UTF-32": lambda text: text.encode("utf-32"),
    "no last newline": lambda text: text.rstrip(),
    "empty lines": lambda text: "\n" + text.replace("\n", "\n\n"),
    "spaces at the end": lambda text: text.replace("\n", "  \n"),
    "tabs at the end": lambda text: text.replace("\n", "\t\n"),
    "tabs after colons": lambda text: text.replace(": ", ":\t"),
}
TYPED = {
    "marks of documents": lambda text: f"---\n{text}...\n",
    "empty second document": lambda text: f"# title\n---\n{text}---\n",
    "quoted": lambda text: re.sub(r"(?m): ([^#\n]+)$", r': "\1"', text),
    "four spaces": lambda text: text.replace("  ", "    "),
}


@each("kind", KINDS)
@each("save", SAVED)
def test_any_way_to_save_it_gives_the_same(kind, save, tmp_path):
    assert kind.read(tmp_path, save(kind.text)) == kind.result


@each("kind", YAML)
@each("retype", TYPED)
def test_any_way_to_write_yaml_gives_the_same(kind, retype, tmp_path):
    assert kind.read(tmp_path, retype(kind.text)) == kind.result


@each("kind", KINDS)
def test_latin_1_is_refused_with_its_line(kind, tmp_path):
    line = kind.text[: kind.text.index("é")].count("\n") + 1
    message = refusal(kind, tmp_path, kind.text.encode("latin-1"))
    assert re.search(f"file:{line}: is not UTF-8 .*Latin-1.*save the file as UTF-8", message)


@each("kind", YAML)
@pytest.mark.parametrize(
    ("line", "words"),
    [
        ("\tkey: 1", "indented with a tab, .* indent with spaces"),
        ("<<<<<<< HEAD\n=======", "merge conflict"),
        ("```", "code block in Markdown"),
        ("key: @daily", "put the value in quotes"),
        ("key: */5 * * * *", "put the value in quotes"),
        ("key: *hunter2", "put the value in quotes"),
        ("key: a: b", "if a value has `: `"),
        ("key: 'it's'", "write a quote in it twice"),
        ('key: "open\n\nother: 1', "close the quotes that begin here"),
        ('key: "C:\\Users"', "use single quotes"),
        ('key: "\\UFFFFFFFF"', "use single quotes"),
        ("key:1\nother: 2", "space after the colon"),
        ("key: \x1b[0m", "U\\+001B"),
        ("k\0e\0y\0", "a part of it is UTF-16"),
        ("\xa0\xa0key: 1", "no-break space"),
        ("---\nkey: 1", "a file has one document"),
    ],
)
def test_a_mistake_in_yaml_has_its_line_and_remedy(kind, line, words, tmp_path):
    number = kind.text.count("\n") + 1
    message = refusal(kind, tmp_path, f"{kind.text}{line}\n")
    assert re.search(f"file:{number}: .*{words}", message), message
    assert "hunter2" not in message


@each("kind", YAML)
@pytest.mark.parametrize(("colon", "words"), [(":\xa0", "no-break space"), (":", "a space after")])
def test_a_colon_without_a_real_space(kind, colon, words, tmp_path):
    assert words in refusal(kind, tmp_path, kind.text.replace(": ", colon, 1))


@each("kind", YAML)
def test_a_key_given_twice_is_refused_with_both_lines(kind, tmp_path):
    second, key = kind.text.count("\n") + 1, kind.text.partition(":")[0]
    message = refusal(kind, tmp_path, kind.text * 2)
    assert f"file:{second}: {key}: is set twice, first in line 1; remove one" in message


@pytest.mark.parametrize(
    ("line", "words"),
    [
        ('"a": 1,}', "remove the comma"),
        ("// note\n}", "no comments"),
        ("'a': 1}", "double quotes"),
        ("\u201ca\u201d: 1}", "typographic"),
        ('"a": True}', "small letters"),
        ('"a": 1GB}', "a unit in double quotes"),
        ('"a": 1 "b": 2}', "missing comma"),
        ('"a": "C:\\Users"}', "write a backslash as"),
        ('"a": NaN}', "not finite"),
        pytest.param(f'"a": {"9" * 5000}}}', "too large", id="digits"),
        ('"a": "\\ud800"}', "half a character"),
        ('"a": 1', "ends too early"),
    ],
)
def test_a_mistake_in_json_has_its_line_and_remedy(line, words, tmp_path):
    assert re.search(f"file:2: .*{words}", refusal(OPTIONS, tmp_path, f"{{\n{line}"))


def test_of_an_option_given_twice_the_last_still_counts(tmp_path, capsys):
    text = '{"a": [{"b": 1}, {"b": 2,\n\t"b": 3}]}'
    assert OPTIONS.read(tmp_path, text) == {"a": [{"b": 1}, {"b": 3}]}
    (warning,) = capsys.readouterr().err.splitlines()
    assert "file:2: a.1.b: is set twice, and the one in line 1 is ignored" in warning


@each("kind", KINDS)
def test_three_gigabytes_are_refused_without_reading_them(kind, tmp_path):
    with (tmp_path / "file").open("wb") as file:
        file.truncate(3 * 2**30)
    tracemalloc.start()
    try:
        with pytest.raises(REFUSALS, match=f"at most {kind.limit.characters} characters"):
            kind.reader(tmp_path / "file")
        assert tracemalloc.get_traced_memory()[1] < 40 * 2**20
    finally:
        tracemalloc.stop()


@each("kind", {**YAML, "options": OPTIONS})
def test_depth_and_values_are_limited(kind, tmp_path):
    assert f"at most {kind.limit.levels} levels" in refusal(kind, tmp_path, "[" * 100_000)
    many = f"[{'1,' * kind.limit.values}1]"
    assert f"at most {kind.limit.values} values" in refusal(kind, tmp_path, many)


@each("kind", YAML)
@pytest.mark.parametrize("form", ["[*a{0}, *a{0}]", "{{<<: [*a{0}, *a{0}] }}"])
def test_aliases_cannot_multiply(kind, form, tmp_path):
    text = "a0: &a0 {b: 1}\n" + "".join(
        f"a{n + 1}: &a{n + 1} {form.format(n)}\n" for n in range(60)
    )
    assert "an alias (*) counts like" in refusal(kind, tmp_path, text)


def test_the_manual_has_every_limit():
    page = (Path(__file__).parents[3] / "docs/understand/limits.md").read_text()
    known = [each for each in vars(limits).values() if isinstance(each, limits.Limit)]
    assert len(known) > 5
    for _, *numbers in known:
        size, values, levels = (f"{number:,}" if number else "-" for number in numbers)
        assert f"| {size} characters | {values} | {levels} |" in page


PIECES = st.binary(max_size=3) | st.sampled_from(
    [*(bytes([byte]) for byte in b"\n\r\t\0:-[]{}&*!|>'\"%@#=\\, "), b"<<: ", b'"\\0"', b"---\n"]
)


@each("kind", KINDS)
@examples(60)
@given(edits=st.lists(st.tuples(st.integers(0, 300), st.integers(0, 9), PIECES), max_size=4))
def test_a_damaged_file_is_read_or_refused_by_name(kind, edits, tmp_path_factory):
    content, folder = kind.text.encode(), tmp_path_factory.mktemp("damaged")
    for at, length, piece in edits:
        at %= len(content) + 1
        content = content[:at] + piece + content[at + length :]
    try:
        outcome = kind.read(folder, content)
    except REFUSALS as error:
        outcome = error
    assert type(outcome) is type(kind.result) or str(folder) in str(outcome)
