# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: the event `reclone`. Replaces the node's data directory with a base backup of the primary.

# Sets `place` to a new directory where LINK leads: the clone's links are swapped together with its data directory. If
# the node has no such link, it is at LOCATION, where the new primary has it.
choose_place() { # LINK [LOCATION]
    place=$(readlink "$node_place/$1") || place=$2
    [[ $place == /* ]] || place=$(readlink -m "$node_place/$1")
    place=${place%/pgregent-clone.*}
    [[ -w $place ]] || try_later "$PGREGENT_NODE_NAME cannot write to '$place': is its disk mounted?"
    [[ $(readlink -m "$place")/ != "$(readlink -m "$node_data")"/* ]] || # It would be removed with the old data.
        give_up "$PGREGENT_NODE_NAME: $1 leads to $place, which is inside the data directory. Move it out"
    place=$(mktemp -u "$place/pgregent-clone.XXXXXX")
    echo "$place" >>"$node_beside/places"
    sync "$node_beside/places"
}

# pg_basebackup makes the links last, so a run that was cut off may have left only the list of these directories. Once
# the clone has been moved to its place, they are in use, and the list means nothing.
remove_clone() {
    local place link
    if [[ -e $node_beside/clone && -e $node_beside/places ]]; then
        while IFS= read -r place; do
            # A line that a crash cut short names a directory of others.
            [[ ${place##*/} == pgregent-clone.* ]] || continue
            # An operator who repaired the node by hand may have given the place to the present server.
            for link in "$node_data"/pg_{wal,tblspc/*}; do
                [[ ! $link -ef $place ]] || continue 2
            done
            rm -rf "$place"
        done <"$node_beside/places"
    fi
    rm -rf "$node_beside/clone" "$node_beside/places"
}

clone() {
    # shellcheck disable=SC2034 # identify_primary sets them.
    local timeline position source place spaces oid location options=() relations is_checked=true
    # What has lost its pg_control is no server any more, and needs no protection from us.
    [[ ! -e $node_place/global/pg_control ]] || identify_primary
    remove_clone
    mkdir "$node_beside/clone"
    chmod --reference="$node_place" "$node_beside/clone"
    if [[ -L $node_place/pg_wal ]]; then
        choose_place pg_wal
        options=(--waldir "$place")
    fi
    set_source
    relations=$(list_relations "$node_place")
    require_data_on_primary || is_checked='' # rewind.user is needed only for tablespaces, or if the copy lacks some.
    spaces=$(ask_primary "$source" "SELECT oid, pg_tablespace_location(oid) FROM pg_tablespace
        WHERE pg_tablespace_location(oid) LIKE '/%'") || [[ -z $(ls "$node_place/pg_tblspc") ]] ||
        try_later "$PGREGENT_NODE_NAME cannot list the tablespaces of $PGREGENT_PRIMARY_NAME. Check rewind.user and pg_hba.conf"
    while IFS='|' read -r oid location && [[ -n $oid ]]; do
        choose_place "pg_tblspc/$oid" "$location"
        options+=(--tablespace-mapping "${location//=/\\=}=${place//=/\\=}")
    done <<<"$spaces"
    [[ -z $node_max_rate ]] || options+=(--max-rate "$node_max_rate")
    with_password '' "$node_bin/pg_basebackup" --dbname "$(reach_primary application_name=pgregent_clone)" --no-password \
        --pgdata "$node_beside/clone" "${options[@]}" --checkpoint "${PGREGENT_CHECKPOINT:-fast}" --no-sync \
        --progress # Ends it when nobody listens any more.
    (require_data_in_clone "$relations" "$is_checked") || { remove_clone; exit 1; }
    remove_future_prepared "$node_beside/clone" ||
        try_later "$PGREGENT_NODE_NAME: cannot read the checkpoint record of the base backup"
}

replace_with_clone() {
    local has_archive=''
    ! grep -qs "^restore_command *= *'[^']" "$node_beside/clone/postgresql.auto.conf" || has_archive=true
    [[ ! -e $node_data ]] || save_own_files
    restore_own_files "$node_beside/clone"
    # Backup tools leave a restore_command there, which the controllers may have no right to clear.
    [[ -n $has_archive ]] || configure "$node_beside/clone" 'restore_command *='
    make_standby "$node_beside/clone"
    sync_server "$node_beside/clone"
    [[ ! -e $node_data ]] || move_away old
    move_back clone
    # No standby starts with a foreign timeline in its archive. The controllers give the archive back later.
    [[ -z $(show_setting restore_command) ]] || configure "$node_data" 'restore_command *=' restore_command ''
}

drop_clone() {
    as_owner remove_clone
    give_up "$PGREGENT_NODE_NAME keeps its files: it was reconfigured while the clone was running"
}

# Did an earlier run put a clone of this epoch in its place, which did not come up then, and does by now? Somebody may have
# corrected its settings.
comes_up_by_now() {
    [[ -e $node_beside/old && -e $node_data/standby.signal ]] && (($(stamped e) == PGREGENT_EPOCH)) || return 1
    (start_server) || { ! is_set_too_low || exit 1; return 1; }
}

# What was there before the clone.
remove_old() {
    as_owner clear_places old rewinding
    remove_tree "$node_beside/old"
    remove_tree "$node_beside/rewinding"
}

reclone() {
    node_max_rate=${SSH_NODE_MAX_RATE:-}
    if ! comes_up_by_now; then
        [[ ! -e $node_data ]] || remove_old # There is no room for three.
        as_owner clone
        ! was_placed_since || drop_clone
        verify_node # Hours may have passed.
        stop_server immediate
        ! was_placed_since || { start_server; drop_clone; } # It happened in this very moment.
        as_owner replace_with_clone
        start_server
    fi
    remove_old
    as_owner discard_saved_files
    rm -rf "$node_beside/places"
}
