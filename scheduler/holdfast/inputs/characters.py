"""Finds what people do not see in a line, or what other programs have left in it."""

import re
import unicodedata

BYTE_ORDER_MARK = "\ufeff"
SAVE_AS_UTF_8 = "save the file as UTF-8"
_INVISIBLE = re.compile(
    "[\0-\x08\x0b-\x1f\x7f-\xa0\xad\u2000-\u200f\u2028-\u202f\u205f\u2060\u3000\ufeff\ufffe\uffff]"
)
_CONFLICT = re.compile(r"(<{7}|={7}|>{7})(\s|$)")
_PRETTY = re.compile("[ =\\[]([\u2018\u201a\u201c-\u201e]|[\u2013\u2014][a-z-])")
_NAMES = {BYTE_ORDER_MARK: "byte order mark", "\r": "carriage return"}
TYPOGRAPHIC_QUOTES = tuple("\u2018\u2019\u201a\u201c\u201d\u201e")


def invisible_in(text: str) -> str:
    """Return the name of the first invisible character but space, tab and \\n; "" if none."""
    found = _INVISIBLE.search(text)
    if found is None:
        return ""
    name = _NAMES.get(found[0]) or unicodedata.name(found[0], "control character").lower()
    return f"an invisible character ({name}, U+{ord(found[0]):04X})"


def pasted_in(line: str) -> str:
    """Return a warning if a valid line has what web pages and word processors put into text."""
    code = line.lstrip(BYTE_ORDER_MARK).replace("\r", "")
    if code.isascii() or code.lstrip(" \t").startswith("#"):
        return ""
    code = code.partition(" # ")[0]
    found = invisible_in(code) or ("a typographic quote or dash" if _PRETTY.search(code) else "")
    remedy = "unless you mean it, type the line again"
    return found and f"this line has {found}, which is part of its key or value; {remedy}"


def damage_in(line: str) -> str:
    """Return the likely cause and remedy for a line that cannot be read; "" if none is known."""
    if "\0" in line:
        return (
            "this line has zero bytes: the file is damaged, or a part of it is UTF-16, as `>>` of"
            f" PowerShell writes; type the line again, and {SAVE_AS_UTF_8}"
        )
    if _CONFLICT.match(line):
        return "this line marks a merge conflict; keep one side of it, and remove the marks"
    if line.lstrip().startswith("```"):
        return "this line is the fence of a code block in Markdown; remove it"
    if invisible := invisible_in(line):
        return f"this line has {invisible}; type it again"
    if any(quote in line for quote in TYPOGRAPHIC_QUOTES):
        return 'this line has typographic quotes; write straight ones (")'
    return ""
