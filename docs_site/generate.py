"""Rewrites the generated part of each reference page: `python -m docs_site.generate`."""

from pathlib import Path

from docs_site import activities, api_routes, commands, compliance_rules, svc_keys, timers

REFERENCE = Path(__file__).parent.parent / "docs" / "reference"
MARK = "<!-- `python -m docs_site.generate` writes the rest of this page. -->\n"
PAGES = {
    "commands.md": commands.index,
    "concurrent-operations.md": activities.activities,
    "features/policy.md": compliance_rules.rules,
    "options.md": commands.scheduler_options,
    "routes.md": api_routes.index,
    "svc-yml.md": svc_keys.index,
    "timers.md": timers.timers,
}


def current(name: str) -> str:
    """Return the page with its generated part up to date."""
    written, _outdated = (REFERENCE / name).read_text().split(MARK)
    return written + MARK + PAGES[name]()


if __name__ == "__main__":
    for page in PAGES:
        (REFERENCE / page).write_text(current(page))
