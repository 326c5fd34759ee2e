"""Replaces the scheduler's own certificate authority without interruption.

First tasks get the new authority as trusted, while the old one signs. Then the new one signs, and
the old one is still trusted. Finally the old one is removed. Every task is launched once between
two steps.
"""

import datetime
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Self

from cryptography import x509

from holdfast.core.shortage import RotationStage
from holdfast.secrets import authority
from holdfast.secrets.authority import Authority, to_pem
from holdfast.secrets.errors import AuthorityError


@dataclass(frozen=True, slots=True)
class OwnAuthority:
    """`signs` is in use, `coming` replaces it next, `former` was replaced and is still trusted.

    It is stored encrypted with the `password`.
    """

    service: str
    password: str = field(repr=False)
    signs: Authority
    coming: Authority | None = None
    former: tuple[x509.Certificate, ...] = ()

    @classmethod
    def created(cls, service: str, password: str, now: datetime.datetime) -> Self:
        return cls(service, password, authority.create(service, now))

    @classmethod
    def from_record(
        cls,
        service: str,
        record: Mapping[str, Any],
        passwords: Sequence[str],
    ) -> tuple[Self, bool]:
        """Return the stored authority, and whether to store it again with the first password.

        Raises AuthorityError.
        """
        signs, used = authority.from_record(record, passwords)
        coming: Authority | None = None
        former: tuple[x509.Certificate, ...] = ()
        if record.get("coming"):
            coming, _ = authority.from_record(record["coming"], passwords)
        if record.get("former"):
            try:
                former = tuple(x509.load_pem_x509_certificates(record["former"].encode()))
            except (AttributeError, ValueError) as error:
                raise AuthorityError(
                    f"the certificate authority in ZooKeeper: the record is damaged ({error})"
                ) from error
        return cls(service, passwords[0], signs, coming, former), used != passwords[0]

    def to_record(self) -> dict[str, Any]:
        """Return the stored form; `from_record` reads it."""
        record = authority.to_record(self.signs, self.password)
        if self.coming is not None:
            record["coming"] = authority.to_record(self.coming, self.password)
        if self.former:
            record["former"] = b"".join(map(to_pem, self.former)).decode("ascii")
        return record

    @property
    def stage(self) -> RotationStage:
        if self.coming is not None:
            return RotationStage.COMING
        return RotationStage.FORMER if self.former else RotationStage.ALONE

    @property
    def in_force(self) -> Authority:
        """Return the authority that signs, with all roots that tasks must trust."""
        roots = (*self.signs.roots, *(self.coming.roots if self.coming else ()), *self.former)
        return replace(self.signs, roots=roots, stage=self.stage)

    def advanced(self, now: datetime.datetime) -> Self:
        """Return the next step in the replacement of the authority."""
        if self.coming is not None:
            return replace(self, signs=self.coming, coming=None, former=self.signs.roots)
        if self.former:
            return replace(self, former=())
        return replace(self, coming=authority.create(self.service, now))
