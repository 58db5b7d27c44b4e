# shellcheck shell=bash disable=SC2004,SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: talks to the admin console of one PgBouncer process.
# PROCESS is an item of PGBOUNCER_SOCKETS, or empty for the address in PGBOUNCER_ADMIN.

# Sets `now_ms`, without starting a process.
read_clock() {
    local seconds
    read -r seconds _ </proc/uptime
    now_ms=$((10#${seconds/./} * 10))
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

# Runs STATEMENTS in one session and sets `answer` to the output. A statement that fails does not stop the rest.
# Returns 124 after LIMIT_MS, which by default is the time that the hook has left.
console() { # PROCESS STATEMENTS [LIMIT_MS]
    local conninfo now_ms limit psql=(psql /usr/lib/postgresql/*/bin/psql)
    [[ -x ${psql[-1]} ]] || psql=(psql) # Debian's wrapper in PATH takes longer than the rest of the hook.
    find_conninfo "$1"
    read_clock
    limit=${3:-$((deadline_ms - now_ms))}
    ((limit > 0)) || limit=1
    printf -v limit %d.%03d $((limit / 1000)) $((limit % 1000))
    answer=$(PGCONNECT_TIMEOUT=2 timeout --foreground "$limit" \
        "${psql[-1]}" -XwqA -F $'\x1f' -P footer=off -f - "$conninfo" <<<"$2" 2>&1 || exit)
}

# Like console, but ends the hook unless the session ran as an administrator.
ask() { # PROCESS STATEMENTS
    local status=0 reason
    console "$@" || status=$?
    if ((status == 124)); then
        try_later "PgBouncer${1:+ at $1} did not answer in time. Check that it is running."
    elif ((status != 0)); then
        reason=${answer%%$'\n'*}
        reason=${reason##*failed: }
        try_later "cannot use the console of PgBouncer${1:+ at $1} (${reason:0:100})." \
            "Start PgBouncer, or correct PGBOUNCER_ADMIN."
    elif [[ $answer == *'ERROR:  admin access needed'* ]]; then
        try_later "the user of PGBOUNCER_ADMIN is not an administrator. Add it to admin_users in pgbouncer.ini."
    fi
}

# Appends `COMMAND "name";` to `statements` for each NAME. Clients choose the names that `*` creates, so quote them.
add_commands() { # COMMAND NAME...
    local name
    for name in "${@:2}"; do
        statements+="$1 \"${name//\"/\"\"}\";"$'\n'
    done
}

# Appends `SHOW table;` to `statements` for each TABLE, in the form that select_rows reads.
add_shows() { # TABLE...
    local table
    for table; do
        statements+="\\echo @$table"$'\n'"SHOW $table;"$'\n'
    done
}

# SHOW DATABASES omits `*` and its idle databases. RECONNECT makes `*` create one that shows where it leads. PgBouncer
# hides that again at its next maintenance tick, which can fall between two statements, so this asks twice.
add_show_databases() {
    for _ in 1 2; do
        ! contains '*' "${writers[@]}" "${readers[@]}" || add_commands RECONNECT pgregent_wildcard_test
        add_shows DATABASES
    done
    add_shows POOLS
}

# Prints the distinct rows of TABLE in `answer`, with \x1f between the COLUMNs. Their positions differ between releases.
select_rows() { # TABLE COLUMN...
    awk -F $'\x1f' -v table="@$1" -v wanted="${*:2}" '
        BEGIN { count = split(wanted, names, " ") }
        /^@[A-Z]+$/ { inside = $0 == table; width = 0; next }
        !inside || NF < 2 { next }
        !width { width = NF; for (i = 1; i <= NF; i++) column[$i] = i; next }
        NF == width {
            row = $column[names[1]]
            for (i = 2; i <= count; i++) row = row FS $column[names[i]]
            if (!seen[row]++) print row
        }' <<<"$answer"
}

# Fills the associative arrays `routes` and `modes` by database name.
load_databases() {
    local name host port mode wildcard='*'
    while IFS=$'\x1f' read -r name host port mode; do
        [[ $name != pgregent_wildcard_test ]] || name='*'
        [[ -n $name && $name != pgbouncer && $name != pgregent_reload_test ]] || continue
        routes[$name]="$host $port" modes[$name]=$mode
    done < <(select_rows DATABASES name host port pool_mode)
    [[ -n ${routes[$wildcard]:-} ]] || return 0
    # A database of `*` that SHOW DATABASES hides still has its pools, and may even have clients.
    while IFS= read -r name; do
        [[ -z $name || $name == pgbouncer || -n ${routes[$name]:-} ]] || routes[$name]=${routes[$wildcard]}
    done < <(select_rows POOLS database)
}

# Fills the associative array `config` from SHOW CONFIG.
load_config() {
    local key value
    while IFS=$'\x1f' read -r key value; do
        config[$key]=$value
    done < <(select_rows CONFIG key value)
}
