# shellcheck shell=bash disable=SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: the event `prepare`, which does the slow part of `pause` or `switch` before clients wait
# for it. While it waits for the real event, it holds no lock, and PgBouncer and its file are as they were.

# --- pause

# The reload has replaced the server connections (before 1.24). A host that is still logging in would pause last.
await_quiet_process() { # PROCESS
    local session statements=''
    select_sessions "$1"
    add_wait_for_logins "$patience_ms"
    for session in "${ready_sessions[@]}"; do
        continue_session "$session" "$statements" || :
    done
}

# Prints what pause_process needs from `inspect`, as shell code. Uses up one session.
print_survey() { # PROCESS
    select_sessions "$1"
    inspect "$1" >&2
    declare -p busy idle sessions counts config
}

prepare_pause() {
    local process surveyed_ms surveyed_text
    PGREGENT_EVENT=pause
    serve_epoch "$state.epoch" later
    read_databases
    test_reloads
    exec 9<&-
    for process in "${processes[@]}"; do
        was_absent "$process" || for _ in survey idle busy; do
            open_session "$process" logins
        done
    done
    for_each await_quiet_process "${processes[@]}"
    for process in "${processes[@]}"; do
        was_absent "$process" || surveys[=$process]=$(print_survey "$process")
        open_sessions[=$process]=${open_sessions[=$process]:+${open_sessions[=$process]#*$'\n'}}
    done
    read_clock
    surveyed_ms=$now_ms surveyed_text=$old_text

    await_event
    set_deadline
    serve_epoch "$state.epoch" later
    refresh_databases
    refuse_pause
    read_clock
    [[ $old_text == "$surveyed_text" ]] && ((now_ms - surveyed_ms < 1000)) || surveys=()
    pause
}

# --- switch

# Writes the new text beside the file, if that can be replaced by renaming. Sets `staged_text`.
stage_routes() {
    staged_text=''
    if [[ ! -L $PGBOUNCER_INI ]] && cp -pf "$PGBOUNCER_INI" "$staged" && keeps_readers "$PGBOUNCER_INI" "$staged"; then
        printf '%s\n' "$new_text" >"$staged"
        staged_text=$new_text
    fi
}

install_routes() {
    if [[ $new_text == "$staged_text" && $new_text != "$old_text" && -e $staged ]]; then
        mv -f "$staged" "$PGBOUNCER_INI"
    else
        write_routes_file
    fi
    old_text=$new_text has_test_entry=false
}

switch_process() { # PROCESS
    local statements=$'RELOAD;\n'
    select_sessions "$1"
    add_retry_and_resumes
    continue_session "${ready_sessions[0]}" "${statements}SET server_login_retry = '0.1';"
}

# Fills `switched` with the processes that have answered. Any other needs a new session.
switch_processes() {
    local process
    local -A pids=()
    for process in "${processes[@]}"; do
        switch_process "$process" &
        pids[=$process]=$!
    done
    for process in "${processes[@]}"; do
        if wait "${pids[=$process]}"; then
            switched[=$process]=true
        else
            open_sessions[=$process]=''
        fi
    done
}

# The resumed clients need the processors for their logins, and other clusters may need the lock. On a busy host, where
# the switch itself was slow, they need longer.
make_way_for_clients() { # EVENT_MS
    local ms most_ms=$((patience_ms < 999 ? patience_ms : 999)) seconds
    echo "$PGREGENT_EPOCH" >"$state.moved.epoch" # So that no late pause comes in between.
    end_hold
    exec 9<&- 8<> <(:)
    read_clock
    ms=$((4 * (now_ms - $1) < most_ms ? 4 * (now_ms - $1) : most_ms))
    printf -v seconds '0.%03d' $((ms > 100 ? ms : 100))
    read -rt "$seconds" -u 8 || :
    serve_epoch "$state.epoch" later
    refresh_databases
}

# Moves the clients with as few processes as it can. `route` then verifies that, and does whatever is missing.
prepare_switch() {
    local process staged_text event_ms
    staged=$state.staged.$BASHPID
    for process in "${processes[@]}"; do
        open_session "$process"
    done
    read_databases
    trap 'rm -f "$staged"' EXIT
    stage_routes

    await_event
    set_deadline
    event_ms=$now_ms resumes=true
    trap abandon_route EXIT
    serve_epoch "$state.epoch" later
    refresh_databases
    install_routes
    switch_processes
    ((${#switched[@]} < ${#processes[@]})) || make_way_for_clients "$event_ms"
    route
}
