# shellcheck shell=bash disable=SC2004,SC2016,SC2034,SC2154 # The pgbouncer hook declares the shared variables.
# Part of the pgbouncer hook: compares the console's tables with the entries of the databases file.

# Appends `SHOW table;` to `statements` for each TABLE, in the form that `survey` reads.
add_shows() { # TABLE...
    local table
    for table; do
        statements+='\\echo @'$table$'\n'"SHOW $table;"$'\n'
    done
}

# SHOW DATABASES omits `*` and its idle databases. RECONNECT makes `*` create one that shows where it leads. PgBouncer
# hides that again at its next maintenance tick, which can fall between two statements, so this asks twice.
add_show_databases() {
    [[ -n $wildcard ]] || add_shows DATABASES
    for _ in ${wildcard:+1 2}; do
        add_commands RECONNECT pgregent_wildcard_test
        add_shows DATABASES
    done
}

# Reads the tables in `answer`, and sets what follows from those that are there.
#
# DATABASES:
#   missing        an entry that PgBouncer does not have
#   misrouted      an entry that leads elsewhere than it should, and that route
#   write_routes   "HOST PORT NAME" for each place that a write entry leads to
#   paused         the write databases that are paused
# and with POOLS and CONFIG, the write databases:
#   idle, busy     those with transaction pooling, without and with connections
#   sessions       those with session pooling
#   created        those of `*` that have connections
#   counts         how many have server connections (`connected`) and transactions (`active`); all the `others`
# and with SERVERS, and with CLIENTS for CLIENT_ID:
#   stale          "w|r ADDRESS PORT OWN_PORT PID CLIENT_ID WORD" for each connection that RELOAD could not close
#
# In `busy` and `sessions`, those with server connections come last.
survey() {
    local text lines line fields
    text=$(printf '%s@\n%s\n' "$entries" "$answer" |
        WRITE_ROUTE="$PGREGENT_PRIMARY_HOST $PGREGENT_PRIMARY_PORT" READ_ROUTE=$read_route run_awk '
        # Fills `field` from a CSV record, which goes on in the next line while a quote is open.
        function read_record(    rest, more, n, at, value) {
            if (!index($0, "\"")) return split($0, field, ",")
            for (rest = $0 ","; rest != ""; rest = substr(rest, at + 1)) {
                for (value = ""; rest ~ /^"/; rest = substr(rest, at + 1)) {
                    rest = substr(rest, 2)
                    while (!(at = index(rest, "\""))) {
                        if ((getline more) <= 0) return 0
                        rest = substr(rest, 1, length(rest) - 1) "\n" more ","
                    }
                    value = value substr(rest, 1, at - 1) (substr(rest, at + 1, 1) == "\"" ? "\"" : "")
                }
                at = index(rest, ",")
                field[++n] = value substr(rest, 1, at - 1)
            }
            return n
        }
        function cell(title) { return field[column[title]] "" }
        # A database of `*` that SHOW DATABASES hides still has its pools, and may even have clients.
        function kind_of(name) {
            if (name in kind && name != "*") return kind[name]
            return wildcard_route != "" && (!(name in route) || route[name] == wildcard_route) ? kind["*"] : "o"
        }
        function add(list, name) { if ((name = word(name)) != "") lists[list] = lists[list] "\037" name }

        !has_entries {
            if ($0 == "@") { has_entries = 1; next }
            name = entry[++n_entries] = substr($0, 3)
            kind[name] = substr($0, 1, 1)
            if (/^.\+/) kept[name]
            next
        }
        /^@[A-Z]+$/ { table = substr($0, 2); width = 0; next }
        table == "" { next }
        !width {
            split("", column)
            for (i = width = read_record(); i > 0; i--) column[field[i]] = i
            has_pools += table == "POOLS"
            next
        }
        read_record() != width { next }
        table == "CONFIG" { config[cell("key")] = cell("value") }
        table == "CLIENTS" { client_id[cell("ptr")] = cell("id") }
        table == "DATABASES" {
            actual = field[column["host"]] " " field[column["port"]]
            if ((name = cell("name")) == "pgregent_wildcard_test") { wildcard_route = actual; next }
            if (!(name in route)) names[++n_names] = name
            route[name] = actual
            if (field[column["pool_mode"]] != "") mode[name] = cell("pool_mode")
            if (field[column["paused"]] == 1) paused[name]
            next
        }
        table == "POOLS" {
            if (!((name = cell("database")) in route || name in pool_modes)) names[++n_names] = name
            pool_modes[name] = pool_modes[name] " " cell("pool_mode")
            clients[name] += cell("cl_active") + cell("cl_waiting")
            active[name] += cell("sv_active")
            servers[name] += cell("sv_active") + cell("sv_idle") + cell("sv_used")
            servers[name] += cell("sv_tested") + cell("sv_login")
        }
        table == "SERVERS" && cell("state") == "active" && cell("close_needed") == "1" && cell("addr") ~ /[.:]/ {
            stale[++n_stale] = cell("addr") " " cell("port") " " cell("local_port") " " cell("remote_pid")
            stale_database[n_stale] = cell("database")
            stale_client[n_stale] = cell("link")
        }

        END {
            OFS = "\037"
            for (key in config) print "config", key, escape(config[key])
            for (i = 1; i <= n_entries; i++) {
                if (kind[name = entry[i]] == "o") continue
                actual = name == "*" ? wildcard_route : name in route ? route[name] : ""
                wanted = ENVIRON[kind[name] == "w" ? "WRITE_ROUTE" : "READ_ROUTE"] ""
                if (actual != wanted && !n_misrouted++) print "misrouted", escape(name), wanted
                # The agent adds and removes its entries at any time, and reloads a moment later.
                if (actual == "" && (missing == "" || missing in kept)) missing = name
                n_present += actual != ""
                if (actual != "" && kind[name] == "w" && !is_seen[actual]++) print "route", escape(actual " " name)
            }
            if (missing != "" && !(missing in kept && n_present)) print "missing", escape(missing)
            for (name in paused) if (kind_of(name) == "w") add("paused", name)
            for (i = 1; has_pools && i <= n_names; i++) {
                if ((name = names[i]) == "pgbouncer" || name == "pgregent_reload_test") continue
                if (kind_of(name) != "w") { n_others++; continue }
                use = servers[name] ? 2 : clients[name] ? 1 : 0
                if (!(name in kind) || name == "*") {
                    if (use) add("created", name)
                    else if (++n_unused > 1000) continue # Each refused login can leave one behind.
                }
                modes = name in pool_modes ? pool_modes[name] : name in mode ? mode[name] : config["pool_mode"]
                add((modes ~ /session/ ? "sessions" : "transactions") use, name)
                n_connected += use == 2
                n_active += active[name] > 0
            }
            print "paused" lists["paused"]
            print "created" lists["created"]
            print "idle" lists["transactions0"]
            print "busy" lists["transactions1"] lists["transactions2"]
            print "sessions" lists["sessions0"] lists["sessions1"] lists["sessions2"]
            print "counts", n_connected + 0, n_active + 0, n_others + 0
            for (i = 1; i <= n_stale; i++) {
                id = client_id[stale_client[i]]
                name = stale_database[i]
                if (kind_of(name) == "o") continue
                print "stale", kind_of(name) " " stale[i] " " (id == "" ? "-" : id) " " word(name)
            }
        }')
    missing='' misrouted=() write_routes=() stale=()
    split_text lines $'\n' "$text"
    for line in "${lines[@]}"; do
        split_text fields $'\x1f' "$line"
        case ${fields[0]} in
            config) config[${fields[1]}]=${fields[2]:-} ;;
            missing) missing=${fields[1]} ;;
            misrouted) misrouted=("${fields[@]:1}") ;;
            route) write_routes+=("${fields[1]}") ;;
            stale) stale+=("${fields[1]}") ;;
            paused) paused=("${fields[@]:1}") ;;
            created) created=("${fields[@]:1}") ;;
            idle) idle=("${fields[@]:1}") ;;
            busy) busy=("${fields[@]:1}") ;;
            sessions) sessions=("${fields[@]:1}") ;;
            counts) counts=([connected]=${fields[1]} [active]=${fields[2]} [others]=${fields[3]}) ;;
        esac
    done
}
