"""The OpenAPI documents. Each is built once, when a test first needs it."""

import re
from functools import cache

import jsonschema_rs
from fastapi.testclient import TestClient

from tests.unit.api.many import PATH, ManySource
from tests.unit.api.pictures import Source
from tests.unit.api.serving import multi_app, single_app

ONE, FRAMEWORK, ONE_OF_MANY = "one", "framework", "one-of-many"


@cache
def document_of(kind):
    app = single_app(Source()) if kind == ONE else multi_app(ManySource())
    below = PATH if kind == ONE_OF_MANY else ""
    return TestClient(app, "http://127.0.0.1").get(f"{below}/openapi.json").json()


def operations_of(document):
    return {
        f"{method.upper()} {path}": operation
        for path, methods in document["paths"].items()
        for method, operation in methods.items()
    }


def validate(value, schema, document, name):
    """Assert that a value of the named operation fits a schema of the document."""
    schemas = document["components"]["schemas"]
    # A validator takes time for each schema that it is given, also for unused ones.
    used, waiting = {}, [schema]
    while waiting:
        for key in set(re.findall(r"#/components/schemas/([^']+)", repr(waiting.pop()))) - set(
            used
        ):
            used[key] = schemas[key]
            waiting.append(schemas[key])
    validator = jsonschema_rs.validator_for({**schema, "components": {"schemas": used}})
    assert [str(error) for error in validator.iter_errors(value)] == [], name
