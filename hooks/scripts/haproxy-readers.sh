# shellcheck shell=bash disable=SC2004,SC2034,SC2154 # The haproxy hook declares the shared variables.
# Part of the haproxy hook: adds, moves and removes the servers of read proxies in the running process.
#
# A session stays with its standby when its server gets another address or is about to be removed. $sessions_file
# remembers such sessions, one per line: "ID SOURCE SERVER ADDRESS PORT DEADLINE_MS". The deadline is 0 while that
# standby is readable.

# Prints "ID SOURCE SERVER AGE_SECONDS IS_CONNECTED" for each session.
list_sessions() {
    local answer
    tell 'show sess'
    awk '/^0x/ {
        split("", value)
        for (i = 2; i <= NF; i++) if (at = index($i, "=")) value[substr($i, 1, at - 1)] = substr($i, at + 1)
        for (age = 0; match(value["age"], /^[0-9]+[dhms]/); value["age"] = substr(value["age"], RLENGTH + 1)) {
            unit = substr(value["age"], RLENGTH, 1)
            age += value["age"] * (unit == "d" ? 86400 : unit == "h" ? 3600 : unit == "m" ? 60 : 1)
        }
        print substr($1, 1, length($1) - 1), value["src"], value["be"] "/" value["srv"], age, /(scb|s1)=\[8,/ ? 1 : 0
    }' <<<"$answer"
}

is_empty_read_proxy() { # PROXY
    local answer
    is_listed "$1" "${HAPROXY_READONLY:-}" && [[ " ${!wanted[*]}" == *" $1/pgregent_"* ]] || return 1
    tell 'show backend'
    [[ $answer$'\n' == *$'\n'"$1"$'\n'* ]]
}

# Sets `commands`, and `leaving` to the servers whose sessions are left behind. Weight 0 stops new sessions and, unlike
# the state `drain`, is not mistaken for an operator's doing.
plan_readers() {
    local server target retirements=''
    for server in "${!wanted[@]}"; do
        target=${wanted[$server]}
        if is_listed "${server%/*}" "$HAPROXY_PRIMARY"; then
            continue
        elif [[ -z ${addresses[$server]:-} ]]; then
            is_added "$server" || continue
            commands+="add server $server ${target/ /:}${options[$server]}; enable health $server; "
            commands+="enable server $server; set server $server health up; "
            continue
        elif [[ $target != "${addresses[$server]}" ]]; then
            leaving[$server]=${addresses[$server]}
            commands+="set server $server addr ${target/ / port }; "
            ((${states[$server]} & 1)) || commands+="set server $server health up; "
        fi
        if is_added "$server" && ((${weights[$server]} == 0)); then
            commands+="set weight $server 100%; enable server $server; "
        fi
    done
    for server in "${!addresses[@]}"; do
        if is_added "$server" && [[ -z ${wanted[$server]:-} ]]; then
            leaving[$server]=${addresses[$server]}
            ((${weights[$server]} == 0)) || retirements+="set weight $server 0; "
        fi
    done
    commands+=$retirements
}

# Rewrites $sessions_file. Sets `has_deadline` if a session in it is to be closed.
record_sessions() {
    local id source server address port deadline lines=''
    local -A known=()
    read_clock
    [[ ! -r $sessions_file ]] || while read -r id source server address port deadline; do
        known[$id $source $server]="$address $port $deadline"
    done <"$sessions_file"
    while read -r id source server _; do
        read -r address port deadline <<<"${known[$id $source $server]:-${leaving[$server]:-}}"
        [[ -n $address ]] || continue
        if ((seconds == 0)) || contains "$address $port" "${readable[@]}"; then
            deadline=0
        elif ((${deadline:-0} == 0)); then
            deadline=$((now_ms + seconds * 1000))
        fi
        ((deadline == 0)) || has_deadline=true
        lines+="$id $source $server $address $port $deadline"$'\n'
    done < <(list_sessions | grep -F -f <(printf ' %s/\n' "${read_proxies[@]}") || :)
    if [[ -n $lines ]]; then
        replace_file "$sessions_file" later <<<"${lines%$'\n'}"
    else
        rm -f "$sessions_file"
    fi
}

# Deletes the servers that the hook has retired, once they have no session. Fails while one remains.
delete_retired() {
    local server sessions='' commands='' status=0
    for server in "${!addresses[@]}"; do
        is_added "$server" || continue
        ((${weights[$server]} == 0)) || continue
        : "${sessions:=$(list_sessions)}"
        if [[ $sessions == *" $server "* ]]; then
            status=1
        else
            commands+="disable server $server; del server $server; "
        fi
    done
    [[ -z $commands ]] || tell "${commands%; }"
    return "$status"
}

# HAProxy reuses a session's id, and clients of a Unix socket share their source. So the age has to fit as well.
close_overdue() {
    local id source server age deadline shutdowns=()
    local -A overdue=()
    read_clock
    [[ -r $sessions_file ]] || return 0
    while read -r id source server _ _ deadline; do
        ((deadline == 0 || now_ms < deadline)) || overdue[$id $source $server]=true
    done <"$sessions_file"
    while read -r id source server age _; do
        [[ -n ${overdue[$id $source $server]:-} ]] || continue
        ((age + 1 + age / 60 >= seconds)) || continue # HAProxy rounds it down.
        shutdowns+=("shutdown session $id")
    done < <(list_sessions)
    tell_all "${shutdowns[@]}"
}

drain_later() {
    sleep "$seconds.05"
    close_overdue
    for _ in {1..5}; do # Sessions end a moment after the command.
        lock_directory "$HAPROXY_CONFIG"
        load_servers
        ! delete_retired || return 0
        exec 9<&-
        sleep 0.2
    done
}

# Readers come after the writers, and never fail a switch: the file is right, and the next reload follows it.
route_readers() {
    local commands='' has_deadline=false read_proxies refusal
    local -A leaving=()
    read -ra read_proxies <<<"$HAPROXY_READONLY"
    read_seconds HAPROXY_DRAIN_SECONDS 60
    ! $has_unresolved || seconds=0 # Any session may belong to the standby whose address is unknown.
    plan_readers
    [[ ${#leaving[@]} == 0 && ! -e $sessions_file ]] || record_sessions
    if [[ -n $commands ]]; then
        load_servers "$commands"
        refusal=${answer%%$'\n'*} commands='' leaving=()
        plan_readers
        [[ -z $commands ]] || echo "HAProxy did not carry out \"${commands:0:80}\" ($refusal). Reload HAProxy."
    fi
    delete_retired || :
    ! $has_deadline || detach drain_later
}
