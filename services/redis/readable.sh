#!/bin/sh
# Fails with the reason unless the server of REDIS_PROGRAMS is there and reads the data.
#
# Usage: sh readable.sh [FORMAT...]
#
# The data is that on the volume ./data, and that of each FORMAT: how an RDB file begins, such as
# REDIS0010. Nothing is changed.

set -u
programs=${REDIS_PROGRAMS:-redis}

# Agents need not have this program of the Redis in their PATH, and may have that of another one.
folder_of() { dirname "$(command -v "redis-$1")"; }
if [ "$programs" = redis ] && command -v redis-server >/dev/null; then
    [ "$(folder_of server)" = "$(folder_of check-rdb)" ] || exit 0
fi

for program in server cli check-rdb; do
    command -v "$programs-$program" >/dev/null && continue
    echo "this agent has no program $programs-$program. Install the package ${programs##*/}-server there, or set VALKEY_VERSION to the version of a runtime"
    exit 1
done

# The first part of the append-only file. Other files of that kind are left over from rewrites.
files=data/appendonlydir
base=$(sed -n 's/^file \(.*\.rdb\) seq [0-9]* type b$/\1/p' "$files"/*.manifest 2>/dev/null)
[ ! -f "$files/$base" ] || set -- "$(head -c 9 "$files/$base" | tr -cd A-Z0-9)" "$@"

exec 2>&1 # a full disk is a reason, too
empty=$(mktemp ./empty.XXXXXX) || exit
trap 'rm -f "$empty"' EXIT
for format in "$@"; do
    # Of a damaged file the server tells itself.
    case $format in REDIS[0-9][0-9][0-9][0-9] | VALKEY[0-9][0-9][0-9]) ;; *) continue ;; esac
    printf '%s\377\0\0\0\0\0\0\0\0' "$format" >"$empty" || exit
    # Valkey checks the formats of later releases of Redis, but its server refuses them.
    told=$("$programs-check-rdb" "$empty" 2>&1) && ! echo "$told" | grep -qE 'Foreign|Future' && continue
    release=$("$programs-server" --version | sed 's/ server v=/ /; s/ sha=.*//')
    echo "$release cannot read its data, which has the format $format"
    exit 1
done
