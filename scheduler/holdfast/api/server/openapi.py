"""Creates the OpenAPI document, with the role that each request needs."""

from typing import Any

from fastapi import FastAPI
from fastapi.routing import APIRoute
from pydantic import TypeAdapter

from holdfast.api.answers import JsonAnswer
from holdfast.api.auth.access import needed_role

ROLE = "x-role"
NOBODY = "none"
"""The value of `x-role` for requests without credentials."""

_SCHEMES = {
    "token": {"type": "http", "scheme": "bearer"},
    "password": {"type": "http", "scheme": "basic"},
}


class DocumentedApi(FastAPI):
    """An application that documents the roles of its requests if it requires credentials."""

    def __init__(self, below: str = "", **settings: Any) -> None:
        """`below` is the path under which the application is served."""
        super().__init__(**settings)
        self._below = below

    def openapi(self) -> dict[str, Any]:
        if self.openapi_schema is None:
            document = super().openapi()
            document.setdefault("components", {})["securitySchemes"] = _SCHEMES
            self._add_shapes(document)
            for path, operations in document["paths"].items():
                for method, operation in operations.items():
                    role = needed_role(method.upper(), f"{self._below}{path}")
                    operation[ROLE] = NOBODY if role is None else role.value
                    operation["security"] = (
                        [] if role is None else [{name: []} for name in _SCHEMES]
                    )
            self.openapi_schema = document
        return self.openapi_schema

    def _add_shapes(self, document: dict[str, Any]) -> None:
        """Give each JSON answer its schema."""
        answers = [
            (document["paths"][route.path_format][method.lower()], str(status), answer.shape)
            for route in self.routes
            if isinstance(route, APIRoute) and route.include_in_schema
            for method in route.methods or ()
            for status, answer in route.responses.items()
            if isinstance(answer, JsonAnswer)
        ]
        shapes = dict.fromkeys(shape for _, _, shape in answers)
        schemas, shared = TypeAdapter.json_schemas(
            [(shape, "serialization", TypeAdapter(shape)) for shape in shapes],
            ref_template="#/components/schemas/{model}",
        )
        document["components"].setdefault("schemas", {}).update(shared["$defs"])
        for operation, status, shape in answers:
            content = operation["responses"][status]["content"]["application/json"]
            content["schema"] = schemas[shape, "serialization"]
