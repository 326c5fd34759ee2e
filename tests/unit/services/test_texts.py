"""Settings and passwords reach the servers of the ready-made services, whatever they contain."""

import codecs
import re
import shlex
from contextlib import suppress
from itertools import product

import pytest
import yaml

from holdfast.ready_made import FILE, SERVICES
from holdfast.service.encode import with_all_keys
from holdfast.service.load import filled_in, load
from holdfast.service.patterns import matches
from holdfast.service.problems import ServiceError
from holdfast.service.settings.present import hiding_secrets, present_settings
from holdfast.service.settings.section import declared_in
from holdfast_executor.contract import mustache
from tests.sampling import sample
from tests.unit.services.test_released_definitions import NAMES

ENDINGS = ("='b c'", "='' d", ' "$e" #f \\k&<é>: {{G}}', "\nh=2", "'\n  MORE: 'i")
WITH_SETTINGS = [name for name in NAMES if "{{{SETTINGS}}}" in (SERVICES / name / FILE).read_text()]


def parts(text, variables):
    """Return the keys and values of the YAML, and the kinds of all that is between them."""
    events = yaml.parse(filled_in(text, variables).text, yaml.CSafeLoader)
    return [getattr(event, "value", type(event).__name__) for event in events]


@pytest.mark.parametrize("name", sample(NAMES))
def test_each_text_arrives_unchanged_and_changes_nothing_else(name):
    text = (SERVICES / name / FILE).read_text()
    declared = declared_in(text)
    used = {tag.name for tag in mustache.tags(declared.template) if tag.kind in ("", "&")}
    free = {n for n, it in declared.settings.items() if it.is_free_text and not it.matches} & used
    on, seen = {"DRILLS": "true", "DRILL_EVERY": "1d"}, ""
    others = {"postgres": {"STORAGE": "", "WAL_ARCHIVE": ""}, "kafka": {"KAFKA_MODE": "kraft"}}
    for mode in ({}, others[name]) if name in others else ({},):
        plain = parts(text, on | {each: f"/{each}-END" for each in free} | mode)
        seen += " ".join(plain)
        for ending in ENDINGS:
            found = parts(text, on | {each: f"/{each}{ending}" for each in free} | mode)
            assert found == [each.replace("-END", ending) for each in plain]
    assert [each for each in free if f"/{each}-END" not in seen] == []


@pytest.mark.parametrize("name", [*WITH_SETTINGS, "postgres"])
def test_an_open_quote_is_refused_before_a_server_stops(name):
    variables = {"SETTINGS": "a='b", "WAL_ARCHIVE_OPTIONS": "a='b", "WAL_ARCHIVE": "s3://a"}
    with pytest.raises(ServiceError, match="a quote is not closed"):
        load(SERVICES / name / FILE, variables)


def test_no_value_that_worked_without_escapes_is_refused():
    rule = r"matches: (.*)\n +message: a quote is not closed"
    files = {name: (SERVICES / name / FILE).read_text() for name in (*WITH_SETTINGS, "postgres")}
    patterns = {name: re.search(rule, text)[1] for name, text in files.items()}
    of_xargs = patterns.pop("redis")
    assert all(matches(of_xargs, each) for each in ("a=b\\", 'a="b\\"', 'a="it\'s é"'))
    (pattern,) = set(patterns.values())
    text, worked = "settings:\n  A: {}\na: '{{{A}}}'\n", []
    for value in map("".join, product(("é😀=", "''", " '' ", '"', "\\", "\n "), repeat=4)):
        with suppress(ValueError):  # the server did not start
            shlex.split(yaml.load(f"'{value}'", yaml.CSafeLoader))
            worked.append(value)
    assert len(worked) > 300
    now = (yaml.load(filled_in(text, {"A": v}).text, yaml.CSafeLoader)["a"] for v in worked)
    assert [value for value in now if not matches(pattern, value)] == []


@pytest.mark.parametrize("name", sample(NAMES))
def test_no_default_is_taken_for_a_secret(name):
    present = present_settings((SERVICES / name / FILE).read_text(), {})
    assert hiding_secrets(present, with_all_keys(load(SERVICES / name / FILE, {}))) == present


@pytest.fixture
def instance(program):
    return program("shared", "instance")


def test_each_word_of_the_settings_is_one_line(instance, monkeypatch):
    monkeypatch.setenv("SETTINGS", "a='b c' d=''\ne=\"it's\ndir /\"")
    assert instance.settings() == {"a": "b c", "d": "", "e": "it's dir /"}


def test_quotes_keep_an_option_together_and_other_options_stay(instance, monkeypatch):
    kept = ['-Da="b"', "-Dc=it's", "-Dd=it's", "-De=\\d"]
    monkeypatch.setenv("JVM_OPTIONS", " ".join(kept) + "\n-XX:OnError='kill %p' \"-Df=g h\"")
    assert instance.words("JVM_OPTIONS") == [*kept, "-XX:OnError=kill %p", "-Df=g h"]


@pytest.mark.parametrize("name", ["nats", "redis-sentinel"])
def test_a_password_has_only_escapes_that_the_server_knows(name, program):
    password = "".join(map(chr, range(1, 256)))
    inside = program(name, "server").quoted(password)[1:-1]
    assert re.fullmatch(r'([^"\\\n]|\\["\\nx])*', inside)
    assert codecs.decode(inside.encode("latin-1"), "unicode_escape") == password
