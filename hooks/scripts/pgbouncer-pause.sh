# shellcheck shell=bash disable=SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: makes sure that every PAUSE ends, and holds clients while the primary is down.
#
# Each pause has a lease: a file with a token, and a detached watchdog. `switch` and `resume` remove the file after
# their RESUME. If they do not come in time, the watchdog resumes the clients itself. systemd kills the watchdog along
# with the controller, so the unit runs `pgbouncer --release` afterwards, with the settings in ~/pgbouncer-leases.

# Call it before PAUSE, with those first that should be resumed first. `*` stands for a global pause. An idle database
# of `*` stays paused but disappears from SHOW DATABASES, so the names are kept in a file.
record_pauses() { # WORD...
    (($# == 0)) || printf '%s\n' "$@" >>"$state.pauses"
}

# Appends the statements that undo the recorded pauses.
add_resumes() {
    local recorded=()
    [[ ! -r $state.pauses ]] || split_text recorded $'\n' "$(<"$state.pauses")"
    [[ $wildcard != w ]] || contains '*' "${recorded[@]:0:1}" || recorded+=('*')
    add_commands RESUME "${recorded[@]/#\*/}" "${held[@]}"
}

# After `survey`: resumes the write databases that are paused without a record.
resume_others() { # PROCESS [LIMIT_MS]
    local statements=''
    add_commands RESUME "${paused[@]}"
    [[ -z $statements ]] || console "$1" "$statements" "${@:2}"
}

release_process() { # PROCESS
    local statements=''
    add_resumes
    add_show_databases
    console "$1" "$statements" 2000 && survey && resume_others "$1" 2000
}

# The last resort when the hook fails or is terminated. The runner allows one second after SIGTERM. Ends the lease if
# every process has answered.
release_clients() {
    local process pid pids=() has_failed=false
    for process in "${processes[@]}"; do
        release_process "$process" &
        pids+=($!)
    done
    for pid in "${pids[@]}"; do
        wait "$pid" || has_failed=true
    done
    $has_failed || rm -f "$state.lease" "$state.pauses"
}

has_lease() {
    local holder=''
    read -r holder 2>/dev/null <"$state.lease" || :
    [[ $holder == "$token" ]]
}

is_superseded() {
    [[ -s $state.lease ]] && ! has_lease
}

# Resumes the clients, unless a later pause is responsible for them by now. Fails if PgBouncer did not answer.
end_lease() {
    local status=0
    lock_directory "$state" || : # Clients must not wait for a run that has stalled.
    if ! is_superseded; then
        release_clients
        ! has_lease || status=1
    fi
    exec 9<&-
    return "$status"
}

# Until PgBouncer answers. One that stays away for five minutes has been restarted or stopped, and is not paused.
insist_on_end_of_lease() {
    for _ in {1..100}; do
        ! end_lease || return 0
        sleep 3
    done
}

# Call it with the lock held, before PAUSE. WATCHDOG returns when it has done its part.
take_lease() { # LIMIT_MS WATCHDOG
    token=$2-$BASHPID-$RANDOM$RANDOM
    read_clock
    expiry_ms=$((now_ms + $1))
    echo "$token" >"$state.lease"
    if [[ -z ${PGBOUNCER_SSH:-} ]]; then # Another host is out of the unit's reach, and so is the watchdog there.
        (
            umask 077
            [[ -d $HOME/pgbouncer-leases ]] || mkdir -p "$HOME/pgbouncer-leases"
            export -p >"$HOME/pgbouncer-leases/$token"
        ) 2>/dev/null || :
    fi
    detach run_watchdog "$2"
}

run_watchdog() { # WATCHDOG
    "$1" || :
    rm -f "$HOME/pgbouncer-leases/$token"
}

lease_lasts() {
    read_clock
    has_lease && ((now_ms < expiry_ms))
}

watch_pause() {
    while lease_lasts; do
        sleep 0.5
    done
    ! has_lease || insist_on_end_of_lease
}

# `pgbouncer --release`: does the part of each watchdog that was killed.
release_leases() {
    local record
    for record in "$HOME"/pgbouncer-leases/*; do
        [[ -f $record ]] || continue
        (
            # shellcheck source=/dev/null
            . "$record"
            token=${record##*/} PGREGENT_EVENT=release main
        ) || echo "could not resume PgBouncer's clients. If they wait, run RESUME on its console." >&2
        rm -f "$record"
    done
}

# --- hold
#
# After one failed login, PgBouncer disconnects every client that sends a query while its pool has no server
# connection. No setting changes that, but a paused database is exempt. The controller sets PGREGENT_FAILOVER once a
# failover has begun, and PGREGENT_REFUSING if the primary's port is closed. Each process that is started before the
# PAUSE costs clients.

# Returns as pg_isready does: 0 if the primary accepts connections, 1 if it rejects them, 2 if the attempt failed.
# 124 means no answer, and a primary that is only busy must not be paused.
probe_primary() {
    local program
    find_client_program pg_isready
    timeout --foreground 1 "$program" -q -h "$PGREGENT_PRIMARY_HOST" -p "$PGREGENT_PRIMARY_PORT" -U pgregent
}

# PAUSE takes effect at once, but answers only when all transactions have ended: never, if the host is gone. So several
# sessions share the databases.
start_pauses() { # PROCESS WORD...
    local index statements share count=$(($# - 1 < 8 ? $# - 1 : 8))
    for ((index = 0; index < count; index++)); do
        statements=
        take_share "$index" "$count" "${@:2}"
        add_commands PAUSE "${share[@]}"
        console "$1" "$statements" $((seconds * 1000)) &
    done
}

# The same for the databases that `*` has created. They stay in `held`, because `switch` removes the record.
start_wildcard_pauses() { # PROCESS
    local names
    split_text names $'\n' "$(inspect "$1" >/dev/null && printf '%s\n' "${created[@]}")"
    held+=("${names[@]}")
    record_pauses "${names[@]}"
    start_pauses "$1" "${names[@]}"
}

# After a RESUME, with the lock held. The watchdog then undoes any PAUSE of its own that has arrived too late.
end_hold() {
    local holder=''
    read -r holder 2>/dev/null <"$state.lease" || :
    [[ $holder != watch_hold-* ]] || : >"$state.lease"
}

# Pauses without the lock, so that `switch` never waits for it. A PAUSE may therefore arrive after the RESUME of
# `switch`, and this resumes in any case.
watch_hold() {
    local process turn=0 silence
    record_pauses "${writers[@]}"
    for process in "${processes[@]}"; do
        start_pauses "$process" "${writers[@]}"
    done
    for process in "${processes[@]}"; do
        [[ $wildcard != w ]] || start_wildcard_pauses "$process"
    done
    exec {silence}<> <(:) # Unlike `sleep`, a read starts no process. Many clusters may be failing over at once.
    while lease_lasts; do
        read -rt 0.1 -u "$silence" || :
        if [[ -z ${PGREGENT_FAILOVER:-} ]] && ((++turn % 5 == 0)) && probe_primary; then
            break # It has restarted, or was never down.
        fi
    done
    trap : TERM
    kill -- "-$BASHPID" # The sessions that are still pausing. `detach` has made this the leader of their process group.
    wait
    insist_on_end_of_lease
}

hold() {
    local seconds status=0
    read_seconds PGBOUNCER_HOLD_SECONDS 30
    ((seconds > 0)) || return 0
    if [[ -z ${PGREGENT_FAILOVER:-}${PGREGENT_REFUSING:-} ]]; then
        probe_primary || status=$?
        ((status == 1 || status == 2)) || try_later "$PGREGENT_PRIMARY_NAME does not refuse connections from $HOSTNAME."
        # pg_isready says the same when only the name server has failed.
        addresses_of "$PGREGENT_PRIMARY_HOST" >/dev/null ||
            try_later "cannot resolve the host name $PGREGENT_PRIMARY_HOST on $HOSTNAME."
    fi
    serve_epoch "$state.epoch" later
    [[ -z ${PGREGENT_FAILOVER:-} ]] || refuse_late_pause
    read_databases
    take_lease $((seconds * 1000)) watch_hold
    echo "queueing clients for up to $seconds s"
}

# A stalled leader may send a pause after another one has finished the recovery. No resume would follow.
refuse_late_pause() {
    [[ ! -e $state.moved.epoch || $(<"$state.moved.epoch") != "$PGREGENT_EPOCH" ]] ||
        give_up "ignored a late pause: the switchover of epoch $PGREGENT_EPOCH has finished." \
            "If the cluster was re-adopted, remove $state.moved.epoch."
}
