# shellcheck shell=bash disable=SC2004,SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: talks to the admin console of one PgBouncer process.
# PROCESS is an item of PGBOUNCER_SOCKETS, or empty for the address in PGBOUNCER_ADMIN. STATEMENTS has one on each
# line, with the escapes of `printf %b`.

# Sets `program` to one of PostgreSQL's. Debian's wrapper in PATH takes longer than the rest of the hook,
# and PostgreSQL's RPMs put no pg_isready there.
find_client_program() { # NAME
    local found=(/usr/lib/postgresql/*/bin/"$1")
    [[ -x ${found[-1]} ]] || found=(/usr/pgsql-[1-9][0-9]/bin/"$1")
    program=${found[-1]}
    [[ -x $program ]] || program=$1
}

# Sets `processes`, without duplicates.
find_processes() {
    local sockets socket
    read -rd '' -a sockets <<<"${PGBOUNCER_SOCKETS:-}" || :
    processes=()
    for socket in "${sockets[@]}"; do
        [[ $socket == [/@]* ]] || give_up "\"$socket\" in PGBOUNCER_SOCKETS is not an absolute path. Correct it."
        contains "${socket%/}" "${processes[@]}" || processes+=("${socket%/}")
    done
    ((${#processes[@]})) || processes=('')
}

# Sets `conninfo`. Of a keyword that appears twice, libpq uses the last.
find_conninfo() { # PROCESS
    local directory=${1%/.s.PGSQL.*} port=
    [[ $1 == "$directory" ]] || port=${1##*.}
    conninfo=$PGBOUNCER_ADMIN
    if [[ -z $1 ]]; then
        return 0 # In an EXIT trap, a bare `return` would return the hook's exit code.
    elif [[ $conninfo =~ ^postgres(ql)?:// ]]; then
        [[ $conninfo == *\?* ]] && conninfo+='&' || conninfo+='?'
        conninfo+="hostaddr=&host=$directory${port:+&port=$port}"
    else
        conninfo+=" hostaddr='' host='$directory'${port:+ port=$port}"
    fi
}

# PAUSE and RELOAD close a server connection that is logging in. PgBouncer takes that for a failed login, and
# disconnects clients until the next one succeeds. After this, the statements go on at a moment without such a login,
# or after PATIENCE_MS.
add_wait_for_logins() { # PATIENCE_MS
    statements+="--wait $1"$'\n'
}

# Prints statements for psql, and reads the logins among their output from descriptor 7. It starts no process, so that
# no login begins between the answer and the next statement.
wait_for_logins() { # PATIENCE_MS
    local end_ms='' first database is_quiet
    while :; do
        printf '%s\n' '\o /dev/fd/6' 'SHOW SERVERS;' "\\qecho $end_mark" '\o'
        is_quiet=true
        while :; do
            IFS=, read -r -t "$limit" -u 7 first _ database _ || return 0
            [[ $first != "$end_mark" ]] || break
            [[ $'\n'$entries == *$'\n'[ro]?"$database"$'\n'* ]] || is_quiet=false
        done
        read_clock
        : "${end_ms:=$((now_ms + $1))}"
        ! $is_quiet && ((now_ms < end_ms)) || return 0
        read -rt 0.01 -u 7 || :
    done
}

feed_statements() { # STATEMENTS
    local lines line
    split_text lines $'\n' "$1"
    for line in "${lines[@]}"; do
        if [[ $line == '--wait '* ]]; then
            wait_for_logins "${line#* }"
        else
            printf '%b\n' "$line"
        fi
    done
}

# Passes on what wait_for_logins reads. The state is found by its column, since a client chooses its application_name.
filter_logins() {
    local login='^S,((("[^"]*")+|[^,"]*),){2}([a-z]+,)?new,'
    exec grep -aE --line-buffered "$login|^$end_mark\$" 2>/dev/null 9<&-
}

# Becomes psql, started by WRAPPER. With UTF8, it would drop the bytes of a name that are not valid.
exec_psql() { # [WRAPPER...]
    local program
    find_client_program psql
    PGCONNECT_TIMEOUT=2 PGCLIENTENCODING=SQL_ASCII exec "$@" "$program" -Xwq --csv -f - "$conninfo"
}

# Prints the rows as CSV, then the errors, then the length of those in ten digits.
run_psql() { # STATEMENTS
    local status=0 feeder=''
    if [[ $'\n'$1 == *$'\n--wait '* ]]; then
        exec 7<> <(:)
        exec 6> >(filter_logins >&7)
        exec 8< <(exec 2>/dev/null 6>&- 9<&- && feed_statements "$1")
        feeder=$!
    else
        exec 8< <(exec 2>/dev/null 9<&- && printf '%b\n' "$1")
    fi
    { errors=$(exec_psql timeout --foreground "$limit" <&8 2>&1 >&3) || status=$?; } 3>&1
    [[ -z $feeder ]] || kill "$feeder" 2>/dev/null || :
    printf '%s%010d' "$errors" "${#errors}"
    return "$status"
}

# Sets `limit`, in seconds.
find_limit() { # [LIMIT_MS]
    local now_ms
    read_clock
    limit=${1:-$((deadline_ms - now_ms))}
    ((limit > 0)) || limit=1
    printf -v limit %d.%03d $((limit / 1000)) $((limit % 1000))
}

# Uses up the first of `ready_sessions` (pgbouncer-session.sh). Without one, or if that is lost, it logs in.
run_session() { # PROCESS STATEMENTS [LIMIT_MS]
    local conninfo limit status=2 length
    if ((${#ready_sessions[@]})); then
        find_limit "${3:-}"
        status=0
        finish_session "${ready_sessions[0]}" "$2" || status=$?
        ready_sessions=("${ready_sessions[@]:1}")
    fi
    if ((status == 2)); then
        find_conninfo "$1"
        find_limit "${3:-}"
        status=0
        answer=$(run_psql "$2" || exit) || status=$?
    fi
    length=$((10#0${answer: -10}))
    errors=${answer: -length-10:length} answer=${answer:0:${#answer}-length-10}
    return "$status"
}

# Runs STATEMENTS in one session, and sets `answer` and `errors`. A statement that fails does not stop the rest.
# Returns 124 after LIMIT_MS, which by default is the time that the hook has left.
# During a rotation, PgBouncer may have one of the spare passwords of the passfile (base/passfile.h).
console() { # PROCESS STATEMENTS [LIMIT_MS]
    local status=0 lines=() line refusal='^psql: error: .*authentication failed'
    run_session "$@" || status=$?
    if ((status == 2)) && [[ $PGBOUNCER_ADMIN =~ passfile=([^\ ]+) && -r ${BASH_REMATCH[1]} ]]; then
        mapfile -t lines <"${BASH_REMATCH[1]}"
    fi
    for line in "${lines[@]}"; do
        if ((status == 2)) && [[ $errors =~ $refusal && $line == '# pgregent spare '* ]]; then
            status=0
            PGPASSWORD=${line#'# pgregent spare '* * } run_session "$@" || status=$?
        fi
    done
    return "$status"
}

# Whether the session's first error begins with TEXT. A later one may be part of a name in an earlier one.
failed_with() { # TEXT
    local error=$'(^|\n)psql:[^ ]* ERROR:  ([^\n]*)'
    [[ $errors =~ $error && ${BASH_REMATCH[2]} == "$1"* ]]
}

# Whether the last login met no running PgBouncer. One that is silent may only be busy, so the events that resume its
# clients must try again.
is_absent() {
    local silent=''
    [[ $PGREGENT_EVENT != check && $PGREGENT_EVENT != pause ]] || silent='|timeout expired'
    local pattern="^psql: error: .*(Connection refused|No such file or directory$silent)"
    [[ $errors =~ $pattern ]]
}

# Like console, but ends the hook unless the session ran as an administrator. A guarded PgBouncer that is down is no
# error: `when_absent` runs, and the work for that process ends.
ask() { # PROCESS STATEMENTS
    local status=0 reason
    console "$@" || status=$?
    if ((status == 2)) && [[ -n ${PGREGENT_GUARDED:-} ]] && is_absent; then
        when_absent "$1"
        exit 0
    elif ((status == 124)); then
        try_later "PgBouncer${1:+ at $1} did not answer in time. Check that it is running."
    elif ((status != 0)); then
        reason=${errors%%$'\n'*}
        reason=${reason##*failed: }
        local hint='Start PgBouncer, or correct PGBOUNCER_ADMIN.'
        if [[ $PGBOUNCER_ADMIN == *user=pgregent_console* ]] && ! is_absent; then
            hint='If auth_file or pgbouncer.ini was replaced, run "pgregent init" or "pgregent join" again on that host.'
        fi
        try_later "cannot use the console of PgBouncer${1:+ at $1} (${reason:0:100})." "$hint"
    elif failed_with 'admin access needed'; then
        try_later "the user of PGBOUNCER_ADMIN is not an administrator. Add it to admin_users in pgbouncer.ini."
    fi
}
