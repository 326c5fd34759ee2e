"""Decides who may connect to a broker, and writes the files with which operators do.

It needs Python 3.8 or later and nothing else.
"""

import json
import os
import re
import shlex
from pathlib import Path
from typing import Dict, Mapping

import instance

USER = "kafka"
PLAIN = "org.apache.kafka.common.security.plain.PlainLoginModule required"
COMMON_NAME_MAX = 64

TOOLS = """\
#!/bin/sh
# Runs a program of Kafka as the user kafka, with the addresses of the brokers.
servers=--bootstrap-server config=--command-config
case $1 in
console-producer) servers=--broker-list config=--producer.config ;;
console-consumer) config=--consumer.config ;;
esac
program={home}/bin/kafka-$1.sh
[ -x "$program" ] || {{ echo 'usage: ./kafka topics|configs|acls|... OPTION...' >&2; exit 2; }}
shift
export KAFKA_HEAP_OPTS=-Xmx256m {java_home}
exec "$program" $servers {brokers} $config client.properties "$@"
"""


def as_properties(values: Mapping[str, str]) -> str:
    """Return the lines of a file of Java properties, whose escapes are those of JSON."""
    return "".join(f"{name}={json.dumps(value)[1:-1]}\n" for name, value in values.items())


def quoted_password() -> str:
    """Return the password as a value of JAAS, which knows no escapes for Unicode."""
    return json.dumps(os.environ["PASSWORD"], ensure_ascii=False)


def broker_properties() -> Dict[str, str]:
    """Return the properties that let in clients with the password, and this service's brokers.

    The authority signs for other services, too. The common name of a certificate is TASK.SERVICE,
    and Kafka closes a connection whose name matches no rule.
    """
    service = os.environ["FRAMEWORK_NAME"].replace(".", "-").replace("/", "")
    ending = re.escape(f".{service}"[-COMMON_NAME_MAX:])
    return {
        "listener.name.client.plain.sasl.jaas.config": f"{PLAIN} user_{USER}={quoted_password()};",
        "listener.name.peer.ssl.principal.mapping.rules": f"RULE:^CN=.*{ending}$/{USER}/",
    }


def client_properties() -> Dict[str, str]:
    """Return the properties of a client. It needs the stores that they name in its folder."""
    protocol = os.environ["SECURITY_PROTOCOL"]
    found = {"security.protocol": protocol}
    if protocol == "SASL_SSL":
        found["sasl.mechanism"] = "PLAIN"
        found["sasl.jaas.config"] = f'{PLAIN} username="{USER}" password={quoted_password()};'
    stores = {"SASL_SSL": ["truststore"], "SSL": ["truststore", "keystore"]}
    for store in stores.get(protocol, []):
        settings = {"location": f"broker.{store}", "password": "notsecure", "type": "PKCS12"}
        found.update({f"ssl.{store}.{name}": value for name, value in settings.items()})
    return found


def write_client_files(home: Path, java: str) -> None:
    """Write client.properties, and ./kafka, which runs the programs of the release at `home`.

    `java` is the path of a fetched runtime's program, "" for that of the agent.
    """
    Path("client.properties").touch(0o600)
    Path("client.properties").write_text(as_properties(client_properties()))
    hosts = (instance.HOST, *instance.peers().values())
    script = Path("kafka")
    script.write_text(
        TOOLS.format(
            home=shlex.quote(str(home)),
            java_home=java and f"JAVA_HOME={shlex.quote(str(Path(java).absolute().parents[1]))}",
            brokers=",".join(f"{host}:{os.environ['BROKER_PORT']}" for host in hosts),
        )
    )
    script.chmod(0o700)
