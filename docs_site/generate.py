"""Rewrites the generated part of each reference page: `python -m docs_site.generate`."""

from pathlib import Path

from docs_site import (
    activities,
    api_routes,
    commands,
    compliance_rules,
    mesos_versions,
    svc_keys,
    timers,
)

REFERENCE = Path(__file__).parent.parent / "docs" / "reference"
MARK = "<!-- `python -m docs_site.generate` writes the rest of this page. -->\n"
SECTION_MARK = "<!-- `python -m docs_site.generate` writes the rest of this section. -->\n"
PAGES = {
    "commands.md": commands.reference,
    "concurrent-operations.md": activities.activities,
    "features/policy.md": compliance_rules.rules,
    "options.md": commands.scheduler_options,
    "routes.md": api_routes.index,
    "support-matrix.md": mesos_versions.features,
    "svc-yml.md": svc_keys.index,
    "timers.md": timers.timers,
}


def current(name: str) -> str:
    """Return the page with its generated part up to date."""
    page = (REFERENCE / name).read_text()
    if SECTION_MARK in page:
        written, rest = page.split(SECTION_MARK)
        _outdated, heading, later_sections = rest.partition("\n## ")
        return written + SECTION_MARK + PAGES[name]() + heading + later_sections
    written, _outdated = page.split(MARK)
    return written + MARK + PAGES[name]()


if __name__ == "__main__":
    for page in PAGES:
        (REFERENCE / page).write_text(current(page))
