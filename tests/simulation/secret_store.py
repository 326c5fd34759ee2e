"""The one secret of the service, which operators change."""

from holdfast.secrets.store import SecretStore
from tests.simulation.clock import Clock

PATH = "root-password"


class Secret(SecretStore):
    """A file that all schedulers read. `values` are all that it has had, each since when."""

    def __init__(self) -> None:
        super().__init__(None, {})
        self.values = [(0.0, b"the first password")]

    def write(self, value: bytes, clock: Clock) -> None:
        self.values.append((clock.now, value))

    def value_at(self, time: float) -> bytes:
        return next(value for since, value in reversed(self.values) if since <= time)

    def stamp(self, path: str) -> object:
        return len(self.values)

    def unchanged_since(self, path: str) -> float | None:
        return None

    def read(self, path: str) -> bytes:
        return self.values[-1][1]
