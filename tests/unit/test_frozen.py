"""The quick dataclasses behave as Python's own frozen ones."""

import dataclasses
import inspect
from typing import ClassVar

import pytest

from holdfast.frozen import frozen, replace


@frozen
class Wide:
    first: int
    second: tuple = ()
    derived: int = dataclasses.field(default=0, init=False, compare=False)


@frozen
class Single:
    first: tuple


@frozen
class ByKeyword:
    second: int = dataclasses.field(kw_only=True)
    first: int


@pytest.mark.parametrize("value", [Wide(1, (2,)), Single((1, 2)), ByKeyword(1, second=2)])
def test_a_copy_has_the_change_and_the_original_has_not(value):
    assert replace(value, first=7) == dataclasses.replace(value, first=7) != value
    assert {replace(value)} == {value}


def test_what_was_derived_from_the_original_is_not_copied():
    value = Wide(1)
    object.__setattr__(value, "derived", 5)
    assert replace(value, first=2).derived == 0


def test_an_unknown_field_is_an_error():
    with pytest.raises(TypeError, match="third"):
        replace(Wide(1), third=3)


def test_equality_and_text_leave_out_the_fields_that_say_so():
    @frozen
    class Login:
        user: str
        password: str = dataclasses.field(repr=False)
        tries: int = dataclasses.field(compare=False)
        notes: list = dataclasses.field(default_factory=list, hash=False, repr=False)

    assert repr(Login("ann", "secret", 1)).endswith(".Login(user='ann', tries=1)")
    assert len({Login("ann", "a", 1), Login("ann", "a", 2), Login("ann", "b", 1)}) == 2


def test_a_subclass_is_not_equal_to_its_base_and_keeps_its_own_methods():
    @frozen
    class Other(Single):
        def __repr__(self):
            return "hidden"

    assert Other(()) != Single(())
    assert (repr(Other(())), Other(())) == ("hidden", Other(()))


def test_a_plain_class_takes_the_arguments_that_pythons_own_does():
    def made(decorator):
        @decorator
        class Plain:
            kind: ClassVar[str] = "plain"
            first: int
            second: str = "b"
            third: tuple = ()

        return Plain

    assert inspect.signature(made(frozen)) == inspect.signature(made(dataclasses.dataclass))
    assert dataclasses.astuple(made(frozen)(1, third=(3,))) == (1, "b", (3,))
    with pytest.raises(TypeError, match=r"Plain.__init__.*'first'"):
        made(frozen)()


def test_a_default_does_not_slip_to_a_later_field():
    class Wrong:
        first: int = 1
        second: int

    with pytest.raises(TypeError, match="without a default"):
        frozen(Wrong)
