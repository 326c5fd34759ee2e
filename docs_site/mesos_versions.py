"""Writes the table of what needs a later Mesos, for the support matrix."""

from docs_site.markdown import table
from holdfast.mesos.versions import FEATURES, Feature, version_text


def features() -> str:
    """Return the table, with one row for each feature."""
    head = ("what", "Mesos", "on", "in the protocol", "with an older Mesos, Holdfast")
    return table(head, map(_row, FEATURES))


def _row(feature: Feature) -> tuple[str, ...]:
    ignoring = " or ".join(feature.ignored_by)
    refusal = f"refuses it, because the {ignoring} would ignore it" if ignoring else "refuses it"
    return (
        feature.used_by,
        version_text(feature.since),
        " and ".join(feature.needed_by),
        ", ".join(f"`{each}`" for each in feature.protocol),
        feature.fallback or refusal,
    )
