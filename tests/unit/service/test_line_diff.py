"""The comparison of texts equals difflib's, and ends within its budget."""

from difflib import unified_diff

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.service.changed_values import changed_values
from holdfast.service.line_diff import Budget, OverBudget, unified_lines
from holdfast.service.load import loads
from holdfast.service.recipe import Recipe

LINES = st.lists(st.sampled_from("abcd"), max_size=12)
OLD = "".join(f"{n % 110}\n" for n in range(4900))
NEW = "".join(f"{n % 110 if n % 2 else 'x'}\n" for n in range(4900))


@given(LINES, LINES)
def test_the_lines_are_those_of_difflib(old, new):
    expected = list(unified_diff(old, new, n=0, lineterm=""))[2:]
    assert list(unified_lines(old, new, Budget(10**6))) == expected


def test_lines_that_repeat_exhaust_the_budget():
    with pytest.raises(OverBudget):
        list(unified_lines(OLD.splitlines(), NEW.splitlines(), Budget(10**6)))


def test_all_files_of_a_definition_share_one_budget():
    configs = ", ".join(f"c{n}: {{template: list, dest: c{n}}}" for n in range(3))
    task = f"{{goal: RUNNING, cmd: run, cpus: 1, memory: 32, configs: {{{configs}}}}}"
    text = f"name: db\npods: {{db: {{count: 1, tasks: {{server: {task}}}}}}}"

    def recipe(content):
        return Recipe(
            loads(text, source="svc.yml", read_template=lambda _: content, environment={})
        )

    changes = changed_values(recipe("a\nb\n"), recipe("a\nc\n"), steps=1500)
    assert [each["diff"] for each in changes] == [
        ["@@ -2 +2 @@", "-b", "+c"],
        *[["@@ 4 -> 4 characters @@"]] * 2,
    ]
