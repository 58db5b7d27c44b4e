# shellcheck shell=bash disable=SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: console sessions that log in before their statements are known.
#
# A SESSION is "INPUT OUTPUT LOGINS PID": the descriptors of three pipes, and psql's process. It ends with the hook,
# because nothing else keeps INPUT open.

# Prints psql's process id, then the same as run_psql, then psql's exit code in three digits.
serve_session() {
    local status=0
    { errors=$(echo "$BASHPID" >&3 && exec_psql 2>&1 >&3) || status=$?; } 3>&1
    printf '%s%010d%03d' "$errors" "${#errors}" "$status"
}

# Adds a session to those of PROCESS, and does not wait for its login. Only one that watches for `logins` can take the
# statements of add_wait_for_logins.
open_session() { # PROCESS [logins]
    local conninfo pipe input output logins pid
    find_conninfo "$1"
    exec {pipe}<> <(:)
    logins=$pipe
    [[ -z ${2:-} ]] || exec {logins}<> <(:)
    exec {input}> >(
        exec >"/dev/fd/$pipe" {pipe}>&- 2>/dev/null 9<&-
        close_private_fds
        [[ -z ${2:-} ]] || exec 6> >(filter_logins >&"$logins")
        serve_session
    )
    read -r -u "$pipe" pid
    exec {output}<"/dev/fd/$pipe" {pipe}>&- # Without a writer of our own, we see the end of the output.
    [[ -n ${2:-} ]] || logins=$output
    private_fds+=("$input")
    open_sessions[=$1]+="$input $output $logins $pid"$'\n'
}

# Sets `ready_sessions` to those of PROCESS. Call it in a subshell: no two may use the same session.
select_sessions() { # PROCESS
    split_text ready_sessions $'\n' "${open_sessions[=$1]:-}"
}

# Sends STATEMENTS, and reads the output into `answer` with the OPTIONs of `read`. Returns 124 after `limit` seconds,
# and then ends psql, so that it sends none of the remaining statements.
exchange() { # SESSION STATEMENTS OPTION...
    local input output logins pid feeder status=0
    read -r input output logins pid <<<"$1"
    exec 8< <(exec >&"$input" 7<&"$logins" 2>/dev/null 9<&- && feed_statements "$2")
    feeder=$!
    IFS= read -r -t "$limit" -u "$output" "${@:3}" answer || status=$?
    kill "$feeder" 2>/dev/null || :
    ((status > 128)) || return 0
    kill "$pid" 2>/dev/null || :
    answer=0000000000 # No rows and no errors.
    return 124
}

# Runs STATEMENTS that print nothing, and keeps the session. Fails if it is lost. finish_session has their errors.
continue_session() { # SESSION STATEMENTS
    local limit answer
    find_limit
    exchange "$1" "$2"$'\n\\\\echo '"$end_mark" && [[ $answer == "$end_mark" ]]
}

# Runs the last STATEMENTS, and sets `answer` to what run_psql would print. Returns 2 if the session is lost.
finish_session() { # SESSION STATEMENTS
    local status
    exchange "$1" "$2"$'\n\\\\q' -N 999999999 || return 124
    status=${answer: -3}
    [[ $status == 00[03] ]] || return 2
    answer=${answer:0:${#answer}-3}
    return $((10#$status))
}
