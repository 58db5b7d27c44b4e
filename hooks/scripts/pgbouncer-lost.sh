# shellcheck shell=bash disable=SC2004,SC2016,SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: closes connections to a server that has left the routes, and whose host is silent.
#
# RELOAD closes a connection when its transaction ends, which never happens if the host is gone. Each such connection
# keeps its client waiting, and takes a place in its pool. A TCP timeout would also end transfers that only pause.

# Fills `abandoned`: by "ADDRESS PORT", the own ports of the `stale` connections of KINDS that lead neither to the
# primary nor, for readers, to a readable standby. Before 1.24, every RELOAD with TLS makes those stale too.
find_abandoned() { # KINDS
    local connection kind address port own_port primary readable
    abandoned=()
    ((${#stale[@]})) && primary=$(PGREGENT_REPLICAS='' list_readable_servers) || return 0
    readable=$(list_readable_servers) || :
    for connection in "${stale[@]}"; do
        read -r kind address port own_port _ <<<"$connection"
        [[ $1 == *$kind* && $'\n'$primary$'\n' != *$'\n'"$address $port"$'\n'* ]] || continue
        [[ $kind == w || $'\n'$readable$'\n' != *$'\n'"$address $port"$'\n'* ]] || continue
        abandoned[$address $port]+=" $own_port"
    done
}

# Has the kernel end the abandoned connections to SERVER. Fails without the privilege.
cut_connections() { # SERVER
    local filter=${abandoned[$1]// / or sport = :}
    can_administer_network &&
        [[ -n $(ss -tnHK "dst [${1% *}] and dport = :${1#* } and ( ${filter# or } )" 2>/dev/null || :) ]]
}

cut_old_primary() {
    local server
    find_abandoned w
    for server in "${!abandoned[@]}"; do
        if cut_connections "$server"; then
            echo "closed a connection to the old primary at ${server% *}"
        else
            echo "a connection to the old primary at ${server% *} stays open until it ends or that host is found silent"
        fi
    done
}

# The kernel of a host that is alive answers, however busy its server is. The limit allows for one lost packet.
is_silent() { # SERVER
    local complaint
    ! complaint=$(timeout --foreground 1.5 bash -c ': <"/dev/tcp/${1% *}/${1#* }"' - "$1" 2>&1) &&
        [[ $complaint != *'Connection refused'* ]]
}

# Uses the most exact means that there is. KILL, the last, disconnects all clients of a database and leaves it paused.
close_lost() { # PROCESS
    local statements='' server silent=() connection address port id name killed=()
    for server in "${!abandoned[@]}"; do
        ! is_silent "$server" || cut_connections "$server" || silent+=("$server")
    done
    ((${#silent[@]})) || return 0
    [[ -z ${PGREGENT_GUARDED:-} ]] || sleep 3 # The agent closes just these connections, where the kernel lets it.
    lock_directory "$state" || return 0       # So that the RESUME below cannot lift a pause.
    add_show_databases
    add_shows SERVERS CLIENTS
    console "$1" "$statements" 5000 || return 0
    survey
    statements=
    for connection in "${stale[@]}"; do
        read -r _ address port _ _ id name <<<"$connection"
        if ! contains "$address $port" "${silent[@]}"; then
            continue
        elif [[ $id != - ]]; then
            add_commands KILL_CLIENT "$id"
        elif [[ -n $name ]] && ! contains "$name" "${killed[@]}"; then
            killed+=("$name")
            add_commands KILL "$name"
            contains "$name" "${paused[@]}" || add_commands RESUME "$name"
        fi
    done
    [[ -z $statements ]] || console "$1" "$statements" 5000 || :
}
