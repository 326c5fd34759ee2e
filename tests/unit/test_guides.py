"""The guides, the runbooks, the glossary and the pictures agree with the code."""

import ast
import re
import shlex
from collections.abc import Iterator
from pathlib import Path
from xml.etree import ElementTree

import click
import pytest

from holdfast import __version__
from holdfast.api.routes.metrics import CONDITION
from holdfast.api.routes.pod_bodies import PodState
from holdfast.api.routes.volume_bodies import VolumeState
from holdfast.core.conditions.codes import ConditionCode
from holdfast.daemon.main import main as scheduler
from holdfast_cli.main import main
from holdfast_cli.root import split_off
from tests import collecting, guides
from tests.cluster import test_docs_handbook as handbook
from tests.unit.cli.test_cli_docs import COMMANDS
from tests.unit.test_monitoring import DASHBOARD, alerts

DOCS = Path(__file__).parents[2] / "docs"
GUIDES = [
    "runbooks.md",
    "install/production-checklist.md",
    "understand/glossary.md",
    "reference/states.md",
]
FENCED = re.compile(r"(?ms)^```(\w*)\n(.*?)^```$")
OTHER_PROGRAMS = {
    "curl",
    "diff",
    "grep",
    "journalctl",
    "nc",
    "openssl",
    "promtool",
    "restic",
    "sed",
    "systemctl",
}
SHELL = {".", "echo", "export", "set"}
RUN_WHOLE = {"quickstart", "tutorial", "docker-image", "marathon"}
"""Their tests in tests/cluster run each block, as a comment in the page says."""
NAMES_A_BLOCK = re.compile(r'(?:paste|commands|script)\(\s*("[\w-]+",\s*"[^"]+")')
RUNBOOKS = (DOCS / "runbooks.md").read_text()
SECTIONS = collecting.matches(r"(?ms)^### (\S+)\n(.*?)(?=^##|\Z)", RUNBOOKS)


def scripts(page: str) -> list[str]:
    return [code for kind, code in FENCED.findall(page) if kind == "sh"]


def commands(page: str) -> Iterator[list[str]]:
    """Yield the words of each command in the page's blocks."""
    for script in scripts(page):
        for line in script.replace("\\\n", "").splitlines():
            yield from (shlex.split(part) for part in re.split(r" (?:&&|\|) ", line.lstrip("(")))


def mentions(page: str) -> list[list[str]]:
    """Return the words of each piece of code in the page's text."""
    return [code.split() for code in re.findall(r"`([^`]+)`", FENCED.sub("", page))]


def parse(words: list[str], whole: bool) -> None:
    """Raise UsageError unless `holdfast` has this command. If not `whole` it may lack arguments."""
    command: click.Command = main
    rest = words[1 : words.index("--") if "--" in words else None]
    _, rest = split_off({"-s": 1, "--context": 1}, main, rest)
    context = click.Context(main, **main.context_settings)  # click caches the options for help
    while isinstance(command, click.Group):
        context = click.Context(command, context, allow_interspersed_args=False)
        _, rest, _ = command.make_parser(context).parse_args(rest)
        _, command, rest = command.resolve_command(context, rest)
    context = click.Context(command, context, **command.context_settings)
    values, extra, _ = command.make_parser(context).parse_args(rest)
    lacking = [
        each.name
        for each in command.params
        if whole and each.required and not isinstance(values.get(each.name), str | tuple | list)
    ]
    if extra or lacking:
        raise click.UsageError(f"{words}: too many {extra}, missing {lacking}")


def test_each_command_block_of_the_guides_is_run_by_a_test() -> None:
    sources = (file.read_text() for file in collecting.files("tests/**/test_*.py", guides.ROOT))
    calls = (call for text in sources if "guides" in text for call in NAMES_A_BLOCK.findall(text))
    names = (ast.literal_eval(f"({call})") for call in calls)
    run = {guides.block(page, words) for page, words in names if page in guides.PAGES}
    by_section = {
        (Path(page).stem, command.strip())
        for page in handbook.PAGES
        for command in handbook.COMMAND.findall((DOCS / page).read_text())
    }
    not_run = [
        f"{page}.md: {command.text}"
        for page in sorted(guides.PAGES.keys() - RUN_WHOLE)
        for block in guides.blocks(page)
        for command in block.commands
        if block not in run and (page, command.text.partition("#")[0].strip()) not in by_section
    ]
    assert not not_run, "run these in a test, as tests/guides.py explains:\n" + "\n".join(not_run)


def test_the_handbook_runs_every_section_with_commands() -> None:
    source = Path(handbook.__file__).read_text()
    for title, text in handbook.SECTIONS:
        assert f'"{title}"' in source or not handbook.COMMAND.search(text), title


def test_the_commands_that_cannot_run_are_still_in_the_guides() -> None:
    for page, words in guides.CANNOT_RUN:
        found = (each.text for block in guides.blocks(page) for each in block.all_commands)
        assert any(text.startswith(words) for text in found), (page, words)


def test_shown_output_may_differ_only_in_figures_and_spacing() -> None:
    shown = "db-0  has moved to 10.0.0.9 ... 4.0 GB\n"
    assert not guides.missing(shown, "db-1 has\nmoved to 127.0.0.2 with 12 kB")
    assert guides.missing(shown, "db-0 has not moved to 10.0.0.9 with 4.0 GB")


def test_the_readme_names_the_version() -> None:
    assert f"This is version {__version__}. " in (DOCS.parent / "README.md").read_text()


def test_each_code_has_one_section_with_its_severity() -> None:
    own = [rule["alert"] for rule in alerts() if CONDITION not in rule["expr"]]
    begins = {code.value: code.severity.name.title() for code in ConditionCode} | dict.fromkeys(
        own, "Alert"
    )
    assert sorted(name for name, _ in SECTIONS) == sorted(begins)
    for name, text in SECTIONS:
        assert re.findall(r"(?m)^- \*\*(.+?):\*\*", text) == [begins[name], "Data", "Fix"], name


def test_each_alert_links_to_its_own_section_or_that_of_its_code() -> None:
    page = '{{ or $externalLabels.holdfast_runbooks "docs/runbooks.md" }}'
    assert "holdfast_runbooks:" in RUNBOOKS
    for rule in alerts():
        section = "{{ $labels.code }}" if CONDITION in rule["expr"] else rule["alert"].lower()
        assert rule["annotations"]["runbook_url"] == f"{page}#{section}"


def test_the_links_of_the_alerts_of_earlier_releases_still_lead_to_a_section() -> None:
    former = """
        ZooKeeperLost NotSubscribed NotificationsWait InstanceDown InstanceStalled BudgetExhausted
        OperatorAsked LeaderDisputed CommandWaits Disaster Quarantine PlanFailed PlanStuck
        BackupLate BackupBroken VolumeFilling VolumeFull AgentDiskFull CertificateEnds
        CertificateEndsSoon AuthorityEnds ApiCertificateEnds
    """
    anchors = re.findall(r'<a id="holdfast(\w+)">', RUNBOOKS)
    assert sorted(anchors) == sorted(former.lower().split())


@pytest.mark.parametrize("name", ["dns.md", "migrating.md", "security.md", "upgrading.md"])
def test_a_path_in_a_released_message_leads_to_its_page(name: str) -> None:
    (link,) = re.findall(r"\]\(([^#)]+)", (DOCS / name).read_text())
    assert (DOCS / link).read_text().startswith("# ")


@pytest.mark.parametrize(
    "part", ["understand", "operate", "storage", "backups", "monitor", "secure", "repair"]
)
def test_the_commands_of_the_guides_exist(part: str) -> None:
    text = "".join(page.read_text() for page in (DOCS / part).glob("*.md")).replace("\\\n", "")
    for command in collecting.matches(r"(?m)(?:^ *|\$ |`)(holdfast [a-z][^`#<>\n]*)", text):
        words = shlex.split(command)
        if not (len(words) == 2 and isinstance(main.commands.get(words[1]), click.Group)):
            parse(words, whole=False)


@pytest.mark.parametrize("name", ["runbooks.md", "install/production-checklist.md"])
def test_commands_to_paste_exist(name: str) -> None:
    for words in collecting.some(list(commands((DOCS / name).read_text())), "commands"):
        if words[0] == "holdfast":
            parse(words, whole=True)
        else:
            assert words[0] in OTHER_PROGRAMS | SHELL, words


@pytest.mark.parametrize(
    "name", ["runbooks.md", "install/production-checklist.md", "start/tutorial.md"]
)
def test_commands_fit_into_80_columns(name: str) -> None:
    lines = collecting.matches(r".+", "".join(scripts((DOCS / name).read_text())))
    assert [line for line in lines if len(line) > 80] == []


@pytest.mark.parametrize("name", [*GUIDES, "start/tutorial.md"])
def test_commands_and_options_in_the_text_exist(name: str) -> None:
    options = {
        option
        for command in (scheduler, *COMMANDS.values())
        for parameter in command.params
        for option in parameter.opts
    }
    for words in collecting.some(mentions((DOCS / name).read_text()), "code"):
        if words[0] == "holdfast" and words[1:]:
            parse(words, whole=False)
        elif words[0].startswith("--"):
            assert words[0] in options


def test_commands_in_the_alerts_and_the_dashboard_exist() -> None:
    text = " ".join(rule["annotations"]["description"] for rule in alerts()) + DASHBOARD.read_text()
    for words in collecting.some(mentions(re.sub(r"\{\{.*?\}\}", "NAME", text)), "code"):
        if words[0] == "holdfast":
            parse(words, whole=False)


@pytest.mark.parametrize(
    "wrong", ["pod reboot a", "pod restart a --now", "pod restart", "health a", "--uri a health"]
)
def test_a_wrong_command_is_found(wrong: str) -> None:
    with pytest.raises(click.UsageError):
        parse(["holdfast", *wrong.split()], whole=True)


@pytest.mark.parametrize(
    ("picture", "states"), [("instance-states.svg", PodState), ("volume-states.svg", VolumeState)]
)
def test_a_picture_and_its_table_have_exactly_the_states_of_the_code(picture, states) -> None:
    drawn = ElementTree.parse(DOCS / "reference" / picture).iterfind(".//*[@class='state']")
    assert sorted(each.text for each in drawn) == sorted(states)
    sections = (DOCS / "reference/states.md").read_text().split("\n## ")
    (section,) = (each for each in sections if f"({picture})" in each)
    assert sorted(re.findall(r"(?m)^\| `(.+?)` \|", section)) == sorted(states)
