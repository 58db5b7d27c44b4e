# shellcheck shell=bash disable=SC2016,SC2034,SC2154 # The pgbouncer hook reads the variables that are set here.
# Part of the pgbouncer hook: parses the databases file and works out where each entry should lead.
# A route is "HOST PORT", where HOST may be a comma-separated list.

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

# Reads PGBOUNCER_INI and sets:
#   old_text, new_text   the file as it is, and as it should be
#   entries              a line for each: w (to the primary), r (to the standbys) or o (left alone); + if the agent
#                        keeps it, or else a space; the name
#   writers              the WORDs of those that lead to the primary, without `*`
#   wildcard             w or r if the hook routes `*`
#   has_readers          true or false, as is has_test_entry
#   read_route           where readers should go
#   file_problem         why some clients would not be moved; empty if all are
#   file_warning         what `check` should mention
read_databases() {
    local text parts IFS=$IFS
    [[ -r $PGBOUNCER_INI ]] || try_later "$(id -un) cannot read $PGBOUNCER_INI on $HOSTNAME. Check PGBOUNCER_INI."
    find_read_route
    routes_read="$PGREGENT_PRIMARY_HOST $PGREGENT_PRIMARY_PORT $read_route"
    old_text=$(<"$PGBOUNCER_INI") has_test_entry=false
    if [[ $old_text == 'pgregent_reload_test = '* ]]; then # Left by a `pause` that was killed.
        old_text=${old_text#*$'\n'} has_test_entry=true
    fi
    text=$(printf '%s\n' "$old_text" |
        WRITE_ROUTE="$PGREGENT_PRIMARY_HOST $PGREGENT_PRIMARY_PORT" READ_ROUTE=$read_route FILE=$PGBOUNCER_INI \
            WRITERS=${PGBOUNCER_DATABASES:-} READERS=${PGBOUNCER_READONLY:-} SUFFIX=${PGBOUNCER_READONLY_SUFFIX:-} \
            QUOTE=\' run_awk '
        # As in PgBouncer, a name may be in single quotes.
        function read_names(rest, set,    n, is_quoted) {
            for (; match(rest, /[^ \t\r\n]/); rest = substr(rest, RLENGTH + 1)) {
                rest = substr(rest, RSTART)
                if (!(is_quoted = match(rest, "^" q "[^" q "]+" q))) match(rest, /^[^ \t\r\n]+/)
                set[substr(rest, 1 + is_quoted, RLENGTH - 2 * is_quoted)] = ++n
            }
            return n
        }
        # Sets `options` to the connection string without host and port, and `dbname`. Returns 0 for a syntax error.
        function read_options(rest,    key, value) {
            options = dbname = ""
            if (match(rest, /^ host=[0-9A-Za-z.:,-]+ port=[0-9]+( |$)/)) rest = substr(rest, RLENGTH + 1) # For speed.
            for (; match(rest, /^[ \t\r]*[a-z_]+[ \t]*=[ \t]*/); rest = substr(rest, RLENGTH + 1)) {
                key = substr(rest, 1, RLENGTH)
                rest = substr(rest, RLENGTH + 1)
                gsub(/[ \t\r=]/, "", key)
                if (!match(rest, quoted_value)) match(rest, /^[^ \t\r]*/)
                if (key == "host" || key == "port") continue
                options = options " " key "=" (value = substr(rest, 1, RLENGTH))
                if (key != "dbname") continue
                if (value ~ quoted_value) gsub(q q, q, value)
                dbname = value ~ "^" q ? substr(value, 2, length(value) - 2) : value
            }
            return rest !~ /[^ \t\r]/
        }
        # An entry with the suffix is an alias for readers, unless the database itself has that name.
        function kind_of(name,    suffix) {
            if (name in listed_readers) return "r"
            if (name in listed_writers) return "w"
            suffix = ENVIRON["SUFFIX"]
            if (suffix != "" && substr(name, length(name) - length(suffix) + 1) == suffix &&
                dbname != "" && dbname != name) return "r"
            return n_listed ? "o" : "w"
        }

        BEGIN {
            q = ENVIRON["QUOTE"]
            quoted_value = "^" q "([^" q "]|" q q ")*" q
            entry = "^[ \t]*(" q "[^" q "]+" q "|[0-9A-Za-z_.*-]+)[ \t]*="
            n_listed = read_names(ENVIRON["WRITERS"], listed_writers)
            read_names(ENVIRON["READERS"], listed_readers)
            address["w"] = " host=" replace(ENVIRON["WRITE_ROUTE"], " ", " port=")
            address["r"] = " host=" replace(ENVIRON["READ_ROUTE"], " ", " port=")
            is_databases = 1
        }
        { lines[NR] = $0 }
        /^# (BEGIN|END) pgregent databases/ { is_kept = $2 == "BEGIN" }
        /^[ \t]*\[[a-z]+\][ \t\r]*([;#].*)?$/ { is_databases = $0 ~ /^[ \t]*\[databases\]/; next }
        !is_databases || /^[ \t\r]*([;#].*)?$/ { next }
        $0 == "* = no_such_database=1" { next } # How the agent takes `*` from a running PgBouncer.
        !match($0, entry) {
            # With a list, a name that hides here is reported as missing.
            if (n_listed) next
            problem = "line " NR " of " ENVIRON["FILE"] " is not a database entry. Move it to pgbouncer.ini."
            next
        }
        {
            key = substr($0, 1, RLENGTH)
            if (index(key, q) && split(key, parts, q)) name = parts[2]
            else if (match(key, /[^ \t=]+/)) name = substr(key, RSTART, RLENGTH)
            is_valid = read_options(substr($0, length(key) + 1))
            kind = kinds[name] = kind_of(name)
            count[kind]++
            print kind (is_kept ? "+" : " ") replace(name, "\036", "?")
            if (kind == "o") next
            if (is_valid) lines[NR] = key address[kind] options
            else problem = "line " NR " of " ENVIRON["FILE"] " has an invalid connection string. Correct it."
            if (name == "*") wildcard = kind
            else if (kind == "w" && word(name) != "") writers = writers word(name) "\n"
            else if (kind == "w")
                warning = "PgBouncer cannot pause \"" escape(name) "\" for a switchover. Shorten that name."
        }
        END {
            for (name in listed_writers) if (!(name in kinds))
                problem = ENVIRON["FILE"] " has no entry \"" name "\". Add it, or correct PGBOUNCER_DATABASES."
            for (name in listed_readers) if (!(name in kinds))
                warning = "PGBOUNCER_READONLY names \"" name "\", which has no entry in the file."
            printf "\036%s\036%s\036%s", writers, wildcard, (count["r"] ? "true" : "false")
            printf "\036%s\036%s\036", problem, warning
            for (i = 1; i <= NR; i++) print lines[i]
        }')
    split_text parts $'\x1e' "$text"
    split_text writers $'\n' "${parts[1]}"
    entries=${parts[0]} wildcard=${parts[2]} has_readers=${parts[3]} file_problem=${parts[4]} file_warning=${parts[5]}
    [[ $'\n'$entries == *$'\nw'* ]] || give_up "${file_problem:-$PGBOUNCER_INI has no entry for the primary. Add one.}"
    IFS=$'\x1e'
    new_text="${parts[*]:6}"
}

# Repeats read_databases if the file or the routes have changed since. Otherwise it starts no process.
refresh_databases() {
    local text=''
    IFS= read -rN 999999999 text 2>/dev/null <"$PGBOUNCER_INI" || :
    find_read_route
    has_test_entry=false
    [[ $text == "$old_text"$'\n' && $routes_read == "$PGREGENT_PRIMARY_HOST $PGREGENT_PRIMARY_PORT $read_route" ]] ||
        read_databases
}
