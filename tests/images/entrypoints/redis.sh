#!/bin/bash
. /usr/local/lib/entrypoint.sh

[[ $1 != -* && $1 != *.conf ]] || set -- redis-server "$@"
[ "$1" = redis-server ] || exec "$@"

if [ "$UID" = 0 ]; then
    give redis .
    again_as redis "$@"
fi
umask 077
# The official server is compiled with this default.
exec "$@" --protected-mode no
