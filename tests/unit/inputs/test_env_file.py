"""Files of variables: values stay as they always were, and doubtful ones get a warning."""

import os

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.backup.repositories import read_repositories
from holdfast.inputs.env_file import env_line, parse_env
from holdfast.inputs.problems import InputError
from tests.sampling import examples


def parsed(text):
    warnings = []
    return parse_env(text, "a.env", warnings.append), list(map(str, warnings))


@pytest.mark.parametrize(
    ("line", "value"),
    [
        ("A = x", "x"),
        ("export\tA='x # y'", "x # y"),
        ('A="x # y"', "x # y"),
        ("A=x#y==", "x#y=="),
        ("A=pa$$word", "pa$$word"),
        ("A='${B}'", "${B}"),
        ('A=[["hostname", "UNIQUE"]]', '[["hostname", "UNIQUE"]]'),
        ("; note\n\ufeffA=", ""),
        ("A=x\nA=x", "x"),
    ],
)
def test_clear_lines_get_no_warning(line, value):
    assert parsed(line) == ({"A": value}, [])


@pytest.mark.parametrize(
    ("written", "value", "cause"),
    [
        ('"hunter2" # note', None, "comment after # is part of the value, and so are the quotes"),
        ("hunter2\t# note", None, "comment after #"),
        ("'hunter2' # note", None, "comment after #"),
        ('"hunter2" # or "x"', 'hunter2" # or "x', "comment after #"),
        (" hunter2", None, "space after ="),
        ('"hunter2', None, "quotes are part"),
        ("\u201chunter2\u201d", None, "quotes are part"),
        ("hunter2\u200b", None, "zero width space"),
        ("$(cat hunter2)", None, "not expanded"),
        ('"${hunter2}"', "${hunter2}", "not expanded"),
        ('"hunter2\\"x"', 'hunter2\\"x', "backslash"),
    ],
)
def test_a_doubtful_value_is_kept_and_the_remedy_keeps_it_too(written, value, cause):
    value = value or written
    variables, (warning,) = parsed(f"\nA={written}\n")
    assert variables == {"A": value}
    assert warning.startswith("a.env:2: A: ")
    assert cause in warning
    assert "hunter2" not in warning
    quote = "'" if "in single quotes" in warning else '"'
    assert parsed(f"A={quote}{value}{quote}") == (variables, [])


def test_of_a_name_given_twice_the_last_counts():
    twice = "a.env:3: A: is set twice, and the value in line 1 is ignored; remove one"
    assert parsed("A=1\n\nA=2") == ({"A": "2"}, [twice])


@pytest.mark.parametrize(
    ("text", "remedy"),
    [
        ("\nA: hunter2", "= in place of the colon"),
        ("\nset A=hunter2", "remove the command"),
        ("\n$env:A='hunter2'", "remove the command"),
        ("\n[default]", "no sections"),
        ("\nA-B=hunter2", "only letters, digits and _"),
        ("\nhunter2", "has no ="),
        ('A="one\nhunter2"', "value of line 1 cannot go on"),
        ("\nA\0=\0", "UTF-16"),
        ("\n=======", "merge conflict"),
    ],
)
def test_a_line_of_another_form_is_refused(text, remedy):
    with pytest.raises(InputError, match=f"a.env:2: expected NAME=VALUE.*{remedy}") as caught:
        parsed(text)
    assert "hunter2" not in str(caught.value)


@examples(500)
@given(st.text("ab \t'\"#$\\=;`\ufeff\xa0\0"))
def test_a_value_is_all_after_the_sign_without_one_pair_of_quotes(written):
    """Every release reads it so, and repositories are locked with the result."""
    value = written.rstrip()
    if len(value) > 1 and value[0] == value[-1] and value[0] in "'\"":
        value = value[1:-1]
    assert parsed(f"A={written}")[0] == {"A": value}
    assert parsed(env_line("A", written))[0] == {"A": written}


def test_a_repository_keeps_its_password_through_edits(tmp_path):
    env, file = tmp_path / "a.env", tmp_path / "repositories.yml"
    file.write_text("repositories: {a: {url: /b, env-file: a.env}}")
    env.write_text('RESTIC_PASSWORD="x" # note\n')
    repository = read_repositories(file).named("a")
    assert "a.env:1: RESTIC_PASSWORD: the comment" in repository.doubt
    for broken in (b"", b"\xff", b"RESTIC_PASSWORD=a\0", b"RESTIC_PASSWORD"):
        env.write_bytes(broken)
        assert str(env) in repository.reload()
        assert repository.environment["RESTIC_PASSWORD"] == '"x" # note'
    env.write_text("""RESTIC_PASSWORD='"x" # note'\n""")
    assert (repository.reload(), repository.doubt) == ("", "")
    assert repository.environment["RESTIC_PASSWORD"] == '"x" # note'
    env.unlink()
    os.mkfifo(env)
    assert (repository.reload(), repository.environment["RESTIC_PASSWORD"]) == ("", '"x" # note')
