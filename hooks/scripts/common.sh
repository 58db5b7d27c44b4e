# shellcheck shell=bash
# What the shipped hooks share. Each sources this file and does its work in a function `main`, so that the same work can
# be done on another host.

# A command that fails unexpectedly ends the hook with 1, whatever its own code was: psql's 2 is no refusal of ours.
be_strict() {
    set -Eeuo pipefail
    trap 'exit 1' ERR
}
be_strict

# Exit codes of the contract: 1 is tried again, 2 is not.
try_later() {
    echo "$*" >&2
    exit 1
}

give_up() {
    echo "$*" >&2
    exit 2
}

# A finding of `check` that does not bar a switchover.
warn() {
    echo "warning: $*"
}

require_settings() { # VARIABLE...
    local name
    for name; do
        [[ -n ${!name:-} ]] || give_up "$name is not set. Add it to the hook's env in pgregent.yaml."
    done
}

require_program() { # PROGRAM PACKAGE
    command -v "$1" >/dev/null || give_up "$1 is not installed on $HOSTNAME. Install the package $2."
}

refuse_event() { # HOOK
    give_up "the $1 hook does not handle the event \"$PGREGENT_EVENT\". Remove it from events in pgregent.yaml."
}

# Whether this shell has CAP_NET_ADMIN, which is bit 12. Root may lack it, and another user may have it.
can_administer_network() {
    local key value
    while read -r key value; do
        [[ $key != CapEff: ]] || return $((!(0x$value >> 12 & 1)))
    done </proc/self/status
    return 1
}

# Run FUNCTION for all ITEMs at once, so that one that hangs does not hold up the others. Exits if one fails.
# Do not call it in a condition: that would turn off `set -e` in FUNCTION.
for_each() { # FUNCTION ITEM...
    local item pid pids=() status worst=0
    for item in "${@:2}"; do
        "$1" "$item" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do
        status=0
        wait "$pid" || status=$?
        ((status == 0 || worst == 2)) || worst=$((status == 2 ? 2 : 1))
    done
    ((worst == 0)) || exit "$worst"
}

# The primary and the readable standbys, one NAME=HOST per line.
list_nodes() {
    local replica
    echo "$PGREGENT_PRIMARY_NAME=$PGREGENT_PRIMARY_HOST"
    for replica in ${PGREGENT_REPLICAS:-}; do
        replica=${replica%:*}
        echo "${replica//[][]/}"
    done
}

# For `check`: the nodes that list_nodes omits, which may be down. One NAME=HOST per line.
list_other_nodes() {
    local number name host running
    running=$'\n'$(list_nodes)
    for ((number = 1; number <= ${PGREGENT_NODES:-0}; number++)); do
        name=PGREGENT_NODE_${number}_NAME host=PGREGENT_NODE_${number}_HOST
        [[ $running == *$'\n'"${!name}="* ]] || echo "${!name}=${!host}"
    done
}

# Sets `served`; 0 without FILE. The agent's user may write it, and arithmetic would run a command that it finds there.
read_epoch() { # FILE
    served=0
    [[ ! -e $1 ]] || served=$(<"$1")
    served=$((10#0${served//[^0123456789]/}))
}

# Let only one run at a time pass, refuse an epoch older than one that was served, and remember this one in FILE.
serve_epoch() { # FILE [later]: as for replace_file
    local served
    exec 9<"${1%/*}"
    flock 9 # Until we end. What lives longer has to be started with `9<&-`.
    read_epoch "$1"
    if ((PGREGENT_EPOCH < served)); then
        give_up "ignored an outdated event: its epoch is $PGREGENT_EPOCH, and epoch $served was already handled." \
            "If the cluster was re-adopted, remove $1."
    elif ((PGREGENT_EPOCH > served)) && [[ ${2:-} == later && -w $1 ]] && ((${#served} <= ${#PGREGENT_EPOCH})); then
        # Clients may be waiting. One write covers the old number, and needs no process. For print_script, `declare -f`
        # would turn `1<>` into `<>`.
        echo "$PGREGENT_EPOCH" 8<>"$1" >&8
    elif ((PGREGENT_EPOCH > served)); then
        replace_file "$1" "${2:-}" <<<"$PGREGENT_EPOCH"
    fi
}

# Standard input becomes the content of FILE in one step; owner and mode stay. It is on disk when this returns, unless
# the caller sees to that `later`.
replace_file() { # FILE [later]
    local file=$1 text
    [[ ! -L $file ]] || file=$(readlink -f "$file")
    if [[ -e $file ]]; then
        cp -pf "$file" "$file.new"
        if ! keeps_readers "$file" "$file.new"; then
            rm "$file.new"
            overwrite_file "$file"
            return 0
        fi
    fi
    IFS= read -rN 999999999 text || : # Clients may be waiting, so this starts no process, and -N reads in blocks.
    printf %s "$text" >"$file.new"
    [[ ${2:-} == later ]] || sync "$file.new"
    mv "$file.new" "$file"
    [[ ${2:-} == later ]] || sync "${file%/*}"
}

# Whether everyone who can read FILE can read COPY. Without privileges, `cp -p` silently drops the owner and the group.
keeps_readers() { # FILE COPY
    ((EUID != 0)) || return 0
    local owner group mode new_owner new_group
    { read -r owner group mode && read -r new_owner new_group _; } <<<"$(stat -c '%u %g %a' "$1" "$2")"
    ((8#$mode & 4 || (group == new_group && (owner == new_owner || owner == 0))))
}

# The fallback of replace_file. One write, padded to the old size, keeps the file valid if the hook is killed.
overwrite_file() { # FILE
    local text size
    [[ -w $1 ]] || try_later "$(id -un) can neither write $1 nor replace it with the same owner and group."
    text=$(cat)
    size=$(wc -c <<<"$text")
    printf '%-*s' "$(stat -c %s "$1")" "$text"$'\n' | dd of="$1" bs=16M iflag=fullblock conv=notrunc status=none
    truncate -s "$size" "$1"
    sync "$1"
}

# For `check`: whether serve_epoch will accept this cluster's next event.
check_epoch_file() { # FILE
    local served
    [[ -w ${1%/*} ]] || give_up "$(id -un) cannot write to ${1%/*}. Check its owner, and ReadWritePaths= of pgregentd."
    [[ -e $1 ]] || return 0
    [[ -r $1 ]] || give_up "$(id -un) cannot read $1. Change its owner."
    read_epoch "$1"
    ((PGREGENT_EPOCH == 0 || served <= PGREGENT_EPOCH)) || # The epoch is 0 before adoption.
        give_up "$1 holds epoch $served, but the cluster is at $PGREGENT_EPOCH. If it was re-adopted, remove the file."
}

# For `check`: whether replace_file can rewrite FILE.
check_replaceable() { # FILE
    local file copy error is_atomic=true is_writable=true
    file=$(readlink -f "$1")
    copy=$file.check$BASHPID
    if ! error=$(LC_ALL=C cp -p "$file" "$copy" 2>&1); then
        rm -f "$copy" 2>/dev/null || true
        [[ $error != *'No space left'* && $error != *'quota exceeded'* ]] ||
            give_up "The disk of ${file%/*} is full. Free some space."
        give_up "$(id -un) cannot write to ${file%/*}. Check its owner, and ReadWritePaths= of pgregentd."
    fi
    keeps_readers "$file" "$copy" || is_atomic=false
    [[ -w $copy ]] || is_writable=false
    rm -f "$copy"
    if ! $is_writable || { ! $is_atomic && [[ ! -w $file ]]; }; then
        give_up "$(id -un) cannot rewrite $file and keep its owner and group. Make $(id -un) its owner, with mode u+w."
    fi
    $is_atomic || warn "${file##*/} is overwritten in place: $(id -un) cannot give a copy the same owner and group."
}

# In the event `prepare`: waits until the controller sends the variables of the real event. Ends the hook if that does
# not come. Exit code 0 could pass for the event's success.
await_event() {
    local assignment
    echo 'pgregent: ready'
    while IFS= read -rd '' -t 60 assignment || exit 1; [[ -n $assignment ]]; do
        export "${assignment?}"
    done
}

# Prints a script that does COMMAND with our functions, and the variables that begin with PGREGENT_ or PREFIX.
print_script() { # PREFIX COMMAND
    local variables
    mapfile -t variables < <(compgen -v PGREGENT_; compgen -v "$1")
    declare -p "${variables[@]}"
    declare -f
    echo "be_strict; $2; exit"
}

# The same for a shell's standard input, followed by ours for await_event.
relay_script() { # PREFIX FUNCTION
    local LC_ALL=C script
    script=$(print_script "$@")
    # shellcheck disable=SC2016
    printf 'LC_ALL=C; IFS= read -rN %d script; eval "$script"\n%s' "${#script}" "$script"
    exec cat
}

# Do FUNCTION in the shell that COMMAND starts, somewhere else or as somebody else. It gets our functions, and the
# variables that begin with PGREGENT_ or PREFIX. Its refusal is ours; a connection that breaks is no refusal.
carry() { # PREFIX FUNCTION COMMAND...
    local prefix=$1 function=$2 status=0
    shift 2
    if [[ ${PGREGENT_EVENT:-} == prepare ]]; then
        "$@" < <(relay_script "$prefix" "$function") || status=$?
    else
        {
            # shellcheck disable=SC2016
            echo 'eval "$(cat)"' # A shell reads its own input byte by byte.
            print_script "$prefix" "$function </dev/null"
        } | "$@" || status=$?
    fi
    ((status == 0)) || exit $((status == 2 ? 2 : 1))
}

# Do FUNCTION on HOST. HOOK_SSH is what runs a command there, as in `$HOOK_SSH HOST bash`.
on_host() { # HOST PREFIX FUNCTION
    local ssh
    read -ra ssh <<<"${HOOK_SSH:-ssh -o BatchMode=yes -o ConnectTimeout=5 -o ServerAliveInterval=10}"
    carry "$2" "$3" "${ssh[@]}" "$1" bash
}
