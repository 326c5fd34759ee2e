"""The value of a text setting is text, unless it is meant for YAML."""

import json

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from holdfast.service.changes import refusals
from holdfast.service.load import filled_in, name_in
from holdfast.service.shown_definition import shown_definition
from tests.sampling import examples
from tests.unit.service.test_settings import REST, file, read, refusal, words

PLACES = ("'{{{A}}}'", '"{{{A}}}"', "{{{A}}}", "|-\n    {{{A}}}", "&anchor '{{{A}}}' # é")


def document(place, value, escapes=True):
    text = f"settings:\n  A: {{}}\né😀:\n  key: {place}\n  next: b\n"
    return yaml.safe_load(filled_in(text, {"A": value}, escapes).text)["é😀"]


@pytest.mark.parametrize("place", PLACES)
@pytest.mark.parametrize(
    "value",
    ["a='b c'", "a='' b=''", 'a="b" \\k', "a: b", "a #2", "*.txt", "a'\"\n  more: 'b", "a\x1b'é😀"],
)
def test_a_text_arrives_in_each_kind_of_scalar(place, value):
    assert document(place, value) == {"key": value, "next": "b"}


@pytest.mark.parametrize("value", ["&a b", "!a b", "a\n#b"])
def test_a_text_without_quotes_is_no_anchor_tag_or_comment(value):
    assert document("{{{A}}}", value) == {"key": value, "next": "b"}


@examples(150)
@given(st.text("a '\"\\\n\r\t#:-{}[],&*!|>%\x85\u2028").filter(lambda it: it and "''" not in it))
def test_any_text_arrives_in_single_quotes(value):
    assert document(PLACES[0], value) == {"key": value, "next": "b"}


@pytest.mark.parametrize(
    ("place", "value"),
    [
        *(("'{{{A}}}'", each) for each in ("it''s", "a=''b c''", "save=''''", "a='' ''")),
        *(("{{{A}}}", each) for each in ("[a, b]", "{a: b}", "'a #b'", "null", "~", "a # why")),
        *(("{{{A}}}", each) for each in ("a\n", "\n    - a\n    - b", "|\n    a #b\n    c")),
        ('"{{{A}}}"', 'a\\t\\"b\\"'),
        ("'{{A}}'", "a='b'"),
        ("[{{{A}}}]", "a, 'b'"),
        ("\n    - {{{A}}}", "a: b\n    - c"),
        ("\n    {{{A}}}", "a: b\n    c: d"),
        ("a\n  {{{A}}}", "more: b"),
        ("|\n    {{{A}}}", "a\n    b"),
        ("{cmd: 'run {{{A}}}'}", "-a\n-b"),
    ],
)
def test_what_is_meant_for_yaml_keeps_its_meaning(place, value):
    assert document(place, value) == document(place, value, escapes=False)


def test_a_text_arrives_beside_lines_of_yaml():
    found = document("a\n  {{{A}}}\n  text: '{{{A}}}'", "more: 'b'")
    assert found == {"key": "a", "more": "b", "text": "more: 'b'", "next": "b"}


def test_all_readers_of_the_file_get_the_text():
    text, variables = file("A: {}"), {"A": "a\nb'"}
    assert (words(text, **variables), name_in(text, variables)) == ("a\nb'", "db")
    assert shown_definition(text, variables).environment == variables
    assert "svc.yml:13: " in refusal(f"{text}        memory: much\n", **variables)
    assert "svc.yml:11: " in refusal(text, A="a\0")


def test_a_misspelt_section_names_the_setting():
    text = file("FSYNC: {type: boolean}", "{{^FSYNK}}a{{/FSYNK}}{{#OTHER}}b{{/OTHER}}")
    (warning,) = (each for each in read(text).warnings if "variable" in each.message)
    assert (warning.line, warning.message.split()[-1]) == (12, "FSYNC?")


@pytest.mark.parametrize("form", [{"indent": 0}, {"indent": "\t"}, {"separators": (",", ":")}])
@pytest.mark.parametrize("is_last", [False, True])
def test_a_file_with_settings_can_be_json(form, is_last):
    found = yaml.safe_load(file("A: {default: 'a \"},'}"))
    found["pods"]["db"]["tasks"]["server"]["env"] = {"settings": "x"}
    assert words(json.dumps(found, sort_keys=is_last, **form)) == 'a "},'


LONG, PATTERN = "a" * 100_000, "a*|" + "b" * 100
TAGS = "".join(f"{{{{#A~{PATTERN}{n}}}}}{{{{/A~{PATTERN}{n}}}}}" for n in range(4))
RULES = "validation:\n" + "".join(
    f"  - {{path: 'pods.db.tasks.server.cmd~{PATTERN}{n}', unchanged: true}}\n" for n in range(4)
)


@pytest.mark.parametrize(
    "text",
    [
        file("A: {}", TAGS),
        file(f"A: {{}}\n  B: {{default: '{TAGS}'}}"),
        file("A: {matches: '(a{30}){30}'}"),
        file(f"A: {{matches: '{PATTERN * 4}'}}", f"{{{{#A={LONG}}}}}{{{{/A={LONG}}}}}"),
        file("A: {}") + RULES,
    ],
    ids=["tags", "defaults", "repetitions", "comparisons", "rules"],
)
def test_all_expressions_of_a_definition_have_one_budget(text):
    assert "the regular expressions would take too long" in refusal(text, A=LONG)
    assert words(file(f"A: {{matches: '{PATTERN}'}}"), A=LONG) == LONG


def test_old_rules_on_new_values_have_a_budget():
    (problem,) = refusals(read(REST % "" + RULES).spec, read(REST % LONG).spec)
    assert "would take too long" in problem.message
