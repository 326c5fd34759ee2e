"""Routes for task certificates and the rotation of their authority."""

from collections.abc import Iterator
from typing import Annotated, NotRequired, TypedDict

from fastapi import Query, Response

from holdfast.api.answers import Example, as_json, commanded, new_router, ok
from holdfast.api.context import Current
from holdfast.api.server.parameters import Flag
from holdfast.core import operator_commands as cmd
from holdfast.core.launch.secrets import certificate_expiry
from holdfast.core.view import View

router = new_router("certificates")


class AuthorityBody(TypedDict):
    """The authority that signs task certificates; `stage` is missing if the operator
    provides it.
    """

    id: str
    expires: float
    stage: NotRequired[str]


class CertificateBody(TypedDict):
    """The certificate that a task was launched with. `current`: its authority still signs.
    `expires` is in seconds since the epoch.
    """

    pod: Annotated[str, Example("hello-0")]
    task: Annotated[str, Example("server")]
    expires: Annotated[float, Example(1800000000.0)]
    authority: Annotated[str, Example("5f0e9d0c0a4f6a1c")]
    current: Annotated[bool, Example(True)]


class CertificatesBody(TypedDict):
    authority: NotRequired[
        Annotated[
            AuthorityBody,
            Example({"id": "5f0e9d0c0a4f6a1c", "expires": 2000000000.0, "stage": "alone"}),
        ]
    ]
    certificates: list[CertificateBody]


Force = Annotated[
    Flag, Query(description="`true`: continue even if some tasks do not trust each other any more.")
]


def certificates_body(view: View) -> CertificatesBody:
    body: CertificatesBody = {"certificates": list(_certificates(view))}
    if view.signer is not None:
        body["authority"] = {"id": view.signer.id, "expires": view.signer.trusted_until}
        if view.signer.stage is not None:
            body["authority"]["stage"] = view.signer.stage.value
    return body


def _certificates(view: View) -> Iterator[CertificateBody]:
    for name, pod in view.pods.items():
        for task in pod.tasks:
            expires = certificate_expiry(view.configs, pod.type, task)
            if expires is None or task.dead:
                continue
            signer = task.certificates.signer if task.certificates else ""
            current = view.signer is None or signer == view.signer.id
            if current and view.signer is not None and view.signer.earlier_expiring_issuer:
                expires = min(expires, view.signer.trusted_until)
            yield {
                "pod": name,
                "task": task.name,
                "expires": expires,
                "authority": signer,
                "current": current,
            }


@router.get("/certificates", responses={200: ok(CertificatesBody)})
async def show_certificates(context: Current) -> Response:
    """Show when the certificate of each running task expires, and whether its authority still
    signs.
    """
    return as_json(certificates_body(context.view))


@router.post(
    "/certificates/rotate",
    responses=commanded(
        "Stored; the next launches use it", "step 1 of 3: there is a new authority", 400
    ),
)
async def rotate_authority(context: Current, force: Force = False) -> Response:
    """Start the next of three steps to a new certificate authority.

    Refused while a task has a certificate from before the last step, unless `force` is true.
    """
    command = cmd.RotateCertificates("own", force=force)
    return await context.execute(command)
