"""Creates the OpenAPI document, with the role that each request needs."""

from typing import Any

from fastapi import FastAPI
from pydantic import TypeAdapter

from holdfast.api.answers import MessageBody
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
            components = document["components"]
            components["securitySchemes"] = _SCHEMES
            components["schemas"][MessageBody.__name__] = TypeAdapter(MessageBody).json_schema()
            for path, operations in document["paths"].items():
                for method, operation in operations.items():
                    role = needed_role(method.upper(), f"{self._below}{path}")
                    operation[ROLE] = NOBODY if role is None else role.value
                    operation["security"] = (
                        [] if role is None else [{name: []} for name in _SCHEMES]
                    )
            self.openapi_schema = document
        return self.openapi_schema
