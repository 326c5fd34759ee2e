#!/bin/bash
. /usr/local/lib/entrypoint.sh

[[ $1 != -* ]] || set -- mariadbd "$@"
[ "$1" = mariadbd ] || exec "$@"

for name in ROOT_PASSWORD DATABASE USER PASSWORD; do
    older=MYSQL_$name
    setting "$older"
    setting "MARIADB_$name" "${!older}"
done

data=$("$@" --verbose --help 2>/dev/null | sed -n 's/^datadir  *//p')
mkdir -p "$data"
if [ "$UID" = 0 ]; then
    give mysql "$data" /var/run/mysqld
    again_as mysql "$@"
fi
[ ! -d "$data/mysql" ] || exec "$@"

[ -n "$MARIADB_ROOT_PASSWORD$MARIADB_ALLOW_EMPTY_ROOT_PASSWORD$MYSQL_ALLOW_EMPTY_PASSWORD" ] ||
    fail "a new database needs MARIADB_ROOT_PASSWORD"
mariadb-install-db --rpm --skip-test-db --auth-root-authentication-method=normal \
    "--datadir=$data" "${@:2}"

# This first server is not on the network.
"$@" --skip-networking &
server=$!
client=(mariadb --protocol=socket --user=root)
until "${client[@]}" </dev/null 2>/dev/null; do
    kill -0 $server
    sleep 0.2
done
[ -z "$MARIADB_DATABASE" ] || "${client[@]}" <<<"CREATE DATABASE \`$MARIADB_DATABASE\`"
if [ -n "$MARIADB_USER" ]; then
    "${client[@]}" <<<"CREATE USER '$MARIADB_USER' IDENTIFIED BY '$MARIADB_PASSWORD';
        ${MARIADB_DATABASE:+GRANT ALL ON \`$MARIADB_DATABASE\`.* TO \`$MARIADB_USER\`}"
fi
"${client[@]}" <<<"DELETE FROM mysql.global_priv WHERE user = 'root' AND host != 'localhost';
    GRANT ALL ON *.* TO root IDENTIFIED BY '$MARIADB_ROOT_PASSWORD' WITH GRANT OPTION;
    SET PASSWORD = PASSWORD('$MARIADB_ROOT_PASSWORD')"
MYSQL_PWD=$MARIADB_ROOT_PASSWORD first_scripts "${client[@]}" $MARIADB_DATABASE
kill $server
wait $server
exec "$@"
