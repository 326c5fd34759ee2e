"""Generates the table of compliance rules from their catalogue."""

from docs_site.markdown import table
from holdfast.compliance.rules import RULES


def rules() -> str:
    """Return one line for each rule, in the order of reports."""
    rows = [
        (f"`{id_}`", rule.severity, ", ".join(rule.cis), f"{rule.title}.")
        for id_, rule in RULES.items()
    ]
    return table(("id", "severity", "CIS", "requirement"), rows)
