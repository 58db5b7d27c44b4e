# shellcheck shell=bash disable=SC2034 # The pgbouncer hook reads the variables that are set here.
# Part of the pgbouncer hook: parses the databases file and works out where each entry should lead.
# A route is "HOST PORT", where HOST may be a comma-separated list.

# Prints the names in LIST, one per line. As in PgBouncer, a name may be in single quotes.
split_names() { # LIST
    local rest=$1 word="^[[:space:]]*('([^']+)'|([^[:space:]]+))(.*)\$"
    while [[ $rest =~ $word ]]; do
        printf '%s\n' "${BASH_REMATCH[2]}${BASH_REMATCH[3]}"
        rest=${BASH_REMATCH[4]}
    done
}

# Sets `read_route`. PgBouncer has one port for a list of hosts, so standbys on another port are left out.
find_read_route() {
    local replicas replica port='' hosts=''
    choose_replicas "${PGBOUNCER_SITE:-}"
    for replica in "${replicas[@]}"; do
        replica=${replica#*=}
        port=${port:-${replica##*:}}
        [[ ${replica##*:} != "$port" ]] || hosts+=,${replica%:*}
    done
    hosts=${hosts//[][]/}
    read_route=${hosts:+${hosts#,} $port}
    read_route=${read_route:-$PGREGENT_PRIMARY_HOST $PGREGENT_PRIMARY_PORT}
}

# Sets `options` to the connection string without host and port. Fails on a syntax error.
strip_route() { # CONNECTION_STRING
    local rest=$1 pair="^[[:space:]]*([a-z_]+)[[:space:]]*=[[:space:]]*('([^']|'')*'|[^[:space:]]*)(.*)\$"
    options=
    while [[ $rest =~ $pair ]]; do
        [[ ${BASH_REMATCH[1]} == host || ${BASH_REMATCH[1]} == port ]] ||
            options+=" ${BASH_REMATCH[1]}=${BASH_REMATCH[2]}"
        rest=${BASH_REMATCH[4]}
    done
    [[ $rest != *[^[:space:]]* ]]
}

# An entry with the suffix is an alias for readers, unless the database itself has that name.
is_reader() { # NAME CONNECTION_STRING
    local dbname="(^|[[:space:]])dbname[[:space:]]*=[[:space:]]*('([^']*)'|([^[:space:]]+))"
    contains "$1" "${listed_readers[@]}" || {
        [[ -n ${PGBOUNCER_READONLY_SUFFIX:-} && $1 == *"$PGBOUNCER_READONLY_SUFFIX" && $2 =~ $dbname &&
            ${BASH_REMATCH[3]}${BASH_REMATCH[4]} != "$1" ]] && ! contains "$1" "${listed_writers[@]}"
    }
}

# Reads PGBOUNCER_INI and sets:
#   old_text, new_text   the file as it is, and as it should be
#   writers, readers     the names that lead to the primary and to the standbys
#   others               the names that the hook leaves alone
#   read_route           where readers should go
#   file_problem         why some clients would not be moved; empty if all are
#   missing_reader       a name of PGBOUNCER_READONLY that has no entry
read_databases() {
    local entry="^([[:space:]]*('([^']+)'|([[:alnum:]_.*-]+))[[:space:]]*=)(.*)\$"
    local heading='^[[:space:]]*\[([a-z]+)\][[:space:]]*([;#].*)?$' comment='^[[:space:]]*([;#].*)?$'
    local lines line number=0 section=databases name key value options route listed_writers=() listed_readers=()
    [[ -r $PGBOUNCER_INI ]] || try_later "$(id -un) cannot read $PGBOUNCER_INI on $HOSTNAME. Check PGBOUNCER_INI."
    mapfile -t lines <"$PGBOUNCER_INI"
    [[ -z ${PGBOUNCER_DATABASES:-} ]] || mapfile -t listed_writers < <(split_names "$PGBOUNCER_DATABASES")
    [[ -z ${PGBOUNCER_READONLY:-} ]] || mapfile -t listed_readers < <(split_names "$PGBOUNCER_READONLY")
    find_read_route
    for line in "${lines[@]}"; do
        [[ $line != 'pgregent_reload_test = '* ]] || continue # Left by a `pause` that was killed.
        number=$((number + 1)) route=
        old_text+=$line$'\n'
        if [[ $line =~ $heading ]]; then
            section=${BASH_REMATCH[1]}
        elif [[ $section != databases || $line =~ $comment ]]; then
            :
        elif [[ $line =~ $entry ]]; then
            key=${BASH_REMATCH[1]} name=${BASH_REMATCH[3]}${BASH_REMATCH[4]} value=${BASH_REMATCH[5]}
            if is_reader "$name" "$value"; then
                readers+=("$name") route=$read_route
            elif ((${#listed_writers[@]} == 0)) || contains "$name" "${listed_writers[@]}"; then
                writers+=("$name") route="$PGREGENT_PRIMARY_HOST $PGREGENT_PRIMARY_PORT"
            else
                others+=("$name")
            fi
        elif ((${#listed_writers[@]} == 0)); then # Otherwise a name that hides here is reported as missing.
            file_problem="line $number of $PGBOUNCER_INI is not a database entry. Move it to pgbouncer.ini."
        fi
        if [[ -n $route ]]; then
            if strip_route "$value"; then
                line="$key host=${route% *} port=${route#* }$options"
            else
                file_problem="line $number of $PGBOUNCER_INI has an invalid connection string. Correct it."
            fi
        fi
        new_text+=$line$'\n'
    done
    for name in "${listed_writers[@]}"; do
        contains "$name" "${writers[@]}" "${readers[@]}" ||
            file_problem="$PGBOUNCER_INI has no entry \"$name\". Add it, or correct PGBOUNCER_DATABASES."
    done
    for name in "${listed_readers[@]}"; do
        contains "$name" "${readers[@]}" || missing_reader=$name
    done
    ((${#writers[@]})) || give_up "${file_problem:-$PGBOUNCER_INI has no entry for the primary. Add one.}"
}
