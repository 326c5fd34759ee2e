"""The results of the doctor: as text, as JSON, and as an exit code."""

from collections.abc import Collection, Iterator, Mapping
from dataclasses import asdict, dataclass, field
from enum import StrEnum

from holdfast.mesos.messages import Json
from holdfast.printable import printable

ABILITIES = ("run", "move", "encrypt", "replicate")


class Result(StrEnum):
    YES = "yes"
    NO = "no"
    WARNING = "warning"
    UNKNOWN = "not checked"


_ENDINGS = {
    Result.NO: (6, "The cluster is not ready. Correct what is listed above."),
    Result.UNKNOWN: (13, "Nothing that is required has failed, but not all could be checked."),
    Result.WARNING: (11, "All agents can run services, but see the warnings."),
    Result.YES: (0, "All agents can run services."),
}
"""The exit code and the last line, the worst first."""


@dataclass(frozen=True, slots=True)
class Finding:
    """The result of one check. Unless it is YES, the text has the reason and the remedy."""

    result: Result
    text: str = ""
    is_optional: bool = False
    """An optional finding is reported, but does not change the exit code."""


@dataclass(frozen=True, slots=True)
class AgentReport:
    """`checks` has each of ABILITIES, and the warnings."""

    id: str
    hostname: str
    zone: str | None
    checks: Mapping[str, Finding]
    facts: Json | None


@dataclass(slots=True)
class Report:
    """`required` are the abilities that each agent must have."""

    required: Collection[str]
    cluster: dict[str, Finding] = field(default_factory=dict)
    agents: list[AgentReport] = field(default_factory=list)

    @property
    def result(self) -> Result:
        optional = set(ABILITIES).difference(self.required)
        findings = list(self.cluster.values())
        for agent in self.agents:
            findings += (each for name, each in agent.checks.items() if name not in optional)
        found = {each.result for each in findings if not each.is_optional}
        return next((each for each in _ENDINGS if each in found), Result.UNKNOWN)

    @property
    def exit_code(self) -> int:
        return _ENDINGS[self.result][0]

    def as_json(self) -> Json:
        return {"result": self.result, **asdict(self, dict_factory=_published)}

    def lines(self) -> Iterator[str]:
        yield from _table([(name, each.result, each.text) for name, each in self.cluster.items()])
        rows = [("AGENT", "ZONE", "PYTHON", *map(str.upper, ABILITIES))]
        notes: dict[tuple[str, Finding], list[str]] = {}
        for agent in self.agents:
            facts = agent.facts or {}
            python = facts.get("python", "-") + (" (runtime)" if facts.get("is_runtime") else "")
            results = (agent.checks[name].result for name in ABILITIES)
            rows.append((agent.hostname, agent.zone or "-", python, *results))
            for name, each in agent.checks.items():
                if each.text:
                    notes.setdefault((name, each), []).append(agent.hostname)
        if self.agents:
            yield from ("", *_table(rows))
        for (name, each), hosts in notes.items():
            where = "all agents" if len(hosts) == len(self.agents) > 1 else ", ".join(hosts)
            yield ""
            yield printable(f"{name}: {each.result}, on {where}")
            yield printable(f"    {each.text}")
        yield from ("", _ENDINGS[self.result][1])


def _published(fields: list[tuple[str, object]]) -> Json:
    """Return the fields for JSON. `is_optional` is left out: the overall result reflects it."""
    return {name: value for name, value in fields if name != "is_optional"}


def _table(rows: list[tuple[str, ...]]) -> Iterator[str]:
    widths = [max(map(len, column)) for column in zip(*rows, strict=True)]
    return (printable("  ".join(map(str.ljust, row, widths, strict=True)).rstrip()) for row in rows)
