"""Writes JUnit's XML, for the reports of compliance and of drills."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Literal
from xml.etree.ElementTree import Element, SubElement, indent, tostring

from holdfast.printable import printable


@dataclass(frozen=True, slots=True)
class Remark:
    """Why a case has not passed. An error fails a build, as a failure does."""

    kind: Literal["failure", "error", "skipped"]
    message: str
    type: str = ""
    text: str = ""


@dataclass(frozen=True, slots=True)
class Case:
    """A test case. It has passed if it has no `remark`."""

    name: str
    remark: Remark | None
    output: str = ""
    seconds: float = 0.0


def document(title: str, suites: Sequence[Element]) -> str:
    """Return the document with these suites, in ASCII."""
    root = Element("testsuites", name=title)
    root.extend(suites)
    _add_totals(root)
    indent(root)
    text: bytes = tostring(root, encoding="us-ascii", xml_declaration=True)
    return text.decode()


def suite(name: str, at: float, properties: Mapping[str, str], cases: Sequence[Case]) -> Element:
    """Return a suite that began `at` that time. Empty properties are left out."""
    began = datetime.fromtimestamp(at, UTC).strftime("%Y-%m-%dT%H:%M:%S")
    element = Element("testsuite", name=name, timestamp=began)
    SubElement(element, "properties").extend(
        [Element("property", name=key, value=value) for key, value in properties.items() if value]
    )
    element.extend([_case(name, case) for case in cases])
    _add_totals(element)
    element.set("skipped", str(len(element.findall("testcase/skipped"))))
    return element


def _case(classname: str, case: Case) -> Element:
    element = Element("testcase", classname=classname, name=case.name, time=_time(case.seconds))
    if remark := case.remark:
        told = SubElement(element, remark.kind, message=_text(remark.message))
        if remark.kind != "skipped":
            told.set("type", remark.type)
            told.text = _text(remark.text)
    if case.output:
        SubElement(element, "system-out").text = _text(case.output)
    return element


def _add_totals(element: Element) -> None:
    for name, tag in ("tests", "testcase"), ("failures", "failure"), ("errors", "error"):
        element.set(name, str(len(element.findall(f".//{tag}"))))
    element.set("time", _time(sum(float(case.attrib["time"]) for case in element.iter("testcase"))))


def _time(seconds: float) -> str:
    return f"{seconds:.3f}" if seconds else "0"


def _text(text: str) -> str:
    """XML cannot have control characters, which the output of a probe may have."""
    return printable(text, len(text), keep="\n")
