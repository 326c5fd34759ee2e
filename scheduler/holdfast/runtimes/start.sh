# Gives an executor its runtimes. The start command evaluates this file in the sandbox, with /bin/sh.
# It cannot be Python, because Python is one of the runtimes. Each variable is local or begins with
# `holdfast_`: an assignment would change a variable of that name that the tasks inherit.
#
# A runtime is given as NAME-VERSION.SHA256. In the agent's store, the folder of that name has its
# files, and `.files` there lists them. The executor's `runtimes.py` removes the unused folders.

# holdfast_prepare URL PYTHON RSYNC RUNTIME...
# Sets holdfast_python, and extends PATH. PYTHON and RSYNC may be empty.
holdfast_prepare() {
    local python="$2" rsync="$3" runtime
    holdfast_url=$1 holdfast_store= holdfast_path=
    shift 3
    for runtime; do
        holdfast_use "$runtime" || exit 1
    done
    # Only a move needs rsync, so its lack must not keep a server down.
    if [ -n "$rsync" ] && ! command -v rsync >/dev/null; then
        holdfast_use "$rsync" 2>/dev/null ||
            echo "holdfast-executor: cannot install ${rsync%.*}. Restart the instance before a move" >&2
    fi
    if ! holdfast_find_python; then
        holdfast_python=python3
        if [ -n "$python" ]; then
            holdfast_use "$python" || exit 1
            holdfast_python=$holdfast_store/$python/bin/python3
        fi
    fi
    if [ -n "$holdfast_path" ]; then
        export HOLDFAST_RUNTIME_PATH="${holdfast_path%:}" PATH="$holdfast_path$PATH"
    fi
}

# Prefers the agent's Python, because tasks cannot change its files.
holdfast_find_python() {
    local name
    for name in python3 python3.15 python3.14 python3.13 python3.12 python3.11 python3.10 python3.9 python3.8; do
        command -v $name >/dev/null || continue
        $name -IS -c 'import sys, _ctypes; sys.exit(sys.version_info < (3, 8))' 2>/dev/null || continue
        holdfast_python=$(command -v $name)
        if [ $name != python3 ]; then # backups and the scripts of services call `python3`
            mkdir -p .runtimes/bin && ln -s "$holdfast_python" .runtimes/bin/python3
            holdfast_path=$holdfast_path$PWD/.runtimes/bin:
        fi
        return 0
    done
    return 1
}

# Chooses the store. Any user can take a name in /var/tmp, and some agents mount it with noexec.
holdfast_open_store() {
    local store="${HOLDFAST_FETCH_CACHE_DIR:-/var/tmp}/holdfast-runtimes-${UID:-$(id -u)}"
    mkdir -m 755 .runtimes "$store" 2>/dev/null
    if [ ! -L "$store" ] && [ -O "$store" ]; then
        [ -x "$store/.probe" ] || { touch "$store/.probe" && chmod 700 "$store/.probe"; }
        [ ! -x "$store/.probe" ] || holdfast_store=$store
    fi
    if [ -z "$holdfast_store" ]; then
        echo "holdfast-executor: cannot run programs from $store, so each launch unpacks its" \
            "runtimes. Set HOLDFAST_FETCH_CACHE_DIR for the agent's executors" >&2
        holdfast_store=$PWD/.runtimes
    fi
}

holdfast_use() {
    [ -n "$holdfast_store" ] || holdfast_open_store
    local folder="$holdfast_store/$1" link=".runtimes/${1%.*}"
    holdfast_is_whole "$folder" || holdfast_install "$1" || return 1
    [ ! -e ".runtimes/$1.tar.gz" ] || rm ".runtimes/$1.tar.gz"
    [ -L "$link" ] || ln -s "$folder" "$link"
    holdfast_path=$holdfast_path$folder/bin:
}

# systemd-tmpfiles removes old files of /var/tmp one by one, so a folder alone proves nothing.
holdfast_is_whole() (
    cd "$1" 2>/dev/null && [ -s .files ] || exit 1
    true >.used
    set -f
    IFS='
'
    for file in $(cat .files); do
        [ -e "$file" ] || exit 1
    done
)

holdfast_install() (
    name=${1%.*} folder=$holdfast_store/$1 archive=$PWD/.runtimes/$1.tar.gz
    fail() {
        set -f
        echo "holdfast-executor cannot start:" $* >&2
        exit 1
    }
    umask 022
    # The lock only saves work. Without it, the first of several launches to finish wins.
    if command exec 9<"$holdfast_store" && flock -w 40 9 2>/dev/null; then
        holdfast_is_whole "$folder" && exit 0
    fi
    # The agent has fetched the archive if the last launch could not. The digest proves the content
    # and no secret is sent, so curl need not trust the scheduler's certificate.
    [ -e "$archive" ] ||
        said=$(curl -q --fail --silent --show-error --insecure --globoff --noproxy '*' \
            --connect-timeout 10 --speed-time 20 -o "$archive" "$holdfast_url/$1.tar.gz" 2>&1) ||
        fail "cannot fetch the runtime $name from $holdfast_url: $said"
    [ "$(sha256sum <"$archive")" = "${1##*.}  -" ] ||
        fail "the runtime $name is damaged. Run \`sha256sum -c SHA256SUMS\` in the scheduler's folder of runtimes"
    part=$(mktemp -d "$folder.part-XXXXXX" 2>&1) || fail "cannot unpack the runtime $name: $part"
    trap 'rm -rf "$part" "$archive"' EXIT
    said=$(holdfast_unpack "$archive" "$part" 2>&1) ||
        fail "cannot unpack the runtime $name in $holdfast_store: $(echo "$said" | head -n 2)"
    [ -d "$part/new/bin" ] || fail "the runtime $name has no folder bin at its top. Pack it again"
    [ ! -e "$folder" ] || holdfast_is_whole "$folder" || mv -T "$folder" "$part/damaged"
    said=$(mv -T "$part/new" "$folder" 2>&1) || holdfast_is_whole "$folder" ||
        fail "cannot install the runtime $name: $said"
)

# The files are on the disk before the folder gets its name, so a power cut leaves no empty ones.
holdfast_unpack() {
    mkdir "$2/new" && cd "$2/new" &&
        TAR_OPTIONS=--warning=no-timestamp tar -xzmvf "$1" --no-same-owner --no-same-permissions >../names &&
        while IFS= read -r file; do
            [ ! -f "$file" ] || printf '%s\n' "$file"
        done <../names >.files &&
        true >.used && chmod 755 . && { sync -f . 2>/dev/null || sync; }
}
