#!/bin/sh
# Starts `dcos holdfast` on Linux with the plugin's own Python, which needs glibc on x86-64.
here=${0%/*}
[ -e /lib64/ld-linux-x86-64.so.2 ] || exec python3 "$here/main.py" "$@"
# `dcos` before 0.7 unpacks files without their modes.
for program in "$here"/../python/bin/*; do
    [ -x "$program" ] || chmod +x "$program"
done
exec "$here/../python/bin/python3" -I "$here/main.py" "$@"
