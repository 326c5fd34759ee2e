"""Writes a report of drills as one HTML page, which has no script and loads nothing."""

from collections.abc import Iterable, Iterator, Sequence

from holdfast_cli.display import output
from holdfast_cli.operate.drills import words
from holdfast_cli.operate.drills.client import Body
from holdfast_cli.operate.drills.plot import plot, safe
from holdfast_cli.operate.drills.report import BY_DRILL, by_drill

MOST_PLOTS, MOST_ROWS, MOST_ENTRIES, MOST_LOST = 30, 1000, 200, 100

_STYLE = """
:root{color-scheme:light dark;--ink:#1c2128;--faint:#57606a;--paper:#fff;--line:#d0d7de;
--good:#116329;--bad:#c2182b;--warn:#8a5a00;--writes:#1f6fd0;--other:#7c3fc4}
@media(prefers-color-scheme:dark){:root{--ink:#e6edf3;--faint:#a2acb7;--paper:#11151b;
--line:#363d46;--good:#56d364;--bad:#ff8078;--warn:#e3b341;--writes:#62aaff;--other:#c9a2ff}}
body{font:15px/1.45 system-ui,sans-serif;color:var(--ink);background:var(--paper);margin:0}
main{max-width:62rem;margin:auto;padding:1.5rem 1rem 3rem;overflow-wrap:anywhere}
h1{font-size:1.6rem;margin:0}h2{font-size:1.25rem;margin:2rem 0 .3rem}
h3{font-size:1rem;margin:1.2rem 0 .2rem}p{margin:.3rem 0}a{color:var(--writes)}
section{border-top:1px solid var(--line);margin-top:2rem}section h2{margin-top:1rem}
.wide{overflow-x:auto}table{border-collapse:collapse;font-variant-numeric:tabular-nums}
th,td{text-align:left;vertical-align:top;padding:.2rem 1.2rem .2rem 0;white-space:nowrap;
border-bottom:1px solid var(--line)}th{color:var(--faint);font-weight:600}
.prose td:last-child{white-space:normal;width:100%;min-width:16rem}
dl{display:flex;flex-wrap:wrap;gap:.8rem 1.4rem;margin:1rem 0}
dt,small,.faint{color:var(--faint)}dt{font-size:.8rem}dd{margin:0;font-size:1.3rem}
small{display:block;max-width:8rem;font-size:.75rem}.lead{font-size:1.1rem}
.passed{color:var(--good)}.failed{color:var(--bad)}.stopped,.running,.incomplete{color:var(--warn)}
svg{width:100%;min-width:44rem;display:block}text{font-size:12px;fill:var(--ink)}
text.faint{fill:var(--faint)}.grid{stroke:var(--line)}
.rate{fill:var(--writes);fill-opacity:.25;stroke:var(--writes)}.writes{fill:var(--writes)}
.during{fill:var(--warn);fill-opacity:.14}.fault{fill:var(--warn)}.gap{fill:var(--faint)}
.lost{fill:var(--bad)}.mark path{stroke:currentColor;stroke-dasharray:4 3}
.mark text{fill:currentColor}.mark.leader,.mark.scheduler{color:var(--other)}
.mark.well{color:var(--good)}.mark.fault{color:var(--warn)}
"""


def as_page(report: Body) -> str:
    title = safe(f"Drills of {report['service']}: {report['result']}")
    made = safe(f"Reported {output.moment(report['at'])} by Holdfast {report['version']}.")
    shown = _with_plots(report["runs"])
    parts = [
        '<!doctype html>\n<html lang="en"><head><meta charset="utf-8">',
        '<meta name="viewport" content="width=device-width,initial-scale=1">',
        '<meta http-equiv="Content-Security-Policy"'
        " content=\"default-src 'none'; style-src 'unsafe-inline'\">",
        f"<title>{title}</title><style>{_STYLE}</style></head><body><main>",
        f'<h1 class="{safe(report["result"])}">{title}</h1>',
        f'<p class="lead">{safe(report["summary"])}</p><p class="faint">{made}</p>',
        *_overview(report, {run["id"] for run in shown}),
        *(part for run in shown for part in _run(run)),
        "</main></body></html>\n",
    ]
    return "\n".join(parts)


def _with_plots(runs: Sequence[Body]) -> list[Body]:
    """Return all of a few runs. Of many, return those that did not pass, and the run of each drill
    with the longest gap."""
    if len(runs) <= MOST_PLOTS:
        return list(runs)
    by_gap = sorted(runs, key=lambda run: run["figures"]["longest_gap"] or 0)
    worst = {run["drill"]: run for run in by_gap}.values()
    wanted = [*(run for run in reversed(runs) if run["result"] != "passed"), *worst]
    return list({run["id"]: run for run in wanted}.values())[:MOST_PLOTS]


def _overview(report: Body, plotted: set[str]) -> Iterator[str]:
    runs = report["runs"]

    def row(run: Body) -> list[str]:
        name, result, *rest = map(safe, words.row(run))
        if run["id"] in plotted:
            name = f'<a href="#run-{safe(run["id"])}">{name}</a>'
        return [name, _word(result), *rest, safe(output.moment(run["began"]))]

    table = _table("Runs", (*words.HEADINGS, "began"), map(row, runs[-MOST_ROWS:]))
    if len(runs) > MOST_PLOTS:
        yield "<h2>By drill</h2><p>Times are the longest of all runs.</p>"
        yield _table("By drill", BY_DRILL, (map(safe, each) for each in by_drill(report)))
        which = f"The last {MOST_ROWS} of" if len(runs) > MOST_ROWS else "All"
        yield f"<details><summary>{which} {len(runs)} runs</summary>{table}</details>"
        yield "<p>Below are the runs that did not pass, and the longest gap of each drill.</p>"
    elif len(runs) > 1:
        yield f"<h2>Runs</h2>{table}"
    if report["skipped"]:
        keys = ("drill", "obstacle", "message")
        rows = ([safe(each[key]) for key in keys] for each in report["skipped"])
        yield "<h2>Skipped</h2>" + _table("Skipped", ("drill", "obstacle", "reason"), rows, "prose")


def _run(run: Body) -> Iterator[str]:
    id_, result = safe(run["id"]), safe(words.result(run))
    yield f'<section id="run-{id_}"><h2>{safe(run["drill"])}: {_word(result)}</h2>'
    yield f'<p>{safe(run["description"])}</p><p class="faint">{safe(words.origin(run))}.</p>'
    if run["message"]:
        yield f'<p class="{result}">{safe(run["message"])}</p>'
    yield "<dl>"
    for name, value, remark in words.figures(run):
        yield f"<div><dt>{name}</dt><dd>{safe(value)}<small>{safe(remark)}</small></dd></div>"
    yield "</dl>"
    if run["writers"]:
        yield _wide(f"Plot of run {id_}", plot(run))
    if lost := "".join(f"<li>{safe(each)}</li>" for each in words.lost_writes(run, MOST_LOST)):
        yield f"<h3>Lost writes</h3><ul>{lost}</ul>"
    checks = (
        (safe(each["check"]), _word("passed" if each["passed"] else "failed"), safe(each["text"]))
        for each in run["checks"]
    )
    yield "<h3>Checks</h3>"
    yield _table(f"Checks of run {id_}", ("check", "result", "evidence"), checks, "prose")
    zero = run["began"] if run["fault_began"] is None else run["fault_began"]
    entries = (
        (words.time_of_day(e["at"]), f"{e['at'] - zero:+.1f} s", safe(e["kind"]), safe(e["text"]))
        for e in run["timeline"][:MOST_ENTRIES]
    )
    headings = ("UTC", "since fault" if run["fault_began"] else "since start", "event", "details")
    yield "<h3>Timeline</h3>" + _table(f"Timeline of run {id_}", headings, entries, "prose")
    if (left := len(run["timeline"]) - MOST_ENTRIES) > 0:
        yield f"<p>And {left} more entries, which the report in JSON has.</p>"
    yield "</section>"


def _word(result: str) -> str:
    return f'<b class="{result}">{result}</b>'


def _table(
    name: str, headings: Sequence[str], rows: Iterable[Iterable[str]], kind: str = ""
) -> str:
    """The cells are HTML."""
    head = "".join(f'<th scope="col">{each}</th>' for each in headings)
    body = "".join(f"<tr>{''.join(f'<td>{cell}</td>' for cell in row)}</tr>" for row in rows)
    return _wide(name, f'<table class="{kind}"><tr>{head}</tr>{body}</table>')


def _wide(name: str, content: str) -> str:
    """On a narrow screen it scrolls by itself, also by the keyboard."""
    return f'<div class="wide" role="group" aria-label="{name}" tabindex="0">{content}</div>'
