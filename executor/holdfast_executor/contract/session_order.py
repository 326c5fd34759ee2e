"""The order to run a command for an operator: what the scheduler sends in a MESSAGE.

It passes through a master and the agent, and so has no more than where the executor is to call back
and a token that opens this one session. All else goes over that connection.
"""

from __future__ import annotations

from typing import NamedTuple

from holdfast_executor.contract import features, framework_message

PATH = "/v1/sessions"


class SessionOrder(NamedTuple):
    """Where the scheduler's API is, and the task that the command belongs to, by its id."""

    task_id: str
    host: str
    port: int
    encrypted: bool
    token: str

    def encode(self) -> str:
        """The order as base64 text, ready for the JSON field `data` of a MESSAGE."""
        return framework_message.encode("session", self._asdict(), [features.EXEC])

    @staticmethod
    def decode(data: str) -> SessionOrder:
        """Raises ValueError when it is no order, or has an unknown feature or key."""
        try:
            said = framework_message.decode("session", data)
            features.check_keys(said, SessionOrder._fields, "session")
            return SessionOrder(
                str(said["task_id"]),
                str(said["host"]),
                int(said["port"]),
                bool(said["encrypted"]),
                str(said["token"]),
            )
        except (KeyError, TypeError, ValueError) as error:
            raise ValueError(f"not an order for a session: {error!r}") from None
