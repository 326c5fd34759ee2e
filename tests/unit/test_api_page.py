"""The website lists every route of the API, as its OpenAPI documents describe them."""

from types import SimpleNamespace

import pytest

from docs_site import api_routes, hooks


@pytest.fixture(scope="module")
def page():
    return hooks.on_page_markdown(
        "", SimpleNamespace(file=SimpleNamespace(src_uri="reference/routes.md"))
    )


def test_every_route_is_on_it(page) -> None:
    for document in (api_routes.document(), api_routes.document(many=True)):
        for path, methods in document["paths"].items():
            for method in methods:
                assert f"\n### {method.upper()} {path}\n" in page


def test_a_route_is_told_with_its_role_a_request_and_an_answer(page) -> None:
    told = page.split("### POST /v1/pod/{name}/pause\n")[1].split("\n### ")[0]
    assert "Role: operator." in told
    assert "| `name` | path | A pod instance. |" in told
    assert "| 409 | Not possible now; nothing was changed |" in told
    assert "curl -X POST http://127.0.0.1:8080/v1/pod/hello-0/pause \\\n" in told
    assert "    -H 'Content-Type: application/json' \\\n    -d '[\"server\"]'\n" in told
    assert '"pod": "hello-0"' in told
