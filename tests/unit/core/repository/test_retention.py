"""What `keep` removes, and what a folder's snapshots say."""

import base64
import json

import pytest
from hypothesis import given
from hypothesis import strategies as st

from holdfast.agent.backup.rules import contents, manifest
from holdfast.agent.backup.rules.retention import PERIODS, by_policy, to_remove
from tests.unit.made_up_backups import INSTALLATION, backup_of, manifest_of, snapshots_of

KEEPS = st.dictionaries(st.sampled_from(["last", *PERIODS]), st.integers(1, 4), min_size=1)
KINDS = {
    "plain": {},
    "verified": {"verified": True},
    "failed": {"verified": False},
    "damaged": {"verified": False, "damaged": True},
    "later": {"unsupported": "a later format"},
    "foreign": {"tags": ("nightly", "framework-2")},
    "old": {"manifest": None},
    "incomplete": {"manifest": None, "tags": (INSTALLATION, contents.NEEDS_MANIFEST)},
}


@st.composite
def histories(draw):
    hours = sorted(draw(st.sets(st.integers(0, 100) | st.integers(0, 20_000), max_size=14)))
    found = []
    for hour in hours:
        id_ = f"{hour:08}"
        data = tuple(draw(st.sets(st.sampled_from("abc"), min_size=1, max_size=2)))
        fields = {"manifest": manifest_of(id_, data=data)}
        fields |= KINDS[draw(st.sampled_from(["plain"] * 4 + list(KINDS)))]
        found.append(backup_of(id_, at=1.8e9 + hour * 3600, **fields).stored)
    return found


@given(histories(), KEEPS)
def test_the_data_of_what_goes_is_in_a_later_backup_that_stays(backups, keep):
    going = to_remove(backups, keep, INSTALLATION)
    left = [each for each in backups if each not in going and INSTALLATION in each.tags]
    for gone in going:
        assert INSTALLATION in gone.tags
        assert not gone.unsupported
        if gone.complete and not gone.damaged:
            later = [b for b in left if b.at > gone.at and b.complete and not b.unsupported]
            later = [b for b in later if b.good or (not gone.good and not b.damaged)]
            if gone.manifest is None:
                assert any(each.manifest is None for each in later)
            else:
                assert any(
                    b.manifest and {*b.manifest.data} >= {*gone.manifest.data} for b in later
                )


@given(histories(), KEEPS)
def test_what_keep_asks_for_stays_and_so_does_the_last_that_was_verified(backups, keep):
    going = to_remove(backups, keep, INSTALLATION)
    usable = [b for b in backups if b.complete and not b.unsupported and INSTALLATION in b.tags]
    asked = by_policy([each for each in usable if not each.damaged], keep)
    assert not [b for b in [*asked, *[b for b in usable if b.verified][-1:]] if b in going]
    assert {b.id for b in to_remove(backups[::-1], keep, INSTALLATION)} == {b.id for b in going}
    assert to_remove(backups, {}, INSTALLATION) == []


@pytest.mark.parametrize(("began", "is_removed"), [(150.0, False), (250.0, True)])
def test_a_backup_does_not_replace_that_of_another_instance_which_was_still_running(
    began, is_removed
):
    def made(id_, at, index, data):
        said = manifest_of(id_, data=data)._replace(index=index, ended=at + 100)
        return backup_of(id_, at=at, manifest=said).stored

    slow = made("00000001", 100.0, 0, ("a", "b"))
    second = made("00000002", began, 1, ("a", "b"))
    of_new_volumes = made("00000003", 1000.0, 0, ("c", "d"))
    going = to_remove([slow, second, of_new_volumes], {"last": 1}, INSTALLATION)
    assert going == ([slow] if is_removed else [])


def test_a_backup_made_after_an_accident_replaces_none_of_the_same_week():
    made = [backup_of(f"{day:08}", at=day * 86400.0).stored for day in (1, 2, 5, 9)]
    assert to_remove(made, {"monthly": 1}, INSTALLATION) == made[:2]


@pytest.mark.parametrize(
    ("tags", "words"),
    [
        ((), ""),
        (("format=3", "requires=fenced", "mine=1"), ""),
        (("format=3", "requires=teleport"), "requires teleport,"),
        (("format=99",), "has format 99,"),
        (("format=x",), "has format x,"),
    ],
)
def test_what_a_later_release_has_made_is_unsupported(tags, words):
    snapshot = {"id": "a" * 64, "time": "2026-01-01T00:00:00.123456789+02:00", "tags": tags}
    (backup,) = contents.backups_in("folder", [snapshot])
    assert (words in backup.unsupported, backup.good) == (True, not words)


@given(st.dictionaries(*[st.text(',=" \\n?>a\u00e9')] * 2, max_size=3))
def test_a_manifest_comes_back_from_its_tag(notes):
    made = manifest_of("abcd1234", notes=notes)
    (backup,) = contents.backups_in("folder", snapshots_of(made, 1.0))
    assert backup.manifest == made
    assert "," not in made.encode()


@pytest.mark.parametrize("key", manifest.Manifest._fields)
def test_a_manifest_with_a_wrong_value_is_unreadable(key):
    text = json.dumps({**manifest_of("abcd1234").to_json(), key: None})
    found = manifest.decode(base64.urlsafe_b64encode(text.encode()).decode())
    assert isinstance(found, manifest.Unreadable)


def test_the_last_backup_of_a_volume_stays_although_the_clock_of_its_agent_was_behind():
    def made(id_, hour, run, volume):
        said = manifest_of(id_, run=run, data=(volume,))
        return backup_of(id_, at=1.8e9 + hour * 3600, manifest=said).stored

    first, behind = made("00000001", 5, 1, "old"), made("00000002", 4, 2, "old")
    backups = [behind, first, made("00000003", 6, 3, "new")]
    assert behind not in to_remove(backups, {"last": 1}, INSTALLATION)
    assert first in to_remove([*backups, made("00000004", 7, 4, "old")], {"last": 1}, INSTALLATION)


def test_the_last_backup_of_a_volume_stays_when_it_is_marked_as_damaged():
    of_former = manifest_of("00000001", data=("former",))
    marked = backup_of("00000001", at=1.0, manifest=of_former, **KINDS["damaged"]).stored
    later = [backup_of(f"{n:08}", at=float(n)).stored for n in (2, 3)]
    assert to_remove([marked, *later], {"last": 1}, INSTALLATION) == later[:1]
