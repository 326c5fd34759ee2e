"""A service gets a tool folder only with evidence that it may have the data in it."""

from dataclasses import replace

import pytest

from holdfast.agent.backup.rules.failure_codes import FailureCode
from holdfast.backup.tool_folders import folder_refusals
from holdfast.core.records.catalog import BackupListing, ListingGap
from holdfast.core.records.scheduler_starts import SchedulerStart
from holdfast.daemon.start_folders import require_folders, with_judged_folders
from holdfast.engine.exit import Fatal
from holdfast.service.policy.model import NO_POLICY
from tests.unit.core.updates.test_update import OURS, Service
from tests.unit.guardrails.made_up import policy, service
from tests.unit.made_up_backups import backup_of

EU = {"regions": ["eu"], "repositories": ["archive"]}
RULES, LISTED = policy(EU), policy(EU, classes={"public": {"services": ["db"]}})
UNREAD = BackupListing(gaps=(ListingGap("archive", FailureCode.OTHER, "it is away"),))
NO_EVIDENCE, PERSONAL = "nothing shows the class", "has the class personal"


def with_folder(name, of=None, data_class=None):
    folder = {"repository": "archive", **({"service": of} if of else {})}
    return service({"tool-folders": {"A_TOOL": folder}}, data_class=data_class, name=name)


def backups(data_class="", repository="archive"):
    tags = (f"class={data_class}",) if data_class else ()
    return BackupListing((backup_of("a", repository=repository, tags=tags),))


READER, SOURCE = with_folder("copy", "db"), with_folder("db", data_class="personal")


@pytest.mark.parametrize(
    ("reader", "running", "rules", "found", "words"),
    [
        (READER, [SOURCE], RULES, BackupListing(), PERSONAL),
        (READER, [SOURCE], RULES, backups(), PERSONAL),
        (READER, [], NO_POLICY, backups("personal"), "which the policy lacks"),
        (READER, [], NO_POLICY, BackupListing(), NO_EVIDENCE),
        (READER, [], RULES, BackupListing(), NO_EVIDENCE),
        (READER, [], NO_POLICY, UNREAD, "cannot be read: it is away"),
        (READER, [service(data_class=None, name="db")], NO_POLICY, BackupListing(), NO_EVIDENCE),
        (with_folder("db", "db"), [], NO_POLICY, backups(repository="own"), NO_EVIDENCE),
        (with_folder("db"), [], NO_POLICY, backups("personal"), PERSONAL),
        (READER, [], NO_POLICY, backups(), ""),
        (READER, [with_folder("db")], NO_POLICY, BackupListing(), ""),
        (READER, [], LISTED, UNREAD, ""),
        (READER, [READER, SOURCE], RULES, UNREAD, ""),
        (with_folder("copy", "db", "personal"), [], RULES, backups("personal"), ""),
        (with_folder("db"), [], NO_POLICY, BackupListing(), ""),
    ],
)
def test_a_new_folder_needs_evidence_of_its_class(reader, running, rules, found, words):
    refusal = "".join(folder_refusals(reader, running, rules, lambda *_: found))

    assert words in refusal
    assert bool(refusal) == bool(words)


def test_the_first_start_of_a_scheduler_is_refused():
    with pytest.raises(Fatal, match=PERSONAL):
        require_folders(READER, lambda *_: backups("personal"), NO_POLICY)


@pytest.mark.parametrize("data_class", ["", "personal"])
def test_a_start_with_a_forbidden_folder_leads_and_does_not_update(data_class):
    reader = with_folder("db", "shop")
    former = replace(reader, pods=(replace(reader.pods[0], tool_folders=()),))
    running = Service().lead(SchedulerStart(OURS, former))
    peek, found = running.store.load().get, backups(data_class)

    start = with_judged_folders(SchedulerStart(OURS, reader), peek, lambda *_: found, NO_POLICY)

    assert bool(running.lead(start).runs.pods[0].tool_folders) == (not data_class)
