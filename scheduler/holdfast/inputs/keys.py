"""The keys that a mapping can have, and advice about one that it cannot have."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from holdfast.inputs.characters import invisible_in
from holdfast.inputs.spelling import closest, folded

_MOST_PLACES = 3
_MISSPELT = 0.75


@dataclass(frozen=True, slots=True)
class Keys:
    """The allowed keys of a mapping, and `synonyms` that other programs have for them.

    If `ignored` is set, other keys are ignored with a warning, unless they look like a misspelt
    allowed key, or like one of those that are `never_ignored`.
    """

    allowed: tuple[str, ...]
    ignored: Mapping[str, str] | None = None
    synonyms: Mapping[str, str] = field(default_factory=dict)
    never_ignored: tuple[str, ...] = ()

    def ignores(self, key: str) -> bool:
        """Return whether an unknown key is no error. `placement-rule` is one."""
        if self.ignored is None:
            return False
        extends = folded(key).startswith(tuple(f"{each}-" for each in self.allowed))
        return key in self.ignored or not (extends or closest(key, self.allowed, _MISSPELT))

    def advice(self, key: str, places: Mapping[str, Keys]) -> str:
        """Return what to do about an unknown key, with a final mark; "" if nothing is known.

        `places` are all mappings of the file, by their names in messages, such as "in a pod".
        """
        if invisible := invisible_in(key):
            return f"it has {invisible}: type it again."
        if key.partition(":")[0] in self.allowed:
            return "write a space after the colon."
        homes = [name for name, keys in places.items() if key in keys.allowed][:_MOST_PLACES]
        meant = self.synonyms.get(folded(key))
        meant = meant or closest(key, self.allowed, _MISSPELT if homes else 0.6)
        belongs = f"it belongs {' or '.join(homes)}: move it, or check its indentation."
        if meant:
            return f"did you mean {meant!r}?" + (f" Else {belongs}" if homes else "")
        return belongs if homes else ""
