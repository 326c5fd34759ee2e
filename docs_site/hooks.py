"""Adds pages to the website at build time, instead of copies in docs/."""

import json
import re
from pathlib import Path
from typing import Any

from mkdocs.config.defaults import MkDocsConfig
from mkdocs.structure.files import File, Files
from mkdocs.structure.pages import Page

from docs_site.api_routes import document, routes

ROOT = Path(__file__).parent.parent

DETAILS = {"reference/routes.md": routes}
SERVICE = re.compile(r"\]\(\.\./((?:\.\./)*services/[\w-]+)/README\.md")
SIBLING = re.compile(r"\]\(\.\./([\w-]+)/README\.md")


def on_page_markdown(markdown: str, page: Page, **_site: Any) -> str:
    """Add the details of references, and point links to files outside docs/ at their pages."""
    if details := DETAILS.get(page.file.src_uri):
        markdown += details()
    text = SERVICE.sub(r"](\1.md", markdown)
    return text.replace("../CHANGELOG.md", "changelog.md")


def on_files(files: Files, config: MkDocsConfig) -> Files:
    """Add the changelog, the current OpenAPI document, and the pages of ready-made services."""
    changelog = (ROOT / "CHANGELOG.md").read_text()
    changelog = changelog.replace("](services/", "](../services/")  # as in the pages of docs/
    changelog = changelog.replace("](docs/", "](")
    files.append(File.generated(config, "changelog.md", content=changelog))
    files.append(File.generated(config, "openapi.json", content=json.dumps(document(), indent=1)))
    for page in sorted(ROOT.glob("services/*/README.md")):
        text = SIBLING.sub(r"](\1.md", page.read_text()).replace("](../../docs/", "](../")
        files.append(File.generated(config, f"services/{page.parent.name}.md", content=text))
    return files
