"""Changes the labels of existing reservations, in the background.

Old releases labelled reservations with a key that is unsafe in a role that other frameworks share.
The scheduler's core prepares the calls to the master's operator API that replace the key, and
requests them with `Relabel`. The result returns to the core as the event `RelabelAnswered`.
"""

from collections.abc import Callable

from holdfast.core.effects import Relabel
from holdfast.core.events import RelabelAnswered
from holdfast.engine.background import Asker
from holdfast.mesos.access import Access
from holdfast.mesos.relabel import NotRelabelled, relabel


class Relabeller(Asker[Relabel, RelabelAnswered]):
    """Sends the calls of each request in a thread pool, and passes the result to `post`."""

    def __init__(
        self,
        access: Access,
        master_url: Callable[[], str | None],
        post: Callable[[RelabelAnswered], None],
    ) -> None:
        super().__init__(post, "relabel")
        self._access = access
        """Makes HTTP sessions with the credentials and TLS settings for the master."""
        self._master_url = master_url
        """Returns the URL of the leading master, or None without a connection."""

    def answer(self, question: Relabel) -> RelabelAnswered:
        """Send the calls, and return an event that has the error message if they have failed.

        `no_effect` in the event says that the failed calls have surely changed nothing.
        """
        url = self._master_url()
        if url is None:
            return RelabelAnswered(question.id, "no master is connected", no_effect=True)
        try:
            relabel(self._access, url, question.agent_id, question.calls)
        except NotRelabelled as error:
            return RelabelAnswered(question.id, str(error), error.no_effect)
        return RelabelAnswered(question.id)

    def failed(self, question: Relabel, reason: str) -> RelabelAnswered:
        """Return the event after an unexpected exception. The labels may have changed or not."""
        return RelabelAnswered(question.id, reason)
