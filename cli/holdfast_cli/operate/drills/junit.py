"""Writes a report of drills as JUnit's XML: one suite, with a case for each run."""

from collections import Counter

import click

from holdfast.junit import Case, Remark, document, suite
from holdfast_cli.operate.drills import terminal, words
from holdfast_cli.operate.drills.client import Body
from holdfast_cli.operate.drills.report import is_cut_short


def as_junit(report: Body) -> str:
    """Return the document, in ASCII. Only a run that has passed is a case without a remark: one
    that an operator stopped, or that waited in vain, is an error, which fails a build too."""
    runs, cases = report["runs"], []
    seen: Counter[str] = Counter()
    for run in runs:
        seen[run["drill"]] += 1
        number = seen[run["drill"]]
        cases.append(_case(run["drill"] + (f" #{number}" if number > 1 else ""), run))
    for each in report["skipped"]:
        why = each["obstacle"]
        remark = Remark("error" if why == "not-now" else "skipped", each["message"], why)
        cases.append(Case(each["drill"], remark))
    has_error = any(case.remark and case.remark.kind == "error" for case in cases)
    if report["result"] == "incomplete" and not has_error:
        cases.append(Case("all drills", Remark("error", "Not all drills have run.", "incomplete")))
    began = runs[0]["began"] if runs else report["at"]
    only = suite(report["service"], began, {"version": report["version"]}, cases)
    return document("holdfast drill", [only]) + "\n"


def _case(name: str, run: Body) -> Case:
    remark = None
    if failed := [each for each in run["checks"] if not each["passed"]]:
        lines = [f"{each['check']}: {each['text']}" for each in failed]
        lines += (f"lost: {each}" for each in words.lost_writes(run))
        remark = Remark("failure", run["message"], failed[0]["check"], "\n".join(lines))
    elif is_cut_short(run):
        remark = Remark("error", words.outcome(run), words.result(run))
    elif run["result"] != "passed":
        remark = Remark("skipped", words.outcome(run))
    seconds = max((run["ended"] or run["began"]) - run["began"], 0.0)
    return Case(name, remark, click.unstyle("\n".join(terminal.whole(run))), seconds)
