# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: the node's own files, and what a rewind and a clone both do to a data directory. Runs as its owner.

# Write settings where ALTER SYSTEM does, in place of the lines that begin with PATTERN.
configure() { # DIRECTORY PATTERN [NAME VALUE]...
    local file=$1/postgresql.auto.conf pattern=$2 value
    shift 2
    {
        [[ ! -e $file ]] || sed -E "/^($pattern)/d" "$file"
        while (($#)); do
            value=${2//\\/\\\\}
            echo "$1 = '${value//\'/\'\'}'"
            shift 2
        done
    } | replace_file "$file"
}

# The settings that pgregent changes are its own in this file: a fence or a freeze ends here. Where it writes only
# one value, any other value is the operator's and stays.
make_standby() { # DIRECTORY
    local ours='pgregent\.stamp|primary_conninfo|primary_slot_name|synchronous_standby_names|wal_receiver_timeout'
    ours+='|wal_receiver_status_interval|default_transaction_read_only|synchronized_standby_slots'
    ours+='|recovery_target(_(lsn|name|time|xid))?' # Of an earlier restore: it would stop there.
    ours="($ours) *=|(recovery_min_apply_delay|max_standby_streaming_delay) *= *'?0'? *\$|restore_command *= *'' *\$"
    ours+='|session_preload_libraries *=.*pgregent_fenced'
    configure "$1" "$ours" pgregent.stamp "$PGREGENT_STAMP" primary_conninfo "$node_conninfo" primary_slot_name '' \
        synchronous_standby_names 'ANY 1 (pgregent_none)' wal_receiver_timeout 2s
    rm -f "$1/recovery.signal"
    [[ -e $1/standby.signal ]] || touch "$1/standby.signal" # It may be root's.
    sync "$1"
}

read_control() { # DIRECTORY FIELD
    "$node_bin/pg_controldata" "$1" | sed -n "s/^$2: *//p"
}

# Adds PATH to `own` if it is in the data directory, also through a link. A link is kept as a link.
keep_path() { # PATH
    local path relative part rest
    for path in "$(realpath -ms -- "$1")" "$(realpath -m -- "$1")"; do
        rest=${path#"$node_data"/}
        [[ $rest != /* ]] || rest=${path#"$(realpath "$node_data")"/}
        [[ $rest != /* ]] || continue
        relative=
        while [[ -n $rest && ! -L $node_data/${relative%/} ]]; do
            part=${rest%%/*}
            rest=${rest:${#part}+1} relative+=$part/
        done
        # What the server needs for recovery comes from the primary, whatever the settings say.
        [[ $relative == @(base|global|pg_wal|pg_tblspc|pg_xact|pg_multixact|pg_twophase|pg_logical)/* ]] ||
            own[${relative%/}]=1
    done
}

# Keeps FILE and what it names. FILE may be postgresql.conf, pg_hba.conf, pg_ident.conf or a file that they include.
keep_configuration() { # FILE DEPTH
    local line name value file
    local entry="^[[:space:]]*([A-Za-z_]+)[[:space:]=]+('(([^']|'')*)'|\"([^\"]*)\"|([^[:space:]#'\"]+))"
    keep_path "$1"
    [[ -f $1 && -r $1 ]] && (($2 <= 10)) || return 0 # PostgreSQL's limit on nesting.
    while IFS= read -r line || [[ -n $line ]]; do
        if [[ ${line%%#*} =~ ^[[:space:]]*(local|host[a-z]*)[[:space:]] ]]; then
            line=${line%%#*}
            while [[ $line =~ [[:space:],]@([^[:space:],]+)(.*) ]]; do # Lists of names in pg_hba.conf.
                file=${BASH_REMATCH[1]} line=${BASH_REMATCH[2]}
                [[ $file == /* ]] || file=${1%/*}/$file
                keep_path "$file"
            done
        fi
        [[ $line =~ $entry ]] || continue
        name=${BASH_REMATCH[1],,} value=${BASH_REMATCH[3]//\'\'/\'}${BASH_REMATCH[5]}${BASH_REMATCH[6]}
        [[ -n $value ]] || continue
        if [[ $value != /* && $name == include* ]]; then
            value=${1%/*}/$value
        elif [[ $value != /* ]]; then
            value=$node_data/$value
        fi
        case $name in
            include | include_if_exists | hba_file | ident_file) keep_configuration "$value" $(($2 + 1)) ;;
            include_dir)
                keep_path "$value"
                for file in "$value"/*.conf; do
                    keep_configuration "$file" $(($2 + 1))
                done
                ;;
            ssl_*_file | ssl_crl_dir | krb_server_keyfile | log_directory) keep_path "$value" ;;
        esac
    done <"$1"
}

# The node's own files and directories, relative to the data directory. Some may not exist: then the primary's files
# of that name must not appear either.
list_own_files() {
    local -A own=([log]=1 [postmaster.opts]=1)
    local file
    shopt -s nullglob
    for file in "$node_data"/*.{crt,key,crl,pem,log}; do
        keep_path "$file"
    done
    for file in "$node_data"/*.conf; do
        keep_configuration "$file" 0
    done
    if [[ $(last_options) =~ config[_-]file=([^\"]*) ]]; then # Debian keeps it in /etc.
        keep_configuration "${BASH_REMATCH[1]}" 0
    fi
    printf '%s\n' "${!own[@]}" | sort
}

remove_tree() { # PATH
    [[ -L $1 || ! -d $1 ]] || find "$1" -type d ! -writable -exec chmod u+w {} \;
    rm -rf "$1"
}

# Hard links need no room for the logs. Files of other users cannot be linked, and PostgreSQL accepts a key that its
# own user owns only if no other user can read it.
copy_own() { # FROM TO
    mkdir -p "${2%/*}"
    if ! cp -al "$1" "$2" 2>/dev/null; then
        remove_tree "$2"
        cp -a "$1" "$2"
        [[ -L $2 ]] || chmod -R go= "$2"
    fi
}

save_own_files() {
    local path new=$node_beside/own.new
    remove_tree "$new"
    mkdir "$new"
    list_own_files >"$new/.paths"
    while IFS= read -r path; do
        # A directory comes before its files. What the server cannot read, it does not use.
        if [[ (-r $node_data/$path || -L $node_data/$path) && ! -e $new/$path && ! -L $new/$path ]]; then
            copy_own "$node_data/$path" "$new/$path"
        fi
    done <"$new/.paths"
    find "$new" \( -type f -o -type d \) -exec sync {} + # From now on there may be no other copy.
    remove_tree "$node_beside/own"
    mv "$new" "$node_beside/own"
    sync "$node_beside"
}

list_saved_files() {
    cat "$node_beside/own/.paths" 2>/dev/null || ls -A "$node_beside/own" # Older releases wrote no list.
}

# pg_rewind fails on a file that it cannot write, and would write through the hard links.
remove_own_files() { # DIRECTORY
    local path
    while IFS= read -r path; do
        remove_tree "$1/$path"
    done < <(list_saved_files)
}

restore_own_files() { # DIRECTORY
    local path
    remove_own_files "$1"
    while IFS= read -r path; do
        if [[ (-e $node_beside/own/$path || -L $node_beside/own/$path) && ! -e $1/$path && ! -L $1/$path ]]; then
            copy_own "$node_beside/own/$path" "$1/$path"
        fi
    done < <(list_saved_files)
}

# Put NAME in the place of the data directory.
move_back() { # NAME
    mv -T "$node_beside/$1" "$node_data"
    sync "${node_data%/*}" "$node_beside"
}

# The saved links would keep rotated logs and old keys on disk.
discard_saved_files() {
    remove_tree "$node_beside/own"
    mkdir "$node_beside/own"
}

# A relative link to the WAL would then lead elsewhere.
move_away() { # NAME
    clear_places "$1"
    rm -rf "${node_beside:?}/$1"
    [[ $(readlink "$node_data/pg_wal") != [!/]* ]] ||
        ln -sfn "$(readlink -m "$node_data/pg_wal")" "$node_data/pg_wal"
    mv "$node_data" "$node_beside/$1"
}

# Write it to disk, all files at once: one by one, as PostgreSQL's programs do it, takes seconds.
sync_server() { # DIRECTORY
    shopt -s nullglob
    sync --file-system "$1" "$1/pg_wal" "$1/pg_tblspc/"*
}

# Remove the WAL and tablespaces that servers in DATA_DIR.pgregent have on other disks. There may be other files beside
# them, and somebody who repaired the node by hand may have given these places to the present server.
clear_places() { # NAME...
    local server link
    shopt -s nullglob
    for server in "${@/#/$node_beside/}"; do
        for link in "$server"/pg_{wal,tblspc/*}; do
            [[ ! $link -ef $node_data/${link#"$server/"} ]] || continue
            rm -rf "$link/"{"PG_${node_version}_",0000,RECOVERY,xlogtemp,archive_status,summaries}*
            [[ $(readlink "$link") != */pgregent-clone.* ]] || rmdir "$(readlink "$link")" || :
        done
    done
}

# Prints the 64-bit transaction ID that was next at the checkpoint in backup_label; fails if its WAL is missing.
find_next_xid() { # DIRECTORY
    local node_data=$1 lsn first last file
    lsn=$(sed -n 's/^CHECKPOINT LOCATION: //p' "$1/backup_label")
    first=$(find_segment 0 "$lsn" 0) last=$(find_segment 0 "$lsn" 1)
    for file in "$1/pg_wal/"????????"${first: -16}"; do # On whichever timeline.
        local files=("$file")
        [[ ! -e ${file:0:-16}${last: -16} ]] || files+=("${file:0:-16}${last: -16}")
        if [[ $("$node_bin/pg_waldump" --start "$lsn" --limit 1 "${files[@]}" 2>/dev/null) =~ \
            CHECKPOINT_.*\;\ xid\ ([0-9]+):([0-9]+)\; ]]; then
            echo $(((BASH_REMATCH[1] << 32) + BASH_REMATCH[2]))
            return 0
        fi
    done
    return 1
}

# Recovery has to remove the state files of transactions that began after its starting checkpoint, and recreates them
# from the WAL. PostgreSQL 17 and 18 try to remove them under a wrong name, then skip the PREPARE record because the
# file exists, and so forget the transaction.
remove_future_prepared() { # DIRECTORY
    local file next=''
    shopt -s nullglob
    for file in "$1/pg_twophase/"????????????????; do # Older versions have shorter names.
        [[ -n $next ]] || next=$(find_next_xid "$1") || return 1
        ((16#${file##*/} < next)) || rm "$file" || return 1
    done
}
