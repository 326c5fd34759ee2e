#!/usr/bin/env bash
. /usr/local/lib/entrypoint.sh

[[ $1 != -* ]] || set -- postgres "$@"
[ "$1" = postgres ] || exec "$@"

setting POSTGRES_PASSWORD
setting POSTGRES_USER postgres
setting POSTGRES_DB "$POSTGRES_USER"

# The folders above PGDATA keep their owner and mode, so the server must be able to pass them.
mkdir -p "$PGDATA"
chmod 700 "$PGDATA" || true
if [ "$UID" = 0 ]; then
    give postgres "$PGDATA" /var/run/postgresql
    again_as postgres "$@"
fi
[ ! -s "$PGDATA/PG_VERSION" ] || exec "$@"

if [[ $PGDATA = /var/lib/postgresql/*/docker ]] &&
    grep -q ' /var/lib/postgresql/data ' /proc/self/mountinfo; then
    fail "since version 18, the volume belongs at /var/lib/postgresql"
fi
method=${POSTGRES_HOST_AUTH_METHOD:-scram-sha-256}
[ -n "$POSTGRES_PASSWORD" ] || [ "$method" = trust ] || fail "a new database needs POSTGRES_PASSWORD"

# The password goes through /dev/fd, which the container must have.
initdb --username "$POSTGRES_USER" --pwfile <(echo "$POSTGRES_PASSWORD") $POSTGRES_INITDB_ARGS
echo "host all all all $method" >>"$PGDATA/pg_hba.conf"

# This first server is not on the network.
options=("${@:2}" --listen_addresses= "--port=${PGPORT:-5432}")
pg_ctl start --options "${options[*]@Q}"
client=(psql --set ON_ERROR_STOP=1 --username "$POSTGRES_USER")
[ "$POSTGRES_DB" = postgres ] || "${client[@]}" postgres <<<"CREATE DATABASE \"$POSTGRES_DB\""
first_scripts "${client[@]}" "$POSTGRES_DB"
pg_ctl stop
exec "$@"
