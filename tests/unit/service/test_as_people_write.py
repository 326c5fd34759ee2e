"""svc.yml with units, lists and names of other programs, and the remedies in its messages."""

import re
import sys

import pytest

from holdfast import ready_made
from holdfast.service.load import load, read_file
from holdfast.service.problems import ServiceError
from holdfast_cli.start.definition import is_valid, problems_of
from tests.sampling import sample
from tests.unit.service.definitions import SERVICES, definition, model, only, pod_of, task_of

VOLUME = "{path: data, type: ROOT, size: 10}"


def warnings(text, environment=None):
    found = []
    model(text, environment, found)
    return [f"{each.path}: {each.message}" for each in found]


def test_every_size_and_duration_takes_a_unit():
    text = definition(
        task="""
        cpus: <500m=0.5>
        shm-size: <1Gi=1024>
        kill-grace-period: <5m=300>
        resource-limits: {cpus: <1500m=1.5>, memory: <2G=2048>}
        readiness-check: {cmd: check, interval: <500ms=0.5>, delay: <0s=0>, timeout: <1m=60>}
        health-check: {cmd: check, interval: <1s=1>, delay: <2s=2>, timeout: <3s=3>,
          grace-period: <1h=3600>, max-consecutive-failures: 1}
        """,
        pod="""
        min-ready-secs: <1m=60>
        shutdown-delay: <1m30s=90>
        hooks: {create: {cmd: a, timeout: <1h=3600>} }
        rlimits: {RLIMIT_STACK: {soft: <8M=8388608>, hard: <1G=1073741824>} }
        volume: {path: data, type: ROOT, size: <10GB=10240>,
          grow: {up-to: <1T=1048576>, wait: <2h=7200>, above: <70%=70>, by: <10%=10>} }
        """,
        top="""
        disaster: {window-secs: <10m=600>, lost-pods-percent: <30%=30>}
        replacement-failure-policy:
          {permanent-failure-timeout-secs: <1d=86400>, min-replace-delay-secs: <1h=3600>}
        backups: {b: {pod: node, to: a, snapshot: stop, memory: <1G=1024>, timeout: <1h30m=90m>} }
        validation: [{path: pods.node.tasks.server.memory, at-most: <1Gi=1024>}]
        """,
    ).replace("256", "<512M=512>")
    with_units, bare = (re.sub("<(.+?)=(.+?)>", part, text) for part in (r"\1", r"\2"))
    assert model(with_units) == model(bare)


@pytest.mark.parametrize(
    ("task", "unit"),
    [("shm-size: 1,5GB", "MB"), ("kill-grace-period: 5M", "seconds"), ("cpus: 1G", "CPUs")],
)
def test_a_refusal_names_the_unit(task, unit):
    assert f"; write it in {unit}, or with a unit as in" in only(definition(task))[1]


@pytest.mark.parametrize("name", sample(ready_made.names(), "etcd"))
def test_the_programs_of_a_ready_made_service_get_bare_numbers(name):
    file = SERVICES / name / "svc.yml"
    values = {"MEM": ("2Gi", "2048"), "DISK": ("10GB", "10240"), "CPUS": ("1500m", "1.5")}
    names = dict(re.findall(r"{{(\w+_(MEM|DISK|CPUS)(?:ORY)?)}}", file.read_text()))
    assert len(names) >= 3
    common = {"FRAMEWORK_ZOOKEEPER": "127.0.0.1:2181", "BACKUP_REPOSITORY": "a"}
    with_units, bare = (
        read_file(file, common | {each: values[kind][form] for each, kind in names.items()})
        for form in (0, 1)
    )
    assert (with_units.spec, with_units.warnings) == (bare.spec, bare.warnings)


def test_without_a_default_a_variable_keeps_its_unit_and_that_is_said():
    text = definition("shm-size: {{M}}\ncmd: java -Xmx{{M}}")
    assert model(text, {"M": "1g"}).pods[0].tasks[0].cmd == "java -Xmx1g"
    (warning,) = warnings(text, {"M": "1g"})
    assert warning.endswith("as 1g; if this line needs a bare number, set it to 1024")


def backup(schedule):
    keys = f"pod: node, to: a, command: a, restore: b, schedule: '{schedule}'"
    return definition(top=f"backups:\n  b: {{{keys}}}")


@pytest.mark.parametrize(
    ("name", "fields"),
    [
        ("@daily", "0 0 * * *"),
        ("Hourly", "0 * * * *"),
        ("@weekly", "0 0 * * 0"),
        ("@monthly", "0 0 1 * *"),
        ("@annually", "0 0 1 1 *"),
        ("@every 6h", "0 */6 * * *"),
        ("@every 15m", "*/15 * * * *"),
    ],
)
def test_a_named_schedule_is_stored_as_five_fields(name, fields):
    assert pod_of(backup(name)).tasks[-1].backup.schedule == fields


@pytest.mark.parametrize(
    ("schedule", "remedy"),
    [
        ("@dayly", "did you mean '@daily'"),
        ("@every 7h", "hours that divide a day"),
        ("CRON_TZ=CET 0 2 * * *", "Remove the time zone"),
        ("0 0 2 * * ?", "* in place of ?"),
    ],
)
def test_a_schedule_of_another_program(schedule, remedy):
    assert remedy in only(backup(schedule))[1]


@pytest.mark.parametrize(
    "rules",
    [
        "[[rack, MAX_PER, 2]]",
        "[rack, MAX_PER, 2]",
        "\n- rack:MAX_PER:2",
        "\n- [rack, MAX_PER, '2']",
    ],
)
def test_placement_as_a_list(rules):
    expected = pod_of(definition(pod="placement: rack:MAX_PER:2"))
    assert pod_of(definition(pod=f"placement: {rules}")) == expected


def test_a_key_at_the_top_can_hold_anchors():
    assert task_of(definition("env: *a", top="x-env: &a {A: b}")).env == {"A": "b"}


def test_a_secret_that_a_template_would_escape_gets_a_warning():
    task, pod = (
        "configs:\n a: {template: app.conf, dest: a}",
        "secrets:\n a: {secret: a, env-key: PORT}",
    )
    (warning,) = warnings(definition(task, pod))
    assert warning.endswith("to prevent that, write {{{PORT}}}")


def test_merge_keys():
    task = "labels: &a {A: '1', B: '1'}\nenv: {B: '2', <<: [*a, {A: '3', C: '3'}]}"
    assert task_of(definition(task)).env == {"A": "1", "B": "2", "C": "3"}


@pytest.mark.parametrize(
    ("parts", "remedy"),
    [
        ({"task": "shm-size: 256k"}, "at least 1, found '256k', which is 0.25 in MB"),
        ({"task": "placement: a"}, "it belongs in a pod: move it"),
        ({"task": "environment: {}"}, "did you mean 'env'?"),
        ({"task": "cmd: [a, b]"}, "write it as one text in quotes"),
        ({"task": "env: [A=b]"}, "write `key: value` without `- `"),
        ({"top": "zookeeper: a"}, "it belongs under `scheduler`"),
        ({"pod": "placement: '@zones:UNIQUE'"}, "did you mean '@zone'?"),
        ({"pod": "placement: {hostname: UNIQUE}"}, 'such as [["hostname", "UNIQUE"]]'),
    ],
)
def test_an_error_has_its_remedy(parts, remedy):
    assert remedy in only(definition(**parts))[1]


@pytest.mark.parametrize(
    ("parts", "words"),
    [
        ({"task": f"ports:\n {'a' * 63}: {{port: 0, advertise: true}}"}, "no SRV record"),
        ({"task": "env:\n \xa0A: b"}, "no-break space"),
        ({"task": "cmd: sleep\xa01"}, "no-break space"),
        ({"task": "cmd: ls \u2013l"}, "typographic quote or dash"),
        ({"task": "cmd: a {{ON}}"}, "variable ON is a boolean, so it is filled in as true"),
        ({"task": "env: {PORT: False}\nconfigs:\n a: {template: app.conf, dest: a}"}, "as false"),
        ({"task": "cmd: a {{#OFF}}-b{{/OFF}}"}, "variable OFF is 'No', which counts as ON"),
        ({"pod": "replicas: 3"}, "it is ignored; did you mean 'count'?"),
        ({"pod": "kill-grace-period: 3"}, "it is ignored; it belongs in a task"),
        ({"pod": "placement: hostnme:UNIQUE"}, "did you mean 'hostname'?"),
        ({"task": "cmd: ! grep a b"}, "begins with !, for a tag. It is left out"),
        ({"task": "cmd: '{{{CR}}}'"}, "variable CR ends with a carriage return"),
        ({"pod": f"storage: {VOLUME}"}, "the pod has no volume, and loses its data at each"),
        ({"pod": f"data: {VOLUME}"}, "write the key `volume`"),
        ({"pod": "container: {volumes: [a]}"}, "the pod has no volume"),
        ({"task": "volume:"}, "server.volume: is empty, so the pod has no volume"),
        ({"pod": f"resource-sets:\n a: {{cpus: 1, volume: {VOLUME} }}"}, "the pod has no volume"),
    ],
)
def test_what_is_valid_but_not_meant_gets_one_warning(parts, words):
    (warning,) = warnings(definition(**parts), {"OFF": "No", "ON": "True", "CR": "a\r"})
    assert words in warning


@pytest.mark.parametrize(
    ("quote", "value"),
    [
        *(("", value) for value in (">", "|", "a #b", "#a", "&a", "~", "null", "'a'")),
        ('"', "a\\tb"),
        ("'", "a''b"),
    ],
)
def test_a_value_that_yaml_changes_gets_a_warning_whose_remedy_works(quote, value):
    start = "cmd: a > b | c\nenv:\n A: "
    (warning,) = warnings(definition(start + quote + "{{{V}}}" + quote), {"V": value})
    assert "variable V has characters that YAML interprets" in warning
    mended = definition(start + "|-\n  {{{V}}}")
    assert model(mended, {"V": value}).pods[0].tasks[0].env == {"A": value}
    assert warnings(mended, {"V": value}) == []


def test_the_variable_that_opens_a_bracket_is_named():
    with pytest.raises(ServiceError, match="variable V opens a bracket"):
        model(definition("env:\n A: {{{V}}}\n B: b"), {"V": "[a"})


def test_memory_in_bytes_is_doubted():
    (warning,) = warnings(definition().replace("256", "268435456"))
    assert "is 256 TB, because a bare number is in MB; for bytes, write 268435456B" in warning


def test_no_loss_is_claimed_where_there_is_none():
    assert warnings(definition(pod="count: {{#N}}{{N}}{{/N}}"), {"N": "0"}) == []
    assert warnings(definition("cmd: '{{{HASH}}}'"), {"HASH": "a #b"}) == []
    (warning,) = warnings(definition(f"volume: {VOLUME}", f"storage: {VOLUME}"))
    assert "no volume" not in warning


@pytest.mark.parametrize(
    "secret", ["hunter2", "hunter2 #x", "it's hunter2", "hunter2" * 40, "a\\hunter2", "*hunter2"]
)
@pytest.mark.parametrize(
    "task",
    [f"kill-grace-period: {s}{{{{{{PASSWORD}}}}}}" for s in ("", "abcd-")] + ["{{{PASSWORD}}}x: 1"],
)
def test_an_error_does_not_quote_a_secret_variable(task, secret):
    _, message = only(definition(task), {"PASSWORD": secret})
    assert "variable PASSWORD" in message
    assert "hunter2" not in message


def test_many_doubts_leave_a_stored_definition_valid():
    variables = "".join(f"\n A{n}: !a b" for n in range(1100))
    assert len(task_of(definition(f"env:{variables}")).env) == 1100


@pytest.mark.parametrize(
    ("task", "end"),
    [
        ("cmd: {{{A}}}", "With the variable A the line is: cmd: echo a: b"),
        ("cmd: {{B}}", "With the variable B (not set) the line is: cmd:"),
        ("env:\n DB_PASS: {{{A}}}", "variable A; it is not shown, as it may be secret"),
        ("cmd: {{MYSQL_PWD}}", "it is not shown, as it may be secret"),
        ("cmd: {{{PASSWORD}}}", "variable PASSWORD; it is not shown, as it may be secret"),
    ],
)
def test_an_error_in_rendered_text_names_line_and_variable(task, end):
    _, message = only(definition(task), {"A": "echo a: b", "PASSWORD": "*hunter2"})
    assert message.endswith(end)
    assert "hunter2" not in message


@pytest.mark.parametrize(
    ("content", "text", "warning"),
    [
        ("é\n".encode("utf-16"), "é\n", None),
        (b"a\r\n", "a\r\n", "line ends of Windows"),
        (b"\xef\xbb\xbfa", "\ufeffa", "byte order mark"),
        (b"#!/bin/sh\r\n", "#!/bin/sh\r\n", "line ends of Windows"),
    ],
)
def test_a_template_keeps_its_text(content, text, warning, tmp_path):
    (tmp_path / "a").write_bytes(content)
    (tmp_path / "svc.yml").write_text(definition("configs:\n a: {template: a, dest: a}"))
    found = []
    spec = load(tmp_path / "svc.yml", {}, warn=found.append)
    assert spec.pods[0].tasks[0].configs[0].content == text
    assert [warning in each.message for each in found] == [True] * bool(warning)


def with_pod_types(number, folder):
    """Write a service in which each pod type has all that could be compared with the others."""
    parts = {
        "pods": "pN: {count: 1, volume: {path: d, type: ROOT, size: 1}, disruption-check: {url:"
        " 'http://$PEER_IP/'}, tasks: {s: {goal: RUNNING, cmd: a, ports: {wN: {port: 0,"
        " advertise: true} }, discovery: {prefix: dN} } } }",
        "plans:\n deploy:\n  phases": "hN: {pod: pN}",
        "endpoints": "eN: {pod: pN, port: wN, role: {url: 'http://$POD_IP/$P0_0_IP'} }",
        "clients": "cN: {pod: pN, cmd: a $@}",
        "backups": "bN: {pod: pN, to: a, snapshot: stop}",
        "validation": "- {path: pods.pN.count, at-least: 1}",
    }
    lines = ["name: data"]
    for key, item in parts.items():
        lines += [f"{key}:", *("   " + re.sub(r"N\b", str(n), item) for n in range(number))]
    file = folder / f"{number}.yml"
    file.write_text("\n".join(lines))
    return file


@pytest.mark.slow
def test_ten_times_the_pod_types_run_ten_times_the_lines(tmp_path):
    def lines_run(pods):
        count = 0

        def trace(frame, _event, _argument):
            nonlocal count
            count += 1
            return trace if "holdfast/service/" in frame.f_code.co_filename else None

        file, former = with_pod_types(pods, tmp_path), sys.gettrace()
        sys.settrace(
            lambda *given: trace(*given) if "holdfast" in given[0].f_code.co_filename else None
        )
        try:
            assert is_valid(problems_of(file, {}))
        finally:
            sys.settrace(former)
        return count

    lines_run(1)  # imports
    assert lines_run(150) < 10.2 * lines_run(15)


def test_a_unit_does_not_reach_a_template_without_a_warning():
    text = definition().replace("256", "{{TASKCFG_ALL_HEAP}}")
    (warning,) = warnings(text, {"TASKCFG_ALL_HEAP": "1G"})
    assert warning.endswith("as 1G; if they need a bare number, set it to 1024")


@pytest.mark.parametrize(
    "task", ["env:\n  A: {{HEAP}}m", "configs: {a: {template: jvm, dest: a} }"]
)
def test_a_second_unit_gets_a_warning(task):
    names = ("HEAP", "TASKCFG_ALL_HEAP")
    (warning,) = warnings(definition(task), dict.fromkeys(names, "1G"))
    assert "gets a second one: 1Gm" in warning
    assert warnings(definition(task), dict.fromkeys(names, "1024")) == []


@pytest.mark.parametrize("env", ["{DB:hunter2}", "{DB hunter2}"])
def test_a_value_that_became_part_of_its_name_gets_a_warning(env):
    (warning,) = warnings(definition(f"env: {env}"))
    assert ("variable DB is not set" in warning, "hunter2" in warning) == (True, False)


@pytest.mark.parametrize("env", ["A=b DB_PASSWORD=hunter2", "{PW=hunter2}", "A=a://b:hunter2@c"])
def test_variables_as_in_a_shell_are_refused_without_their_passwords(env):
    said = str(only(definition(f"env: {env}")))
    assert (": value`" in said, "hunter2" in said) == (True, False)


@pytest.mark.parametrize("key", ["check-every: 3m", "verify: {every: 3m, command: a} "])
def test_minutes_that_may_be_meant_as_months(key):
    text = backup("@daily").replace("to: a", f"to: a, {key}")
    assert "not months; write 90d, or 3min" in str(warnings(text))
    assert "months" not in str(warnings(text.replace("3m", "3min")))


@pytest.mark.parametrize(
    ("cmd", "warned"),
    [
        (">-\n  db \\\n  --dir data", True),
        (">-\n  db\n    --dir data", True),
        ("db \\\n  --dir data", True),
        ("|\n  db \\ \n  data", True),
        ("|\n  db \\\n  # a comment \\\n  --dir=data", True),
        ("|\n  db \\\n    --dir data", False),
        (">-\n  db\n  --dir my\\ data", False),
        ("|\n  cat <<END\n  -Xmx1g\n  END", False),
        ("|\n  a='\n  -b' c=(\n  -d )\n  case $1 in\n  -h | -i) ;;\n  -j) ;; esac", False),
    ],
)
def test_a_command_that_loses_arguments_between_lines(cmd, warned):
    assert ("loses arguments" in str(warnings(definition(f"cmd: {cmd}")))) == warned


@pytest.mark.parametrize("name", ["config", "a.properties"])
def test_line_ends_of_windows_get_a_warning_unless_the_format_defines_them(name):
    said = warnings(definition(f"configs:\n  a: {{template: {name}, dest: a}}"))
    assert ("CR LF" in str(said)) == (name == "config")
