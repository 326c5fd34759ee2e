"""The exception for a failed request during the adoption of another scheduler's service."""


class NoAnswer(Exception):
    """The old scheduler, the Mesos master or an agent did not respond, or refused a request.

    The message is shown to the operator.
    """
