# shellcheck shell=bash disable=SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: ends what still reads from a server that has left the read pools, after a grace period.
#
# RELOAD closes a server connection when its transaction ends (its session, with session pooling). The file
# $state.leaving has a line "ADDRESS PORT DEADLINE_MS" for each server that had such connections at the last run.

# Prints "ADDRESS PORT" for each server whose readers may stay: also a readable standby that the pools do not use now.
# Fails if a name does not resolve, because any connection may then belong to that server.
list_readable_servers() {
    local replica host
    for replica in ${PGREGENT_REPLICAS:-=$PGREGENT_PRIMARY_HOST:$PGREGENT_PRIMARY_PORT}; do
        host=${replica#*=}
        host=${host%:*}
        addresses_of "${host//[][]/}" | sed "s/\$/ ${replica##*:}/" || return 1
    done
}

# Appends the servers that one process is leaving to $state.leaving.next.
note_stale_readers() {
    local connection
    ! $has_readers || for connection in "${stale[@]}"; do
        [[ $connection != r* ]] || echo "${connection#r }"
    done >>"$state.leaving.next"
}

# After all processes have reloaded. A server keeps its deadline, and loses it by becoming readable again.
plan_drain() {
    local seconds address port deadline readable lines=''
    local -A deadlines=() planned=()
    read_seconds PGBOUNCER_DRAIN_SECONDS 60
    if [[ -s $state.leaving.next ]] && ((seconds > 0)) && readable=$(list_readable_servers); then
        read_clock
        readable=$'\n'$readable$'\n'
        [[ ! -r $state.leaving ]] || while read -r address port deadline; do
            # The clock begins anew when the host starts.
            ((deadline > now_ms + seconds * 1000)) || deadlines[$address $port]=$deadline
        done <"$state.leaving"
        while read -r address port _; do
            [[ $readable != *$'\n'"$address $port"$'\n'* && -z ${planned[$address $port]:-} ]] || continue
            planned[$address $port]=true
            lines+="$address $port ${deadlines[$address $port]:-$((now_ms + seconds * 1000))}"$'\n'
        done <"$state.leaving.next"
    fi
    if [[ -n $lines ]]; then
        replace_file "$state.leaving" later <<<"${lines%$'\n'}"
        detach drain_after "$seconds"
        rm -f "$state.leaving.next"
    else
        rm -f "$state.leaving" "$state.leaving.next"
    fi
}

is_overdue() { # ADDRESS PORT
    local address port deadline
    read_clock
    [[ -r $state.leaving ]] || return 1
    while read -r address port deadline; do
        [[ "$address $port" != "$1 $2" ]] || return $((now_ms < deadline))
    done <"$state.leaving"
    return 1
}

# KILL_CLIENT came with PgBouncer 1.24. Before that, only the server can end a single connection.
drain_process() { # PROCESS
    local statements='' connection kind address port pid id program
    local -A pids=()
    add_show_databases
    add_shows SERVERS CLIENTS
    console "$1" "$statements" 5000 || return 0
    survey
    statements=
    for connection in "${stale[@]}"; do
        read -r kind address port _ pid id _ <<<"$connection"
        if [[ $kind != r ]] || ! is_overdue "$address" "$port"; then
            continue
        elif [[ $id != - ]]; then
            add_commands KILL_CLIENT "$id"
        elif [[ $pid =~ ^[0-9]+$ ]]; then
            pids[$address $port]+=,$pid
        fi
    done
    [[ -z $statements ]] || console "$1" "$statements" 5000 || :
    find_client_program psql
    [[ -z ${PGBOUNCER_SERVER_LOGIN:-} ]] || for address in "${!pids[@]}"; do
        timeout --foreground 10 "$program" -Xwq "$PGBOUNCER_SERVER_LOGIN hostaddr=${address% *} port=${address#* }" \
            -c "SELECT pg_catalog.pg_terminate_backend(pid)
                FROM pg_catalog.unnest(ARRAY[${pids[$address]#,}]) AS pid" || :
    done
    find_abandoned r # Its host may have failed during the grace period.
    close_lost "$1"
}

drain_after() { # SECONDS
    sleep "$1.05"
    for_each drain_process "${processes[@]}"
}
