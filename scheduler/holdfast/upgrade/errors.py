"""The error of an upgrade."""


class CannotUpgrade(Exception):
    """The records cannot be converted. The text names the record, the cause and the remedy."""
