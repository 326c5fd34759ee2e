"""The file of `--policy`: its reader, and what is in force while it changes."""

import re
from pathlib import Path

import pytest

from holdfast.core import events as ev
from holdfast.core import operator_commands as od
from holdfast.core.records.policy import PolicyInForce, PolicyText
from holdfast.daemon.policy_file import PolicyFile
from holdfast.service.hosted import Hosted
from holdfast.service.policy.model import Limits
from holdfast.service.policy.near_misses import near_misses
from holdfast.service.policy.read import BadPolicy, parse_policy
from tests.unit.core.framework.test_scheduler import MultiWorld
from tests.unit.guardrails import made_up

EU, US = (f"classes: {{personal: {{regions: [{each}]}}}}\n" for each in ("eu", "us"))


def test_the_example_of_the_manual_is_read():
    page = (Path(__file__).parents[3] / "docs" / "secure/guardrails.md").read_text()
    policy, warnings = parse_policy(re.findall(r"(?s)```yaml\n(.*?)```", page)[0])
    personal = policy.classes["personal"]
    assert not warnings
    assert (personal.regions, personal.max_backup_age) == (("eu-central", "eu-west"), 26 * 3600)
    assert personal.volume_drivers == (), "with regions, only what is listed is allowed"
    assert policy.classes["internal"].repositories is None
    assert policy.limits_of("/customers") == Limits(5, 20.0, 65536, 2097152)
    assert policy.class_name("customers", "internal") == "personal"
    assert policy.class_name("other", "") == "internal"


@pytest.mark.parametrize(
    ("text", "line", "words"),
    [
        ("", 1, "is empty"),
        ("classes:\n", 1, "has no value"),
        ("classes:\n  a:\n", 2, "expected a mapping"),
        ("classes:\n  a:\n    regions:\n", 3, "has no value"),
        ("classes:\n  a:\n    regions: []\n", 3, "no agent would fit"),
        ("classes:\n  a:\n    regions: eu\n", 3, "expected a list"),
        ("classes:\n  a:\n    regions:\n    - eu, us\n", 4, "expected one name"),
        ("classes:\n  a:\n    regions: [eu-*]\n", 3, "no pattern"),
        ("classes:\n  a:\n    region: [eu]\n", 3, "did you mean 'regions'"),
        ("classes:\n  a:\n    encryption-at-rest: true\n", 3, "expected required or optional"),
        ("classes:\n  a:\n    max-backup-age: 26\n", 3, "a duration such as"),
        ("classes:\n  a: {services: [x]}\n  b: {services: [/x]}\n", 3, "in the class a, too"),
        ("classes:\n  a: {}\n  a: {}\n", 3, "twice"),
        ("classes:\n  a b: {}\n", 2, "expected a name"),
        ("classes: {a: {}}\ndefault-class: b\n", 2, "expected a, found 'b'"),
        ("limits:\n  team/*: {cpus: 1}\n", 2, '"*" alone'),
        ("classes:\n  a: {services: [x y]}\n", 2, "Is a comma missing?"),
        ("classes:\n  a: {services: [team__db]}\n", 2, "write team/db"),
        ("classes:\n  a: {services: [team/*]}\n", 2, "no pattern"),
        ("classes:\n  a: {services: x}\n", 2, "expected a list"),
        ("limits:\n  x;y: {cpus: 1}\n", 2, "can match no service"),
        ("waivers:\n- {rule: regions, service: x y, reason: r, until: 2030-01-01}", 2, "comma"),
        ('images: {ca-file: "a\\0"}', 1, "U+0000"),
        ("limits:\n  a: {disk: -1}\n", 2, "a whole number"),
        ("hosts:\n  uris: ['https://me:secret@example.org']\n", 2, "item 1 is no host"),
    ],
)
def test_a_mistake_is_refused_with_line_and_reason(text, line, words):
    with pytest.raises(BadPolicy) as refused:
        parse_policy(text, "policy.yml")
    assert f"policy.yml:{line}" in str(refused.value)
    assert words in str(refused.value)
    assert len(refused.value.problems) == 1
    assert "secret" not in str(refused.value)


@pytest.fixture
def path(tmp_path):
    (tmp_path / "policy.yml").write_text(EU)
    return tmp_path / "policy.yml"


def regions(file):
    return file.in_force.site.classes["personal"].regions


def test_a_change_counts_once_it_has_stayed_and_a_bad_one_never(path):
    file = PolicyFile(path)
    file.begin(None, 0.0)
    path.write_text("classes: {personal: {}}")  # a half of the next one
    assert not file.look(1.0)
    path.write_text(US)
    assert (file.look(2.0), file.look(3.0), regions(file)) == (False, True, ("us",))
    path.write_text("classes: [")
    assert (file.look(4.0), file.look(5.0), file.look(6.0)) == (False, True, False)
    assert f"{path}:1" in file.in_force.file_problem
    path.unlink()
    assert file.look(7.0)
    assert (regions(file), file.in_force.since) == (("us",), 5.0)
    path.write_text(US)
    assert (file.look(8.0), file.look(9.0), file.in_force.file_problem) == (False, True, "")


@pytest.mark.parametrize("text", [None, "classes: [", "#" * 600_000], ids=["absent", "bad", "long"])
def test_a_start_with_an_unusable_file_needs_a_stored_one(path, text):
    path.unlink() if text is None else path.write_text(text)
    with pytest.raises(BadPolicy):
        PolicyFile(path).begin(None, 0.0)
    file = PolicyFile(path)
    assert str(path) in file.begin(PolicyText(str(path), US), 0.0).file_problem
    assert regions(file) == ("us",)


def test_a_start_without_the_option_keeps_the_stored_one(path):
    file = PolicyFile(None)
    assert "without --policy" in file.begin(PolicyText(str(path), US), 0.0).file_problem
    assert regions(file) == ("us",)
    assert not PolicyFile(None).begin(None, 0.0).file_problem


def test_a_stored_one_that_cannot_be_read_allows_nothing_and_stays_stored(path):
    stored = PolicyText(str(path), "images: {signed-by: [gone.pub]}")
    known = PolicyFile(None).begin(stored, 0.0)
    assert known.site.lost
    assert known.text_to_store == stored


def test_a_file_without_rules_is_not_stored(path):
    path.write_text("classes: {}\n")
    assert PolicyFile(path).begin(PolicyText(str(path), US), 0.0).text_to_store is None


def test_a_stored_one_with_a_name_that_is_refused_today_stays_in_force(path):
    path.write_text("classes: {personal: {services: [shop, customers orders]}}")
    known = PolicyFile(path).begin(PolicyText(str(path), path.read_text()), 0.0)
    assert known.site.assigned("shop") == "personal"
    assert "Is a comma missing?" in known.file_problem


def test_limits_for_default_get_a_warning():
    _, (warning,) = parse_policy("limits: {default: {instances: 2}}")
    assert 'for each service, write "*"' in warning.message


@pytest.mark.parametrize(
    ("entry", "service", "warns"),
    [
        *((each, "orders", True) for each in ("Orders", "order", "odrers", "orderz")),
        *((each, "/team/db", True) for each in ("team.db", "db", "team")),
        ("team/db", "/team/db", False),
        ("kafka-1", "kafka-2", False),
        ("customers", "orders", False),
    ],
)
def test_an_entry_that_nearly_names_a_service_gets_a_warning(entry, service, warns):
    site, _ = parse_policy(f"classes: {{a: {{services: [{entry}]}}}}\nlimits: {{{entry}: {{}}}}")
    paths = [each.path for each in near_misses(site, [service])]
    assert paths == (["classes.a.services", "limits"] if warns else [])
    assert not list(near_misses(site, [service], existing=[entry]))


def test_the_scheduler_logs_a_near_miss_for_a_new_service_and_for_a_new_policy():
    world, site = MultiWorld(), made_up.policy({"services": ["shops"]})
    read = ev.PolicyRead(PolicyInForce(site))
    added = od.DefineService("1", Hosted("shop", "", {}, {}), made_up.service())
    for warnings, event in enumerate((read, added, read)):
        world.step(event)
        assert sum("'shops' does not apply" in each for each in world.decisions) == warnings
