# shellcheck shell=bash disable=SC2034,SC2154 # The hooks read the variables that are set here.
# What the pgbouncer and haproxy hooks share: the choice of standbys, and work that outlives a run of the hook.

contains() { # WORD WORD...
    local word
    for word in "${@:2}"; do
        [[ $word != "$1" ]] || return 0
    done
    return 1
}

# Sets `now_ms`, without starting a process.
read_clock() {
    local seconds
    read -r seconds _ </proc/uptime
    now_ms=$((10#${seconds/./} * 10))
}

# Prints the addresses of HOST, one per line.
addresses_of() { # HOST
    getent ahosts "$1" | awk '!seen[$1]++ { print $1 }'
}

# Sets `seconds` to the setting VARIABLE; 0 for `off`. A wrong value must not stop a failover, so only `check` minds it.
read_seconds() { # VARIABLE DEFAULT
    seconds=${!1:-$2}
    if [[ $seconds == off ]]; then
        seconds=0
    elif [[ ! $seconds =~ ^[1-9][0-9]{0,5}$ ]]; then
        [[ $PGREGENT_EVENT != check ]] ||
            give_up "$1 is \"$seconds\". Set it to a number of seconds from 1, or to \"off\"."
        seconds=$2
    fi
}

# Sets `replicas` to the items of PGREGENT_REPLICAS that are at SITE, or to all of them if none is.
choose_replicas() { # SITE
    local all replica
    read -ra all <<<"${PGREGENT_REPLICAS:-}"
    replicas=()
    for replica in "${all[@]}"; do
        [[ " ${PGREGENT_REPLICA_SITES:-} " != *" ${replica%%=*}=$1 "* ]] || replicas+=("$replica")
    done
    ((${#replicas[@]})) || replicas=("${all[@]}")
}

# For a process that lives on: closes the pipes in `private_fds`, whose other ends wait for the hook to end.
close_private_fds() {
    local fd
    for fd in "${private_fds[@]}"; do
        exec {fd}>&-
    done
}

# Runs COMMAND in the background, without the lock of serve_epoch. Its own process group keeps it alive when the
# controller ends the hook, and with its output closed neither ssh nor the controller waits for it.
detach() { # COMMAND...
    (
        close_private_fds
        set -m
        "$@" </dev/null >/dev/null 2>&1 9<&- &
    )
}

# Takes the lock of serve_epoch in a detached process, until `exec 9<&-`. Fails if a stalled run holds it.
lock_directory() { # FILE
    exec 9<"${1%/*}"
    flock -w 5 9
}
