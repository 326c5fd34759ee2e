"""The command behind `./test` and `./test --all`. A stage that fails hides no other."""

import argparse
import os
import sys
import textwrap
import time
from collections import Counter
from concurrent.futures import ThreadPoolExecutor

from tests.releases.table import LATEST
from tests.runner import ROOT, changes, stages, turns
from tests.runner.tiers import file_of, group_of, tier_of


def check_and_collect(checks):
    """Return the number of failed checks, and the tier of each test."""
    with ThreadPoolExecutor(os.cpu_count()) as threads:
        collection = threads.submit(stages.collect)
        passed = list(threads.map(lambda one: stages.check(one, ["sh", "-c", checks[one]]), checks))
    collected, marks = collection.result()
    return [*passed, collected].count(False), {test: tier_of(test, marks[test]) for test in marks}


def of_tier(tiers, tier):
    return [test for test in tiers if tiers[test] == tier]


def in_turn(tiers):
    """Return the slow and the heavy tests that this commit runs."""
    since = os.environ.get("HOLDFAST_CHANGED_SINCE", LATEST.commit)
    changed, seed = changes.changed_paths(ROOT, since), changes.seed(ROOT)
    if changed is None:
        print(f"This clone lacks the commit {since}, so changed files get no priority.")
    return [
        turns.choose(of_tier(tiers, tier), changed or (), seed, turns.BUDGET_SECONDS[tier])
        for tier in ("slow", "heavy")
    ]


def left_out(tiers, chosen):
    """Return what `./test --all` leaves out, and how to run it."""
    lines = []
    for tier, parts in (("slow", "units clusters"), ("heavy", "NAME")):
        waiting = (test for test in of_tier(tiers, tier) if test not in chosen)
        if groups := Counter(group_of(file_of(test)).name for test in waiting):
            named = ", ".join(f"{name} {count}" for name, count in sorted(groups.items()))
            lines.append(f"Left out, {tier} (run `./test --long {parts}`): {named}.")
    lines.append(f"Left out, long (run `./test --long`): {len(of_tier(tiers, 'long'))}.")
    wrapper = textwrap.TextWrapper(100, subsequent_indent="  ", break_on_hyphens=False)
    return "\n".join(map(wrapper.fill, lines))


def main(arguments):
    """Return the exit code."""
    parser = argparse.ArgumentParser(prog="./test")
    parser.add_argument("--all", action="store_true", help="also run slow and heavy tests")
    parser.add_argument("--list", action="store_true", help="only print whose turn it is")
    parser.add_argument("--checks", action="store_true", help="run the checks, and no test")
    options = parser.parse_args(arguments)
    began = time.monotonic()

    checks = stages.CHECKS | (stages.SLOW_CHECKS if options.all or options.checks else {})
    failed, tiers = check_and_collect({} if options.list else checks)
    slow, heavy = in_turn(tiers) if options.all else ([], [])
    if options.list:
        print(*slow, *heavy, sep="\n")
    if options.list or options.checks:
        return int(failed > 0)

    counts = Counter(failed=failed)
    whole = ("quick", "always") if options.all else ("quick",)
    light = stages.mixed([test for test in tiers if tiers[test] in whole or test in slow])
    examples = ("--hypothesis-profile=fixed",) if options.all else ()
    for name, tests, how in (
        ("tests", light, stages.SIDE_BY_SIDE),
        ("heavy tests", heavy, stages.ONE_BY_ONE),
    ):
        if tests:
            print(f"== {len(tests)} {name}", flush=True)
            counts += stages.run(tests, how + examples)

    if options.all:
        print(left_out(tiers, {*slow, *heavy}))
    else:
        print("`./test --all` and `./test --long` run the tests that were left out.")
    if failed:
        print(f"{failed} of the checks failed. Their output is at the top.")
    counts["left out"] = len(tiers) - len(light) - len(heavy)
    totals = (f"{counts[each]} {each}" for each in ("passed", "failed", "skipped", "left out"))
    minutes, seconds = divmod(round(time.monotonic() - began), 60)
    print(f"{', '.join(totals)} in {minutes} min {seconds} s")
    return int(counts["failed"] > 0)


if __name__ == "__main__":
    try:
        sys.exit(main(sys.argv[1:]))
    except KeyboardInterrupt:
        sys.exit(130)
