# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: the event `rejoin`. Makes the node a standby of the primary, with pg_rewind if it has diverged.

# Sets `limit` to the end of what the new primary shares with TIMELINE; to nothing when it never was on that.
find_limit() { # TIMELINE
    local history parent lsn
    limit=$position
    if (($1 != timeline)); then
        limit=
        ((timeline > 1)) || return 0 # The first one has no history.
        history=$(ask_primary replication=true "TIMELINE_HISTORY $timeline") ||
            try_later "$PGREGENT_NODE_NAME cannot fetch the timeline history from $PGREGENT_PRIMARY_NAME"
        while read -r parent lsn _; do
            if [[ ${parent#*|} == "$1" ]]; then
                limit=$lsn
            fi
        done <<<"$history"
    fi
}

# Two promotions can make the same timeline number, and pg_rewind compares only numbers (R10). This one is our own
# when we were its primary, or when it began with a rule that our stamp has not reached. One that is not listed began
# after the next lower one.
is_own_timeline() { # TIMELINE
    local pair nearest=0 rule=0
    if (($1 == timeline)) && [[ $state != *recovery ]]; then
        return 0
    fi
    for pair in ${PGREGENT_TIMELINE_RULES:-}; do
        if ((${pair%=*} <= $1 && ${pair%=*} >= nearest)); then
            nearest=${pair%=*} rule=${pair#*=}
        fi
    done
    (($(stamped r) < rule))
}

# The file with what stands there, or the one that is so many further.
find_segment() { # TIMELINE LSN FURTHER
    local size number in_4_gb
    size=$(read_control "$node_data" 'Bytes per WAL segment')
    number=$((((16#${2%/*} << 32) + 16#${2#*/}) / size + $3)) in_4_gb=$(((1 << 32) / size))
    printf '%s/pg_wal/%08X%08X%08X' "$node_data" "$1" $((number / in_4_gb)) $((number % in_4_gb))
}

# Does a record begin there? Unless pg_waldump is told where to look, it looks at any segment first, and gives up when
# nothing has been written to that one yet.
has_record() { # TIMELINE LSN
    local first last
    first=$(find_segment "$1" "$2" 0)
    last=$(find_segment "$1" "$2" 1) # It may end there.
    [[ -e $last ]] || last=$first
    "$node_bin/pg_waldump" --start "$2" --limit 1 "$first" "$last" >/dev/null 2>&1
}

# Does a record begin there that was never completed? It may have been longer than a segment. The server would then ask
# its new primary for what follows the part it has, instead of what took the record's place. Behind the end of its WAL there
# may be old bytes, for segments are used again. But each page tells its address: where the next one's is right, WAL goes on.
has_partial_record() { # TIMELINE LSN
    local size page next file
    [[ $state != 'shut down' ]] && (($1 != timeline)) || return 1
    size=$(read_control "$node_data" 'Bytes per WAL segment')
    page=$(read_control "$node_data" 'WAL block size')
    next=$((((16#${2%/*} << 32) + 16#${2#*/}) / page * page + page))
    ((next % size)) || next=$((next - page)) # The next segment may not be there: rather one rewind too many.
    file=$(find_segment "$1" "$2" 0)
    [[ -e $file && $(od -An -t u8 -j $((next % size + 8)) -N 8 "$file") -eq $next ]]
}

# Has the new primary the same WAL before LSN? A former primary has sent it all of that. But somebody may have put back an
# old copy, and started it as a primary: it wrote anew where all others have something else, under the same numbers.
# The last pages are enough, for each record has a checksum. Whoever no longer has them cannot lead us on from there.
shares_wal() { # LSN
    local source end size page offset length segment theirs
    set_source
    end=$(((16#${1%/*} << 32) + 16#${1#*/} - 1))
    size=$(read_control "$node_data" 'Bytes per WAL segment')
    page=$(read_control "$node_data" 'WAL block size')
    offset=$((end % size < page ? 0 : (end % size / page - 1) * page))
    length=$((end % size + 1 - offset))
    segment=$(find_segment 0 "$(printf '%X/%X' $((end >> 32)) $((end & 0xFFFFFFFF)))" 0)
    theirs=$(ask_primary "$source" "
        SELECT encode(pg_read_binary_file('pg_wal/' || name, $offset, $length, false), 'hex')
        FROM pg_ls_dir('pg_wal', false, false) AS name
        WHERE name LIKE '________${segment: -16}' ORDER BY name DESC LIMIT 1") ||
        try_later "$PGREGENT_NODE_NAME cannot read the WAL of $PGREGENT_PRIMARY_NAME. Check the login and grants of rewind.user"
    segment=$(compgen -G "$node_data/pg_wal/????????${segment: -16}" | sort | tail -n 1)
    [[ -n $segment && $theirs == "$(od -An -v -t x1 -j "$offset" -N "$length" "$segment" | tr -d ' \n')" ]]
}

refuse_other_wal() { # LSN
    give_up "$PGREGENT_NODE_NAME: its WAL before $1 differs from the primary's, or the primary has removed that WAL:" \
        "it needs a clone"
}

# The node may follow as it is when it wrote nothing beyond what it shares with the new primary; otherwise it is
# rewound. A server that crashed recovers from its own WAL before it streams.
prepare_rejoin() {
    local own_timeline timeline position limit state
    identify_primary
    state=$(read_control "$node_data" 'Database cluster state')
    own_timeline=$(find "$node_data/pg_wal/" -maxdepth 1 -name '????????????????????????' -printf '%f\n' |
        sort | tail -n 1)
    own_timeline=$((16#${own_timeline:0:8}))
    find_limit "$own_timeline"
    if is_own_timeline "$own_timeline"; then
        give_up "$PGREGENT_NODE_NAME was promoted to a timeline $own_timeline of its own: it needs a clone"
    elif [[ -n $limit && $state != *recovery ]] && ! shares_wal "$limit"; then
        refuse_other_wal "$limit"
    elif [[ -z $limit ]] || has_record "$own_timeline" "$limit" || has_partial_record "$own_timeline" "$limit"; then
        rewind
    else
        make_standby "$node_data"
        # Its old primary, cut off, may have archived what it wrote alone. Once it has passed that, it gets its archive back.
        ((own_timeline == timeline)) || configure "$node_data" 'restore_command *=' restore_command ''
    fi
    disown_wal
}

# pg_rewind wants a server that was shut down cleanly. It sees what a standby has too much only when that has a timeline's
# end of its own. The checkpoints of this run must not remove the WAL that pg_rewind reads.
finish_recovery() {
    local options
    eval "options=($(last_options))"
    rm -f "$node_data/standby.signal" "$node_data/recovery.signal"
    "$node_bin/postgres" --single "${options[@]}" -c session_preload_libraries= -c wal_keep_size=1TB template1 \
        </dev/null >>"$node_beside/server.log" 2>&1
}

# pg_rewind brings the WAL that the new primary has. One that was cloned itself just now has none of before, and a
# checkpoint may have removed what there was: the server would start, and wait for it for ever. LSN and TIMELINE: where
# both parted.
lacks_wal() { # DIRECTORY LSN TIMELINE
    local node_data=$1 start last file further=0
    start=$(sed -n 's/^START WAL LOCATION: \([^ ]*\) .*/\1/p' "$1/backup_label")
    last=$(find_segment "$3" "$2" 0)
    while file=$(find_segment "$3" "$start" "$further") && [[ $file < $last ]]; do
        compgen -G "$1/pg_wal/????????${file: -16}" >/dev/null || return 0
        further=$((further + 1))
    done
    if (($3 == timeline)); then # It was this node that left the timeline, and a file of that name may be its own.
        [[ $(ask_primary "$source" "SELECT count(*) FROM pg_ls_dir('pg_wal', false, false) AS name WHERE name = '${last##*/}'") == 0 ]]
        return
    fi
    for file in "$1/pg_wal/"????????"${last: -16}"; do
        [[ ! -e $file || ! $file > $last ]] || return 1 # Of a later timeline, so it has what follows, too.
    done
}

rewind() {
    local source checkpoint said parted
    set_source
    checkpoint=$(ask_primary "$source" "SELECT timeline_id FROM pg_control_checkpoint() WHERE
        has_function_privilege('pg_read_binary_file(text, bigint, bigint, boolean)', 'EXECUTE')") ||
        try_later "$PGREGENT_NODE_NAME: pg_rewind cannot log in to $PGREGENT_PRIMARY_NAME. Check rewind.user and pg_hba.conf"
    [[ -n $checkpoint ]] ||
        try_later "$PGREGENT_NODE_NAME: pg_rewind needs EXECUTE on pg_read_binary_file(). Grant it to rewind.user"
    # Until the checkpoint after its promotion is complete, pg_rewind before 16 takes the new primary for the old one.
    ((node_version >= 16 || checkpoint == timeline)) ||
        try_later "$PGREGENT_NODE_NAME: waiting for $PGREGENT_PRIMARY_NAME to complete its first checkpoint as the primary"
    require_readable_primary
    require_data_on_primary || wait_for_catalog
    [[ $(read_control "$node_data" 'Database cluster state') == 'shut down' ]] || finish_recovery
    local command=(with_password "$source" "$node_bin/pg_rewind" --source-server "$(reach_primary "$source")")
    # After its plan, a dry run only fetches the files. The closed pipe ends it.
    said=$("${command[@]}" --target-pgdata "$node_data" --dry-run --progress 2>&1 | sed '/: need to copy /q') ||
        [[ $said == *': need to copy '* ]] ||
        [[ $said == *@(is of different type|is not a regular file|is not a directory)* ]] || # A link that is set aside below.
        wait_or_ask_for_clone "$said"
    [[ $said =~ 'diverged at WAL location '([0-9A-F/]+)' on timeline '([0-9]+) ]] ||
        give_up "$PGREGENT_NODE_NAME has diverged, but pg_rewind finds no point of divergence: it needs a clone"
    parted=("${BASH_REMATCH[@]:1}")
    # No stamp vouches for the history of a timeline that the primary never had.
    [[ -n $limit ]] || shares_wal "${parted[0]}" || refuse_other_wal "${parted[0]}"
    save_own_files
    move_away rewinding
    remove_own_files "$node_beside/rewinding" ||
        give_up "$PGREGENT_NODE_NAME has files that $node_owner cannot replace: it needs a clone"
    # pg_rewind may run postgres there, which needs a configuration. These copies are writable.
    find -L "$node_beside/own" -maxdepth 1 -name '*.conf' -type f -exec install -m 600 -t "$node_beside/rewinding" {} +
    if ! "${command[@]}" --target-pgdata "$node_beside/rewinding" --no-sync --progress &>"$node_beside/rewind.log"; then
        said=$(<"$node_beside/rewind.log")
        [[ $said == *@(error|fatal):\ * && $said != *': need to copy '* ]] ||
            give_up "$(tail -n 5 <<<"$said")"$'\n'"$PGREGENT_NODE_NAME: pg_rewind failed part-way: it needs a clone"
        restore_own_files "$node_beside/rewinding" # Until it has printed its plan, it only reads.
        move_back rewinding
        wait_or_ask_for_clone "$said"
    fi
    ! lacks_wal "$node_beside/rewinding" "${parted[@]}" ||
        give_up "$PGREGENT_NODE_NAME needs WAL that $PGREGENT_PRIMARY_NAME has already removed: it needs a clone"
    remove_future_prepared "$node_beside/rewinding" ||
        give_up "$PGREGENT_NODE_NAME could lose prepared transactions, because its checkpoint is unreadable: it needs a clone"
    restore_own_files "$node_beside/rewinding"
    make_standby "$node_beside/rewinding"
    sync_server "$node_beside/rewinding"
    move_back rewinding
    discard_saved_files
}

# Its output goes to a file: there may be nobody left to read it.
undisturbed_rejoin() {
    carry node_ prepare_rejoin setsid --wait bash >"$node_beside/rejoin.log" 2>&1
}

rejoin() {
    local postmaster status=0 was_standby=
    [[ -e $node_data ]] || give_up "$PGREGENT_NODE_NAME: a rewind or clone was interrupted: it needs a clone"
    read_postmaster
    # It may be on its way already, and take long. An earlier run did the work, for one, and its time was up.
    if [[ ${postmaster[7]:-} != starting* || ! -e $node_data/standby.signal ]] ||
        [[ $(read_setting primary_conninfo) != "$node_conninfo" ]]; then
        ! is_postmaster "${postmaster[0]:-none}" || [[ ! -e $node_data/standby.signal ]] || was_standby=true
        [[ -z $was_standby || ${postmaster[7]:-} != starting* ]] || spare_recovering_standby
        # Without a new primary the old one may be the way back, and has to stay up.
        [[ ! -e $node_data/global/pg_control ]] || as_owner identify_primary
        [[ -z $was_standby ]] || as_owner require_own_tablespaces # An old primary must let go of its clients first.
        hold_archiver # The rest is the new primary's to archive.
        stop_server fast
        (refuse_late) || { start_server; exit 2; } # It happened in this very moment.
        [[ -n $was_standby ]] || as_owner require_own_tablespaces
        (as_owner undisturbed_rejoin) || status=$?
        if ((status)) && [[ -n $was_standby && -e $node_data/standby.signal ]]; then
            # Whoever asked for this may be deposed, and nobody else knows that it was stopped. But once its recovery was
            # finished for pg_rewind it has a record of its own, and as a standby would pass over its primary's there.
            # Some cannot come up: the clone that mends them waits for us.
            (start_server later) || :
        fi
        cat "$node_beside/rejoin.log"
        ((status == 0)) || exit "$status"
    fi
    start_server
}
