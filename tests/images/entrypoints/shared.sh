# Functions for the entry points, which behave like those of the official images.
set -eo pipefail
shopt -s nullglob

fail() {
    echo "error: $*" >&2
    exit 1
}

[ ! -e /etc/unfinished ] || fail "a file that the last layer deletes is still there"

# setting NAME [DEFAULT] sets the variable, from the file that NAME_FILE names if there is one.
setting() {
    local -n value=$1 file=$1_FILE
    [ -z "$value" ] || [ -z "$file" ] || fail "set either $1 or $1_FILE"
    [ -z "$file" ] || value=$(cat "$file")
    export "$1=${value:-$2}"
    unset "$1_FILE"
}

# give USER FOLDER... changes the owner, but not the group.
give() {
    find "${@:2}" ! -user "$1" -exec chown "$1" {} +
}

# again_as USER ARGUMENT... drops root, and starts the entry point again in the same process.
again_as() {
    HOME=$(getent passwd "$1" | cut -d: -f6) \
        exec setpriv --reuid "$1" --regid "$1" --init-groups "$0" "${@:2}"
}

# first_scripts CLIENT... runs the user's files for a new database.
first_scripts() {
    ls /docker-entrypoint-initdb.d >/dev/null
    for script in /docker-entrypoint-initdb.d/*; do
        echo "found $script"
        case $script in
        *.sql) "$@" <"$script" ;;
        *.sh) if [ -x "$script" ]; then "$script"; else . "$script"; fi ;;
        esac
    done
}
