#!/bin/sh
# Runs a program of Kafka. It connects as a broker does, so it needs no password.
set -eu
. ./tools.env
export KAFKA_HEAP_OPTS=-Xmx256m

usage() {
    cat >&2 <<'END'
usage: ./kafka PROGRAM OPTION...   topics, configs, acls, consumer-groups, console-producer, ...
       ./kafka client-files        writes a tar archive with the files that a client in Java needs
       ./kafka copy-topic TOPIC    reads that of another service, and copies its topic to this one
END
    exit 2
}

# The messages keep their keys, headers and times. A second run continues where the first ended.
copy_topic() {
    from=copied-from
    rm -rf "$from"
    mkdir -m 700 "$from"
    tar -x -C "$from"
    sed -i "s|store.location=|&$from/|" "$from/client.properties"
    printf '%s\n' "bootstrap.servers=$(cat "$from/broker.address")" "group.id=copy-$1" \
        auto.offset.reset=earliest isolation.level=read_committed >>"$from/client.properties"
    { cat tools.properties && echo "bootstrap.servers=$BROKERS"; } >"$from/to.properties"
    echo "Copying $1 until you press Ctrl-C. The group copy-$1 of the other service has the lag." >&2
    exec "$PROGRAMS/kafka-mirror-maker.sh" --whitelist "\\Q$1\\E" --offset.commit.interval.ms 1000 \
        --consumer.config "$from/client.properties" --producer.config "$from/to.properties"
}

[ $# -gt 0 ] || usage
name=$1
shift
servers=--bootstrap-server config=--command-config
case $name in
client-files)
    # shellcheck disable=SC2046  # a word for each file
    exec tar -c client.properties broker.address $(sed -n 's/^ssl.*location=//p' client.properties)
    ;;
copy-topic) if [ $# -eq 1 ]; then copy_topic "$1"; else usage; fi ;;
console-producer) servers=--broker-list config=--producer.config ;;
console-consumer) config=--consumer.config ;;
configs) [ -z "$CONFIGS_BY" ] || exec "$PROGRAMS/kafka-configs.sh" --zookeeper "$CONFIGS_BY" "$@" ;;
esac
[ -x "$PROGRAMS/kafka-$name.sh" ] || usage
exec "$PROGRAMS/kafka-$name.sh" $servers "$BROKERS" $config tools.properties "$@"
