"""What apps, groups and pods of Marathon become, as the scheduler reads the result."""

import subprocess

import pytest

from holdfast.service.external_volumes import external_volume_name
from holdfast.service.problems import ServiceError
from tests.adoption import recorded

DISK = {"containerPath": "data", "mode": "RW", "persistent": {"size": 600}}
MAPPED = {"containerPath": "/var/lib/db", "hostPath": "data", "mode": "RW"}
ON_HOST = {**MAPPED, "hostPath": "/srv/db"}
REXRAY = {"name": "db_vol", "provider": "dvdi", "options": {"dvdi/driver": "rexray"}}
EXTERNAL = {"containerPath": "/var/lib/db", "external": REXRAY}
SMALL = {**DISK, "persistent": {"size": 10}}
IN_SANDBOX = {**EXTERNAL, "containerPath": "data"}


def app(*volumes, options=None, engine="DOCKER", docker=None, **keys):
    parameters = [{"key": key, "value": value} for key, value in (options or {}).items()]
    docker = {"image": "db:1", "parameters": parameters, **(docker or {})}
    return {
        "id": "/prod/db",
        "container": {"type": engine, "docker": docker, "volumes": volumes},
        **keys,
    }


def test_a_volume_keeps_its_name_and_settings_change_it(importer):
    pod = importer.pod({"app": app(MAPPED, DISK)})
    assert (pod.type, pod.image, pod.data_mounts) == ("db", "db:1", {"/var/lib/db": "data"})
    assert (pod.count, pod.tasks[0].cpus, pod.tasks[0].memory_mb) == (1, 1, 128)
    service = importer.load(
        NODE_DISK="1GB", NODE_IMAGE="db:2", ENCRYPTION="true", BACKUP_REPOSITORY="a"
    )
    (pod,) = service.pods
    assert (service.name, pod.image, pod.volumes[0].size_mb) == ("prod/db", "db:2", 1024)
    assert pod.volumes[0].encryption
    assert any(task.backup for task in pod.tasks)
    assert importer.load(STORAGE="fast").pods[0].replicated_volumes[0].path == "data"


@pytest.mark.parametrize(
    ("document", "why"),
    [
        (app(MAPPED), "'data' is a folder of the sandbox"),
        (app(MAPPED, options={"volume-driver": "pxd"}), "'data' is a folder of the sandbox"),
        (app(DISK), "nothing uses the volume 'data'"),
        (app(DISK, cmd="db --dir data"), "nothing uses"),
        (app(SMALL), "nothing uses"),
        (app(DISK, ON_HOST), "nothing uses"),
        (app(IN_SANDBOX, ON_HOST), "nothing uses"),
        (app(SMALL, {**ON_HOST, "mode": "RO"}), "nothing uses"),
        (app(SMALL, ON_HOST, env={"PGDATA": "/pg"}), "which is on no volume"),
        (app(DISK, MAPPED, env={"path.data": "/var/lib/db/a,/b"}), "'/b', which is on no volume"),
        (app(DISK, args=["--dir=data"], engine="MESOS"), "nothing uses"),
        (app(DISK, cmd="$MESOS_SANDBOX/db --dir /var/data"), "nothing uses"),
        ({"id": "a", "cmd": "db /data", "container": {"volumes": [DISK]}}, "nothing uses"),
        (app(DISK, MAPPED, env={"PGDATA": "/var/lib/db2"}), "which is on no volume"),
        (app(DISK, MAPPED, env={"PGDATA": "pgdata"}), "which is on no volume"),
        (app(options={"volume": "named:/data"}), "only Docker can mount"),
        (app(options={"volume": "/data", "volume-driver": "pxd"}), "only Docker can mount"),
        (app(options={"volumes-from": "other"}), "would not be on a volume"),
        (app(docker={"volumes": [ON_HOST]}), "docker.volumes: has no effect here"),
        (app(env={"DVDI_VOLUME_NAME": "a"}), "mounts nothing into an image"),
        ({"id": "a", "cmd": "a", "instances": 2, "env": {"DVDI_VOLUME_NAME": "a"}}, "both write"),
        (app(IN_SANDBOX), "nothing uses the volume 'data'"),
        (app(IN_SANDBOX, {**MAPPED, "hostPath": "data/db"}), "only once, as a whole"),
        (app(DISK, cmd="$MESOS_SANDBOX/db --dir data"), "nothing uses"),
        (app(DISK, MAPPED, args=["--datadir", "/srv"]), "datadir is '/srv', which is on no volume"),
        (app(DISK, MAPPED, args=["redis-server", "--dir", "/tmp"]), "dir is '/tmp', which is on"),
        (app(DISK, MAPPED, cmd="postgres -p 1 -D /pg"), "D is '/pg', which is on no volume"),
        (app(env={"PGDATA": "/pg"}), "Add a volume there"),
        ({"id": "a", "cmd": "mongod --dbpath=/srv"}, "which is on no volume"),
        (app(DISK, MAPPED, options={"workdir": "/var/lib/db"}), "the image's WORKDIR"),
        (
            app(instances=2, options={"volume": "name=a,scale=1:/a", "volume-driver": "pxd"}),
            "would both write",
        ),
        (
            app(instances=2, options={"volume": "a,shared=true:/a", "volume-driver": "rbd"}),
            "would both write",
        ),
        (app(EXTERNAL, instances=2), "would both write"),
    ],
)
def test_data_at_risk_fails_the_import(importer, document, why):
    assert why in importer.refusal(document)


@pytest.mark.parametrize(
    "env",
    [
        {"THREADS_PER_DATA_DIR": "4"},
        {"CHOWN_DATA_DIR": "False"},
        {"DATA_DIR": ""},
        {"path.data": "/var/lib/db,/var/lib/db/more"},
    ],
)
def test_a_variable_that_is_not_one_folder_is_kept(importer, env):
    assert env.items() <= importer.pod(app(DISK, MAPPED, env=env)).tasks[0].env.items()


def test_a_small_volume_may_only_keep_an_app_at_its_host_path(importer):
    pod = importer.pod(app(SMALL, ON_HOST), NODE_HOSTS="a")
    assert [(each.path, each.size_mb) for each in pod.volumes] == [("data", 10)]
    assert [(c.operator, c.parameter) for c in pod.placement] == [("UNIQUE", ""), ("LIKE", "a")]
    assert "check that all data is in /srv/db" in importer.output


@pytest.mark.parametrize("folder", ["data/pg", "/mnt/mesos/sandbox/data/pg"])
def test_a_data_folder_in_the_sandbox_gets_a_mount(importer, folder):
    pod = importer.pod(app(DISK, env={"PGDATA": folder}))
    assert (pod.data_mounts, pod.tasks[0].env["PGDATA"]) == ({"/mnt/data": "data"}, "/mnt/data/pg")


@pytest.mark.parametrize(
    ("document", "name"),
    [
        (app(IN_SANDBOX, MAPPED), "db_vol"),
        (
            app(options={"volume": "repl=3,name=a:/var/lib/db:rw", "volume-driver": "pxd"}),
            "repl=3,name=a",
        ),
    ],
)
def test_an_external_volume_keeps_its_exact_name(importer, document, name):
    (volume,) = importer.pod(document).external_volumes
    assert external_volume_name("prod/db", "db", 0, volume) == name
    assert (volume.container_path, volume.fenced) == ("/var/lib/db", False)


@pytest.mark.parametrize(
    ("volumes", "path"),
    [([DISK], "/mnt/data"), ([IN_SANDBOX], "/mnt/data"), ([IN_SANDBOX, MAPPED], "/var/lib/db")],
)
def test_a_command_reaches_its_volume_without_the_sandbox(importer, volumes, path):
    command = 'db --datadir=/mnt/mesos/sandbox/data "$MESOS_SANDBOX"/data/a $MESOS_SANDBOX/data2'
    check = {"protocol": "COMMAND", "command": {"value": "ls ${MESOS_SANDBOX}/data"}}
    pod = importer.pod(app(*volumes, cmd=command, healthChecks=[check]))
    assert pod.tasks[0].args == (f'exec db --datadir={path} "{path}"/a $MESOS_SANDBOX/data2',)
    assert (list(pod.data_mounts), pod.tasks[0].health_check.cmd) == ([path], f"ls {path}")


@pytest.mark.parametrize(
    ("image", "is_known"),
    [
        ("postgres:17", True),
        ("library/postgres:17", True),
        ("docker.io/library/postgres:17", True),
        ("mirror.example:5000/postgres:17", True),
        ("mirror.example/docker/library/postgres@sha256:" + "a" * 64, True),
        ("our/postgres", False),
        ("postgres.example/our/db", False),
    ],
)
def test_the_folder_that_an_official_image_no_longer_uses_is_scratch(importer, image, is_known):
    pod = importer.pod(app(DISK, env={"PGDATA": "data"}, docker={"image": image}))
    assert ("/var/lib/postgresql/data" in pod.scratch) == is_known


def test_a_command_in_the_sandbox_still_finds_a_mapped_external_volume(importer):
    (task,) = importer.pod(app(IN_SANDBOX, MAPPED, cmd="db data", engine="MESOS")).tasks
    assert task.cmd == 'ln -sfT /var/lib/db "$MESOS_SANDBOX"/data || exit\ndb data'


def test_the_variables_of_the_dvdi_module_become_external_volumes(importer):
    given = {"NAME": "db_1", "OPTS": "size=5,overwritefs=true,iops=150"}
    given |= {"NAME1": "wal", "DRIVER1": "rbd", "CONTAINERPATH1": "/srv/wal"}
    env = {f"DVDI_VOLUME_{key}": value for key, value in given.items()}
    command = "echo started --datadir=/var/lib/rexray/volumes/db_1/data"
    pod = importer.pod({"id": "db", "cmd": command, "env": env})
    assert [
        (v.driver_name, external_volume_name("db", "db", 0, v), v.container_path, v.driver_options)
        for v in pod.external_volumes
    ] == [
        ("rexray", "db_1", "dvdi-db-1", {"size": "5", "iops": "150"}),
        ("rbd", "wal", "/srv/wal", {}),
    ]
    assert pod.tasks[0].cmd == f"mountpoint /var/lib/rexray/volumes/db_1 || exit\n{command}"
    assert "overwritefs" not in (importer.made / "svc.yml").read_text()


def test_the_option_that_erases_a_volume_is_left_out(importer):
    options = {"dvdi/driver": "rexray", "dvdi/overwriteFs": "true"}
    pod = importer.pod(app({**EXTERNAL, "external": {**REXRAY, "options": options}}))
    assert not pod.external_volumes[0].driver_options
    assert "can erase the volume" in importer.output


@pytest.mark.parametrize(
    ("image", "is_set"),
    [
        ("postgres:latest", True),
        ("mirror.example:5000/library/postgres", True),
        ("postgres:9.6", False),
        ("postgres@sha256:" + "a" * 64, False),
    ],
)
def test_the_newest_postgres_keeps_its_data_where_the_volume_is(importer, image, is_set):
    folder = "/var/lib/postgresql/data"
    pod = importer.pod(app({**EXTERNAL, "containerPath": folder}, docker={"image": image}))
    assert (pod.tasks[0].env.get("PGDATA") == folder) == is_set
    assert ("names no version" in importer.output) == is_set


def test_a_task_does_not_get_the_login_of_the_registry(importer):
    login = {"uri": "file:///etc/docker.tar.gz", "executable": True}
    assert importer.run(app(cmd="db", fetch=[login])) == 0
    assert "docker.tar.gz" not in (importer.made / "svc.yml").read_text()


def test_a_volume_set_of_portworx_has_one_instance_on_each_of_its_agents(importer):
    options = {"volume": "name=a,scale=3:/a", "volume-driver": "pxd"}
    pod = importer.pod(app(instances=2, options=options), NODE_HOSTS="a|b")
    assert [(c.operator, c.parameter) for c in pod.placement] == [("UNIQUE", ""), ("LIKE", "a|b")]
    assert external_volume_name("prod/db", "db", 1, pod.external_volumes[0]) == "name=a,scale=3"
    assert "both write" not in importer.output


@pytest.mark.parametrize(
    ("document", "warning"),
    [
        (app({"hostPath": "logs", "containerPath": "/var/log/db"}), "is emptied at each restart"),
        (app(uris=["file:///etc/docker.tar.gz"]), "`image-pull-secret`"),
        (app(docker={"network": "BRIDGE"}), "need the CNI network mesos-bridge"),
        (app({**EXTERNAL, "external": {**REXRAY, "shared": True}}, instances=2), "both write"),
        (app(EXTERNAL, docker={"image": "registry.example:5000/db"}), "names no version"),
        ({"id": "a", "cmd": "db", "env": {"DVDI_VOLUME_NAME": "a"}}, "check that the server uses"),
        (app(portDefinitions=[{"name": "größe=1"}]), "name: is now gr-e-1"),
        (app(env={"REGION": "eu"}), "Holdfast also sets REGION"),
        (app(cmd="a", fetch=[{"uri": "http://a.example/1", "destPath": "a.tgz"}]), "not unpacked"),
        (app(cmd="a", fetch=[{"uri": "http://a.example/a.tgz?v=1"}]), "is saved as a.tgz, but"),
        (app(cpus=0, mem=0, env={"DATA_PATH": "s3://a"}), "has no writable volume"),
        (
            app(healthChecks=[{"protocol": "COMMAND", "command": {"value": r"sh -c \"db ping\""}}]),
            "remove the backslashes",
        ),
    ],
)
def test_differences_are_named(importer, document, warning):
    assert importer.run(document) == 0, importer.output
    assert warning in importer.output


def test_one_number_can_be_mapped_for_tcp_and_for_udp(importer):
    ports = [{"containerPort": 53, "hostPort": 54, "protocol": each} for each in ("udp", "tcp")]
    docker = {"network": "BRIDGE", "portMappings": ports}
    (task,) = importer.pod(app(docker=docker, healthChecks=[{"portIndex": 1}])).tasks
    assert [(each.env_key, each.port) for each in task.ports] == [("PORT1", 54)]
    assert (task.derived_env["PORT0"], task.derived_env["PORTS"]) == ("$PORT1", "$PORT1,$PORT1")
    assert "protocol: 'tcp,udp'" in (importer.made / "svc.yml").read_text()


def test_a_check_follows_a_udp_port_that_is_joined_with_its_tcp_port(importer):
    ports = [{"port": 53, "protocol": each} for each in ("udp", "tcp")]
    (task,) = importer.pod(app(portDefinitions=ports, requirePorts=True, healthChecks=[{}])).tasks
    assert [each.name for each in task.ports] == [task.port_checks["health"].port]


def test_data_in_a_host_path_stays_on_the_agents_of_the_tasks(importer):
    pod = importer.pod(app(ON_HOST, tasks=[{"host": "b.x"}, {"host": "a"}]))
    assert [(c.operator, c.parameter) for c in pod.placement] == [
        ("UNIQUE", ""),
        ("LIKE", r"a|b\.x"),
    ]


@pytest.mark.parametrize("path", ["/srv/db", "/var/log/kafka", "/dev/mapper/db"])
def test_a_host_path_on_unknown_agents_does_not_start(importer, path):
    volume = {**MAPPED, "hostPath": path}
    assert importer.run(app(volume, constraints=[["hostname", "LIKE", "db.*"]])) == 0
    assert "-o NODE_HOSTS=" in importer.output
    with pytest.raises(ServiceError, match="NODE_HOSTS"):
        importer.load()


@pytest.mark.parametrize("volumes", [(), (DISK, MAPPED), (ON_HOST,), (EXTERNAL,)])
def test_only_an_app_without_data_is_replaced(importer, volumes):
    pod = importer.pod(
        app(*volumes, unreachableStrategy={"inactiveAfterSeconds": 60}), NODE_HOSTS="a"
    )
    assert (pod.replacement is None) == bool(volumes)


def test_an_upgrade_stops_only_a_minority_of_instances_with_data(importer):
    document = app(DISK, MAPPED, instances=5, upgradeStrategy={"minimumHealthCapacity": 0})
    assert importer.pod(document).max_unavailable == 2


@pytest.mark.parametrize(
    ("document", "expected"),
    [
        (app(cmd="a b", user="x"), ("", ("/bin/sh", "-c"), ("exec a b",), "")),
        *(
            (app(cmd=each), ("", ("/bin/sh", "-c"), (each,), ""))
            for each in ("a; b", "A=1 b", ". a", "exec a")
        ),
        (app(cmd="a b", user="x", engine="MESOS"), ("a b", None, None, "x")),
        (app(args=["a b", ""], options={"user": "x"}), ("", None, ("a b", ""), "x")),
        (app(args=["a"], options={"entrypoint": ""}), ("", (), ("a",), "")),
        (
            app(cmd="a", options={"workdir": "/b"}),
            ("", ("/bin/sh", "-c"), ("cd /b || exit\nexec a",), ""),
        ),
        ({"id": "a", "args": ["a", "$b c"]}, ("exec a '$b c'", None, None, "")),
    ],
)
def test_the_command_runs_as_under_its_containerizer(importer, document, expected):
    (task,) = importer.pod(document).tasks
    assert (task.cmd, task.entrypoint, task.args, task.user) == expected


def test_text_stays_text(importer):
    text = "{{x}} {{NODE_IMAGE}} {{#A}} $HOST 'a': \"b\"\n# é"
    (task,) = importer.pod(app(args=[text], env={"A": text}, labels={"a": text})).tasks
    assert (*task.args, task.env["A"], task.labels["a"]) == (text,) * 3


def test_ports_have_marathons_variables_unless_the_app_sets_them(importer):
    mappings = [{"containerPort": 80, "name": "web"}, {"containerPort": 53, "hostPort": 54}]
    docker = {"network": "BRIDGE", "portMappings": mappings}
    (task,) = importer.pod(app(docker=docker, env={"PORT": "80"})).tasks
    assert [(p.env_key, p.port, p.container_port) for p in task.ports] == [
        ("PORT0", 0, 80),
        ("PORT1", 54, 53),
    ]
    assert task.derived_env == {
        "HOST": "$POD_HOSTNAME",
        "PORTS": "$PORT0,$PORT1",
        "PORT_80": "$PORT0",
        "PORT_WEB": "$PORT0",
        "PORT_53": "$PORT1",
    }
    assert (task.env["PORT"], task.env["MARATHON_APP_RESOURCE_MEM"]) == ("80", "128.0")


@pytest.mark.parametrize(
    ("keys", "numbers"),
    [
        ({}, [0]),
        ({"portDefinitions": []}, []),
        ({"ports": [80]}, [0]),
        ({"ports": [80], "requirePorts": True}, [80]),
    ],
)
def test_only_required_ports_are_fixed(importer, keys, numbers):
    assert [each.port for each in importer.pod(app(**keys)).tasks[0].ports] == numbers


def test_a_check_finds_a_port_whose_name_is_a_number(importer):
    (task,) = importer.pod(app(portDefinitions=[{"name": "80"}], healthChecks=[{}])).tasks
    assert task.port_checks["health"].port == task.ports[0].name


def test_a_check_that_never_kills_becomes_a_readiness_check(importer):
    (task,) = importer.pod(app(healthChecks=[{"maxConsecutiveFailures": 0}])).tasks
    assert (task.health_check, task.readiness_check.interval) == (None, 60)


@pytest.mark.parametrize("protocol", ["MESOS_TCP", "MESOS_HTTP", "COMMAND"])
def test_mesos_kills_at_the_first_failure_if_none_is_allowed(importer, protocol):
    check = {"protocol": protocol, "command": {"value": "true"}, "maxConsecutiveFailures": 0}
    (task,) = importer.pod(app(healthChecks=[check])).tasks
    assert task.health_check.max_consecutive_failures == 1


def test_mesos_also_runs_the_health_check_of_a_container(importer):
    check = {"exec": {"command": {"shell": "true"}}, "maxConsecutiveFailures": 0}
    container = {"name": "a", "image": {"id": "db:1"}, "healthCheck": check}
    (task,) = importer.pod({"id": "a", "containers": [container]}).tasks
    assert task.health_check.max_consecutive_failures == 1


def test_an_app_has_no_check_in_the_key_of_containers(importer):
    (task,) = importer.pod(app(healthCheck=[{"protocol": "TCP"}])).tasks
    assert task.health_check is None
    assert "healthCheck: left out" in importer.output


def test_the_variable_of_a_port_keeps_its_dashes(importer):
    document = app(portDefinitions=[{"name": "a--b"}], readinessChecks=[{"portName": "a--b"}])
    (task,) = importer.pod(document).tasks
    assert (task.derived_env["PORT_A--B"], task.derived_env["PORT_A_B"]) == ("$PORT0", "$PORT0")
    assert task.port_checks["readiness"].port == task.ports[0].name


def test_a_port_makes_way_for_the_vip_of_another_port(importer):
    ports = [
        {"name": "db", "labels": {"VIP_0": "/db:7000"}},
        {"name": "admin", "labels": {"VIP_1": "/db:7001"}},
    ]
    (task,) = importer.pod(app(portDefinitions=ports, healthChecks=[{}])).tasks
    found = [(each.name, each.vip.prefix, each.vip.port) for each in task.ports]
    assert found == [("db-port", "db", 7000), ("admin", "db", 7001)]
    assert (task.port_checks["health"].port, task.derived_env["PORT_DB"]) == ("db-port", "$PORT0")
    assert "portDefinitions[0]: the endpoint is called db-port" in importer.output


def test_a_volume_may_be_mapped_to_its_own_place_in_the_sandbox(importer):
    own_place = {**MAPPED, "containerPath": "/mnt/mesos/sandbox/data"}
    pod = importer.pod(app(DISK, own_place, env={"HOME": "/mnt/mesos/sandbox/data"}))
    assert (pod.data_mounts, pod.tasks[0].env["HOME"]) == ({"/mnt/data": "data"}, "/mnt/data")


def test_a_fetched_file_can_be_mapped_inside_the_sandbox(importer, tmp_path):
    volume = {"hostPath": "db.conf", "containerPath": "/mnt/mesos/sandbox/etc/conf"}
    document = app(
        volume, engine="MESOS", cmd="cp etc/conf seen", uris=["http://a.example/db.conf"]
    )
    (task,) = importer.pod(document).tasks
    (tmp_path / "db.conf").write_text("row")
    subprocess.run(["sh", "-c", f"MESOS_SANDBOX=$PWD\n{task.cmd}"], cwd=tmp_path, check=True)
    assert (tmp_path / "seen").read_text() == "row"


def test_only_a_variable_for_the_host_may_name_the_host_path(importer):
    assert "on no volume" in importer.refusal(app(ON_HOST, env={"DB_DATA_DIR": "/srv/db"}))
    pod = importer.pod(app(ON_HOST, env={"HOST_DB_DATA_DIR": "/srv/db"}), NODE_HOSTS="a")
    assert pod.tasks[0].env["HOST_DB_DATA_DIR"] == "/srv/db"


def test_containers_may_spell_their_image_differently(importer):
    names = ("db", "library/db:latest", "docker.io/db")
    containers = [{"name": f"c{n}", "image": {"id": name}} for n, name in enumerate(names)]
    assert importer.pod({"id": "a", "containers": containers}).image == "db"


def test_a_group_starts_in_the_order_of_its_dependencies(importer):
    inner = {"id": "front", "dependencies": ["../db"], "apps": [app(id="web")]}
    apps = [app(id="lb", dependencies=["front"]), app(id="db", instances=3)]
    service = importer.service({"id": "shop", "apps": apps, "groups": [inner]})
    assert (service.name, [pod.type for pod in service.pods]) == ("shop", ["db", "front-web", "lb"])
    deploy = service.deploy
    assert (deploy.strategy, deploy.phases[0].strategy) == ("serial", "parallel")


def test_a_container_finds_its_volume_and_its_fetched_program(importer, tmp_path):
    container = {
        "name": "a",
        "exec": {"command": {"shell": "bin/db > an/other/file"}},
        "volumeMounts": [{"name": "data", "mountPath": "an/other"}],
        "artifacts": [
            {"uri": "http://files.example/db-1", "destPath": "bin/db", "executable": True}
        ],
    }
    volumes = [{"name": "data", "persistent": {"size": 10}}]
    (task,) = importer.pod({"id": "a", "containers": [container], "volumes": volumes}).tasks
    (tmp_path / "data").mkdir()
    (tmp_path / "db-1").write_text("echo row")
    subprocess.run(["sh", "-c", f"MESOS_SANDBOX=$PWD\n{task.cmd}"], cwd=tmp_path, check=True)
    assert (tmp_path / "data/file").read_text() == "row\n"


def test_unknown_keys_are_listed_and_nothing_is_overwritten(importer):
    assert importer.run({"memory": 0, **app()}) == 0
    assert "app.json:2: warning: memory: left out: unknown" in importer.output
    assert (importer.made / "svc.yml").stat().st_mode & 0o777 == 0o600
    assert importer.run(app(id="other")) == 5
    assert importer.load().name == "prod/db"


@pytest.mark.parametrize(
    ("document", "why"),
    [
        (7, "it has no `id`"),
        ({"apps": []}, "expected 1 to 100 apps"),
        ({"mem": "1G", **app()}, "app.json:2: error: mem: expected a number"),
        (app(uris=["http://a.example/get?1", "http://a.example/get?2"]), "saved as 'get'"),
        ([app(), app()], "the same id"),
        ([app(id="a", dependencies=["b"]), app(id="b", dependencies=["a"])], "wait for each other"),
        (app(constraints=[["a", "NEAR"]]), "error: constraints: unknown operator"),
    ],
)
def test_bad_input_is_refused(importer, document, why):
    assert why in importer.refusal(document)


def test_validate_names_the_import(importer):
    importer.file.write_text('[{"id": "a", "cmd": "echo {{#x}}"}]')
    assert importer.type("validate", importer.file) == 9
    assert f"holdfast import {importer.file} FOLDER" in importer.output


BRIDGE = [{"mode": "container/bridge"}]


@pytest.mark.parametrize(
    ("document", "names"),
    [
        (app(), ["", ""]),
        (app(options={"hostname": ""}), ["", ""]),
        (app(options={"hostname": "my_rabbit"}), ["my_rabbit", "my_rabbit"]),
        (app(options={"hostname": "007"}, networks=BRIDGE), ["007", "007"]),
        (app(networks=BRIDGE), ["db-0", "db-1"]),
        (app(docker={"network": "BRIDGE"}), ["db-0", "db-1"]),
        (app(options={"net": "overlay"}), ["db-0", "db-1"]),
        (app(engine="MESOS", networks=BRIDGE), ["db-0", "db-1"]),
        (app(options={"uts": "host"}, networks=BRIDGE), ["", ""]),
        ({"id": "db", "cmd": "db", "networks": BRIDGE}, ["", ""]),
    ],
)
def test_only_an_app_that_had_its_agents_name_gets_no_hostname(importer, document, names):
    pod = importer.pod({**document, "instances": 2})
    assert [pod.hostname(0), pod.hostname(1)] == names


def test_a_host_name_that_cannot_be_kept_is_refused(importer):
    assert "may need this name" in importer.refusal(app(options={"hostname": "$HOST"}))


def test_a_running_app_with_volumes_is_told_to_adopt_them(importer):
    assert importer.run(recorded("marathon")["running"]) == 0, importer.output
    assert importer.output.rstrip().endswith("svc.yml --adopt -o ROLE=slave_public")
