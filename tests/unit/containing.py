"""Compares a message with its key words, so that a test survives a better wording."""


def containing(*words: str) -> str:
    """Return a text that equals every text with all of these words in it."""
    return _Containing(words)


class _Containing(str):
    __slots__ = ("_words",)
    _words: tuple[str, ...]

    def __new__(cls, words: tuple[str, ...]) -> _Containing:
        text = super().__new__(cls, f"... {' ... '.join(words)} ...")
        text._words = words
        return text

    def __eq__(self, other: object) -> bool:
        return isinstance(other, str) and all(word in other for word in self._words)

    def __ne__(self, other: object) -> bool:
        return not self == other

    __hash__ = str.__hash__
