"""Writes a report as JUnit's XML: a suite for each service, a case for each rule."""

from holdfast.compliance.findings import Status
from holdfast.compliance.report import Body, described
from holdfast.junit import Case, Remark, document, suite


def as_junit(report: Body) -> str:
    """Return the document, in ASCII."""
    facts = {key: report[key] for key in ("scope", "version", "benchmark", "policy_sha256")}
    suites = []
    for service in report["services"]:
        properties = {**facts, "data_class": service["data_class"]}
        cases = [_case(report, rule) for rule in service["rules"]]
        suites.append(suite(service["name"], report["at"], properties, cases))
    return document("holdfast compliance", suites)


def _case(report: Body, rule: Body) -> Case:
    lines = [f"{each['status']}: {described(each)}" for each in rule["findings"]]
    status, remark = rule["status"], None
    if status in (Status.FAIL, Status.UNKNOWN):
        text = "\n".join([*lines, rule["remedy"]])
        remark = Remark("failure" if status == Status.FAIL else "error", lines[0], status, text)
    elif status != Status.PASS:
        remark = Remark("skipped", lines[0])
    cis = f" ({report['benchmark']}: {', '.join(rule['cis'])})" if rule["cis"] else ""
    return Case(rule["id"], remark, "\n".join([f"{rule['title']}{cis}", *lines]))
