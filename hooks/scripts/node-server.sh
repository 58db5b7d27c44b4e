# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: stops, starts and fences the server.

# The PGDG packages up to PostgreSQL 15 start the server as `postmaster`.
is_postgres() { # PROCESS
    local name=
    read -r name <"/proc/$1/comm" && [[ $name == @(postgres|postmaster) ]]
} 2>/dev/null # It may end meanwhile.

# One line for each process that runs there, children of a postmaster that was killed included. Nothing here may fork:
# this is looked at often.
list_processes() { # DIRECTORY...
    local process directory
    for process in /proc/[0-9]*; do
        for directory; do
            if [[ $process/cwd -ef $directory ]] && is_server "${process#/proc/}"; then
                echo "${process#/proc/}"
            fi
        done
    done 2>/dev/null # They come and go.
}

# Under whatever name it was started. An operator's shell may be in the data directory, too.
is_server() { # PROCESS
    is_postgres "$1" || [[ $(readlink "/proc/$1/exe") == */postgres?( \(deleted\)) ]]
}

# The archiver leads the process group of archive_command. After SIGTERM it finishes its file and begins no other.
# Sets `archiver` to its process if it is in the middle of a file, and `archiving` to that file if its title has it.
hold_archiver() {
    local process title pattern=': archiver *((archiving|last was|failed on) ([0-9A-F]{8}[^ ]*) *)?$'
    archiver='' archiving=''
    while read -r process title; do
        [[ ": $title" =~ $pattern ]] || continue # A session of a role called archiver has more words.
        [[ ${BASH_REMATCH[2]} != archiving ]] || archiving=${BASH_REMATCH[3]}
        kill -TERM "$process" 2>/dev/null || continue
        [[ -z $archiving ]] && ! grep -qs . "/proc/$process/task/$process/children" || archiver=$process
    done < <(list_children)
}

# Waits for that file. Afterwards `archiver` is empty if it is done.
await_archiver() { # LIMIT_MS
    local now begin
    read_clock
    begin=$now
    while hold_archiver && [[ -n $archiver ]] && read_clock && ((now - begin < $1)); do
        sleep 0.05
    done
}

# Gives it a last chance, and kills its command otherwise.
end_archiver() { # LIMIT_MS
    local archiver archiving postmaster
    await_archiver "$1"
    [[ -n $archiver ]] || return 0
    echo "$PGREGENT_NODE_NAME: killing archive_command; the archive may have only a part of ${archiving:-its file}"
    read_postmaster
    ! is_postmaster "${postmaster[0]:-none}" || kill -QUIT "${postmaster[0]}" 2>/dev/null || : # Or it starts another.
    kill -KILL -- "-$archiver" 2>/dev/null || :
}

# Half of the time that is left, and at most 40 s.
await_file_or_end_archiver() {
    local now
    read_clock
    end_archiver $((node_deadline - now < 80000 ? (node_deadline - now) / 2 : 40000))
}

# A server that was started in the moment before its directory was moved away lives on there, and keeps the port.
# SIGQUIT is an immediate shutdown. A process that is stopped or blocks signals gets SIGKILL a second later;
# the postmaster has another second to remove its lock files. The process `spared` is left alone.
end_processes() { # [DIRECTORY]...
    local processes now begin signal=QUIT postmaster process
    read_postmaster
    read_clock
    begin=$now
    while processes=$(list_processes "$node_beside/old" "$node_beside/rewinding" "$@") &&
        [[ -n $processes && $processes != "${spared:-}" ]]; do
        for process in $processes; do
            [[ $process != "${spared:-}" ]] || continue
            if [[ $signal == QUIT || $process != "${postmaster[0]:-}" ]] || ((now - begin >= 2000)); then
                kill "-$signal" "$process" 2>/dev/null || : # It may be gone by now.
            fi
        done
        check_deadline "PostgreSQL processes ${processes//$'\n'/ } did not exit after SIG$signal"
        sleep 0.02
        read_clock
        ((now - begin < 1000)) || signal=KILL
    done
}

# Sets `postmaster` to the lines of its file: the first is its process, the fourth its port, the eighth its status.
read_postmaster() {
    postmaster=()
    mapfile -t postmaster 2>/dev/null <"$node_data/postmaster.pid" || : # It goes when the server stops.
}

is_postmaster() { # PROCESS
    [[ /proc/$1/cwd -ef $node_data ]] && is_server "$1"
}

# `done`, `checkpoint` or `running`, by the DBState in pg_control. bin_dir is not needed for stopping a server.
shutdown_phase() {
    case $(od -An -t u4 -j 16 -N 4 "$node_data/global/pg_control" 2>/dev/null) in
        *\ [12]) echo 'done' ;;
        *\ 3) echo checkpoint ;;
        *) echo running ;;
    esac
}

# Lines of "PROCESS TITLE" for what a shutdown still waits for.
list_children() {
    local process title
    for process in $(list_processes "$node_data"); do
        if read -rd '' title 2>/dev/null <"/proc/$process/cmdline" && [[ $title == 'postgres: '* &&
            $title != *:\ @(logger|io\ worker|stats\ collector)* ]]; then # These end last.
            echo "$process ${title#postgres: }"
        fi
    done
}

# The shutdown checkpoint waits for logical walsenders and base backups. Ending them keeps the shutdown clean.
end_other_walsenders() {
    local process title
    while read -r process title; do
        if [[ $title == *walsender\ *@(START_REPLICATION|idle|BASE_BACKUP|sending\ backup)* ]]; then
            echo "$PGREGENT_NODE_NAME: terminating a process that delays the shutdown: $title"
            kill -TERM "$process" 2>/dev/null || :
        fi
    done < <(list_children)
}

# Waits for a fast shutdown. If that takes too much of BUDGET, sets `held_by` to the processes that are left.
await_shutdown() { # PROCESS BUDGET_MS
    local now begin phase next=250 limit done_at='' has_held='' archiver archiving
    read_clock
    begin=$now
    while is_postmaster "$1"; do
        read_clock
        if ((now - begin >= next)); then
            next=$((now - begin + 100)) phase=$(shutdown_phase) limit=$(($2 / 2))
            if [[ $phase == running ]]; then
                ((now - begin < ($2 / 8 < 1000 ? $2 / 8 : 1000))) || end_other_walsenders
                limit=$(($2 / 4 < 10000 ? $2 / 4 : 10000))
            # Now only the archiver and walsenders are left. An asynchronous standby gets all the time there is.
            elif [[ $phase == 'done' && (-z ${PGREGENT_ASYNCHRONOUS:-} || $(list_children) != *walsender*) ]]; then
                done_at=${done_at:-$((now - begin))}
                limit=$((done_at + 1000 < limit ? done_at + 1000 : limit))
            fi
            if ((now - begin >= limit)) && [[ -z $has_held ]] && hold_archiver && [[ -n $archiver ]]; then
                has_held=true
                limit=$(($2 * 3 / 4 - 4000)) # As archiver_limit_ms() in agent/server/shutdown.c.
                await_archiver $(((limit > $2 / 3 ? limit : $2 / 3) - (now - begin)))
                read_clock
                [[ -n $archiver ]] || next=$((now - begin + 250)) # The shutdown may end by itself now.
            elif ((now - begin >= limit)); then
                held_by=$(list_children | cut -d ' ' -f 2- | sed -E 's/^[^ ]*: //; s/ *$//' | paste -sd ,)
                held_by=${held_by:-the postmaster}
                is_postmaster "$1" || held_by=
                return 0
            fi
        fi
        sleep 0.01
    done
}

# A fast shutdown becomes an immediate one if it does not end in time; `held_by` then says why.
stop_server() { # fast|immediate [BUDGET_MS]
    local postmaster now budget=${2:-40000}
    held_by=
    read_postmaster
    if is_postmaster "${postmaster[0]:-none}"; then # Clients wait: first the signal, then a look at what is left.
        if [[ $1 == fast ]]; then
            kill -INT "${postmaster[0]}" 2>/dev/null || :
            read_clock
            await_shutdown "${postmaster[0]}" $((budget < node_deadline - now ? budget : node_deadline - now))
            [[ -z $held_by ]] ||
                echo "$PGREGENT_NODE_NAME: the fast shutdown was waiting for $held_by; shutting down immediately"
        fi
    fi
    if [[ -n $held_by ]]; then
        end_archiver 0
    elif [[ -e $node_data/postmaster.pid ]]; then
        await_file_or_end_archiver
    fi
    ! is_postmaster "${postmaster[0]:-none}" || kill -QUIT "${postmaster[0]}" 2>/dev/null || :
    end_processes "$node_data"
    [[ -z $node_service ]] || systemctl stop "$node_service" # So that systemd does not start it again.
}

# A shutdown that was cut short may have kept WAL from the standbys. That loses no acknowledged commit unless
# replication is asynchronous.
demote() {
    local held_by
    stop_server fast "${PGREGENT_SWITCHOVER_DEADLINE_MS:-10000}"
    if [[ $(shutdown_phase) == 'done' && $held_by != *walsender* ]]; then
        [[ -z $held_by ]] || echo "$PGREGENT_NODE_NAME stopped after its shutdown checkpoint, without waiting for $held_by"
    elif [[ -n ${PGREGENT_ASYNCHRONOUS:-} ]]; then
        try_later "$PGREGENT_NODE_NAME did not shut down cleanly${held_by:+ because of ${held_by:0:100}}." \
            "Replication is asynchronous, so the standbys may lack commits"
    else
        echo "$PGREGENT_NODE_NAME did not shut down cleanly${held_by:+ because of ${held_by:0:100}}, and may need a rewind"
    fi
}

# What the postmaster was started with last time, whoever did it, quoted for a shell. Only the directory is ours to say.
last_options() {
    [[ ! -e $node_data/postmaster.opts ]] ||
        sed 's/^[^"]*//; s/"-D" "[^"]*"//g; s/"-c" "pgregent.asks=why" .*//' "$node_data/postmaster.opts"
    echo "-D '$node_data'"
}

run_pg_ctl() { # OPTION [MORE]...: whether to wait, and more options for the server
    local now
    read_clock
    "$node_bin/pg_ctl" start --pgdata "$node_data" --options "$(last_options | tr '\n' ' ') ${*:2}" \
        --log "$node_beside/server.log" --silent "$1" --timeout $(((node_deadline - now) / 1000)) 9<&-
}

# Have PostgreSQL say why it ends, wherever it has its log and whatever its lc_messages.
start_to_hear_why() {
    local options='-c log_destination=stderr -c logging_collector=off -c lc_messages=C'
    [[ -z $node_service ]] || systemctl stop "$node_service" # It may be about to try again.
    # The first option tells last_options() that these are not to be kept.
    # pg_ctl of PostgreSQL 18 may say so of a server that has ended.
    if (as_owner run_pg_ctl --wait "-c pgregent.asks=why $options" 2>/dev/null) && is_ready; then
        stop_server fast
        try_later "$PGREGENT_NODE_NAME: PostgreSQL${node_service:+ as $node_service} failed to start once; trying again"
    fi
}

# A standby starts only with room for as many connections and the like as its primary. No clone mends that: the node keeps
# its own settings.
is_set_too_low() {
    tail -n 20 "$node_beside/server.log" | grep -qE 'is a lower setting than on the (primary|master)' # So in PostgreSQL 13.
}

# It ended as soon as it was started. Has it found something in its files with which it never starts? Errors of the system
# may pass.
find_out_why_it_ends() {
    local said
    start_to_hear_why
    said=$(tail -n 20 "$node_beside/server.log")
    if is_set_too_low; then
        try_later "$(tail -n 5 <<<"$said")"$'\n'"$PGREGENT_NODE_NAME cannot start as a standby:" \
            "$(grep -oE '[a-z_]+ = [0-9]+ is a lower setting.*' <<<"$said" | tail -n 1) Raise it on $PGREGENT_NODE_NAME"
    elif [[ $PGREGENT_EVENT == rejoin && $said == *'startup process failure'* ]] &&
        ! has_system_error "$said"; then
        give_up "$(tail -n 5 <<<"$said")"$'\n'"$PGREGENT_NODE_NAME cannot recover from its files: it needs a clone"
    fi
    try_later "$PGREGENT_NODE_NAME: PostgreSQL did not start (see $node_beside/server.log): $(tail -n 3 <<<"$said")"
}

# The file of a server that was killed says so, too.
is_ready() {
    read_postmaster
    is_postmaster "${postmaster[0]:-none}" && [[ ${postmaster[7]:-} == ready* ]]
}

# Units may start PostgreSQL only after systemctl has returned.
has_ended() {
    ! is_postmaster "${postmaster[0]:-none}" && [[ -z $node_service ||
        $(systemctl show --property SubState --value "$node_service") == @(dead|failed|auto-restart) ]]
}

start_server() { # [later]: nobody waits until it accepts connections
    local postmaster
    [[ -e $node_data ]] || give_up "$PGREGENT_NODE_NAME: a rewind or clone was interrupted: it needs a clone"
    end_processes
    read_postmaster
    # A shutdown cannot be cancelled, and orphans of a postmaster keep the next one from starting.
    if is_postmaster "${postmaster[0]:-none}" && [[ ${postmaster[7]:-} == stopping* ]]; then
        stop_server fast 4000
    elif [[ -n ${postmaster[0]:-} ]] && ! is_postmaster "${postmaster[0]}"; then
        await_file_or_end_archiver
        end_processes "$node_data"
    fi
    if [[ -n $(list_processes "$node_data") ]]; then
        : # Only the wait is left to do.
    elif [[ -n $node_service ]]; then
        systemctl start ${1:+--no-block} "$node_service" || find_out_why_it_ends
    else
        (as_owner run_pg_ctl "--${1:+no-}wait") || :
    fi
    while [[ -z ${1:-} ]] && ! is_ready; do
        ! has_ended || find_out_why_it_ends
        check_deadline 'PostgreSQL did not accept connections'
        sleep 0.05
    done
}

# standby.signal may be newer than the server, which is a primary then, and goes when that is promoted.
runs_as_standby() {
    local postmaster
    read_postmaster
    is_postmaster "${postmaster[0]:-none}" && [[ -e $node_data/standby.signal &&
        $(read_control "$node_data" 'Database cluster state') == 'in archive recovery' ]]
}

fence_files() {
    configure "$node_data" '(synchronous_standby_names|default_transaction_read_only) *=' \
        synchronous_standby_names 'ANY 1 (pgregent_fenced)' default_transaction_read_only on
}

# A failover waits for this, so an archiver finishes its file alone. The next start or repair waits for it.
stop_at_once() {
    local archiver archiving postmaster spared
    hold_archiver
    if [[ -z $archiver ]]; then
        stop_server immediate
        return
    fi
    read_postmaster
    # It would pass SIGQUIT on to the archiver's command.
    ! is_postmaster "${postmaster[0]:-none}" || kill -KILL "${postmaster[0]}" 2>/dev/null || :
    spared=$archiver
    end_processes "$node_data"
    [[ -z $node_service ]] || systemctl stop --no-block "$node_service"
}

# As archive_disown() in agent/wal/archive.c: after a promotion, the node archives nothing that it has from an earlier role.
disown_wal() {
    local file statuses=$node_data/pg_wal/archive_status
    [[ $(show_setting archive_mode) == on ]] || return 0
    for file in "$node_data"/pg_wal/0[0-9A-F]*; do
        file=$statuses/${file##*/}
        [[ $file == *\* || (-e $file.done && ! -e $file.ready) ]] || echo 'pgregent: disowned' >"$file.done"
    done
    rm -f "$statuses"/*.ready
}

# Who was made a standby since may hold the last copy of what was acknowledged, and its readers see nothing else.
fence() {
    if ! (as_owner runs_as_standby); then
        stop_at_once
        [[ ! -e $node_data ]] || as_owner fence_files
    fi
}
