# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: what a repair waits for, with the node's data intact. The agent checks more (docs/reference/repair.md).

has_system_error() { # TEXT
    [[ $1 == *': '@(No space|Input/output|Cannot allocate|Read-only|Too many|Disk quota|Permission denied|Stale file)* ]]
}

# pg_rewind has failed without changing anything. The proofs are those of agent/server/proof.c.
wait_or_ask_for_clone() { # OUTPUT
    local proofs='needs to use either data checksums|find common ancestor|find previous WAL record|read WAL record'
    proofs+='|not a valid end point|record type is not recognized|\.history" for reading: No such file|in history file'
    if [[ $1 =~ $proofs && $1 != *'could not fetch'* ]] && ! has_system_error "$1"; then
        give_up "$PGREGENT_NODE_NAME cannot be rewound, so it needs a clone: $1"
    fi
    try_later "$PGREGENT_NODE_NAME: pg_rewind cannot begin: $(tr -s '\n\t' ' ' <<<"${1#*error: }")"
}

# The directories of the node's tablespaces and the PG_VERSION files of its databases, separated by commas.
list_data() {
    (cd "$node_place" && printf '%s\n' base/*/PG_VERSION pg_tblspc/*/"PG_${node_version}_"*{,/*/PG_VERSION}) |
        grep -x '[0-9A-Za-z_/]*' | paste -sd ,
}

# The first file of each relation in DIRECTORY.
list_relations() { # DIRECTORY
    (cd "$1" && find base/[0-9]* pg_tblspc/*/"PG_${node_version}_"*/[0-9]* -maxdepth 1 -type f 2>/dev/null) |
        grep -xE '[0-9A-Za-z_/]*/[0-9]+' | sort || : # It may have none.
}

list_directories() { # FILES
    sed -n 's|/[0-9]*$||p' <<<"$1" | sort -u
}

# Does COMMAND fail for a reason that, unlike a connection limit, will not pass?
is_denied() { # OPTIONS COMMAND
    [[ $(ask_primary "$1" "$2" 2>&1 >/dev/null) == *@(pg_hba.conf|password|authentication|permission denied|does not exist)* ]]
}

keep_data() { # WHAT
    try_later "$PGREGENT_NODE_NAME keeps its data, because $PGREGENT_PRIMARY_NAME lacks $1. Mount or restore it there, or drop it"
}

wait_for_catalog() {
    try_later "$PGREGENT_NODE_NAME keeps its data until rewind.user can ask $PGREGENT_PRIMARY_NAME whether missing files" \
        "were dropped"
}

# Exits if the primary's catalog lists one of FILES, and fails if it cannot be asked. Only a database's own catalog knows
# its relations, so those of a database that denies rewind.user are taken for dropped.
require_dropped() { # FILES
    local directory database login listed file
    for directory in $(list_directories "$1"); do
        database=$(ask_primary "$source" "SELECT datname FROM pg_database WHERE oid = ${directory##*/}
            AND datallowconn AND datconnlimit <> -2 AND has_database_privilege(oid, 'CONNECT')") || return 1
        [[ -n $database ]] || continue
        login=${database//\\/\\\\}
        login="$source dbname='${login//\'/\\\'}'"
        # A base backup leaves out unlogged tables.
        if ! listed=$(ask_primary "$login" "SELECT pg_relation_filepath(oid) FROM pg_class WHERE relpersistence = 'p'"); then
            is_denied "$login" SELECT || return 1
        elif file=$(grep -Fx -m 1 -f <(echo "$1") <<<"$listed"); then
            keep_data "relation file $file of database \"$database\""
        fi
    done
}

# Fails if the primary cannot be asked. PostgreSQL runs without a tablespace that is not mounted, and its programs take
# missing files for dropped ones.
require_data_on_primary() {
    local lacked own theirs
    lacked=$(ask_primary "$source" "
        WITH missing AS (SELECT path FROM unnest('{$(list_data)}'::text[]) AS path, pg_stat_file(path, true)
                         WHERE size IS NULL)
        SELECT format('tablespace \"%s\"', spcname) FROM pg_tablespace, missing
        WHERE path ~ ('^pg_tblspc/' || oid || '/[^/]*\$')
        UNION ALL SELECT format('database \"%s\"', datname) FROM pg_database, missing
        WHERE datconnlimit <> -2 AND path LIKE
            CASE dattablespace WHEN 1663 THEN 'base/' ELSE 'pg_tblspc/' || dattablespace || '/%/' END || oid || '/%'
        LIMIT 1") || return 1
    [[ -z $lacked ]] || keep_data "$lacked"
    own=$(list_relations "$node_place")
    theirs=$(ask_primary "$source" "SELECT path || '/' || name
        FROM unnest('{$(list_directories "$own" | paste -sd ,)}'::text[]) AS path, pg_ls_dir(path, true, false) AS name") ||
        return 1
    require_dropped "$(comm -23 <(echo "$own") <(sort <<<"$theirs"))"
}

# pg_basebackup reports no error for what the primary has lost meanwhile. RELATIONS are the node's from before the copy.
require_data_in_clone() { # RELATIONS WAS_PRIMARY_CHECKED
    local missing directory
    missing=$(comm -23 <(echo "$1") <(list_relations "$node_beside/clone"))
    if [[ -z $missing ]] || { require_data_on_primary && require_dropped "$missing"; } || [[ -n $2 ]]; then
        return 0
    fi
    for directory in $(list_directories "$missing"); do
        [[ -d $node_beside/clone/$directory ]] || wait_for_catalog
    done
    is_denied "$source" "SELECT pg_stat_file('base', true), pg_ls_dir('base', true, false)" || wait_for_catalog
}

# pg_rewind would find that out part-way, and leave unusable files. It does not fetch the ones that are left out here.
require_readable_primary() {
    local said
    said=$(ask_primary "$source" "
        WITH RECURSIVE files (path, isdir) AS (
            SELECT name, isdir FROM pg_ls_dir('.', true, false) AS name, pg_stat_file(name, true)
            UNION ALL SELECT path || '/' || name, this.isdir
            FROM files, pg_ls_dir(path, true, false) AS name, pg_stat_file(path || '/' || name, true) AS this
            WHERE files.isdir)
        SELECT count(pg_read_binary_file(path, 0, 0, true)) FROM files WHERE NOT isdir
            AND path !~ '/pgsql_tmp|^pg_(stat_tmp|replslot|dynshmem|notify|serial|snapshots|subtrans)/'
            AND path !~ '^(postmaster[.](pid|opts)|backup_(label|manifest)|tablespace_map)\$'" 2>&1) ||
        try_later "$PGREGENT_NODE_NAME: pg_rewind cannot read the files of $PGREGENT_PRIMARY_NAME: $said"
}

require_own_tablespaces() {
    local link source name
    for link in "$node_data/pg_tblspc/"*; do
        if [[ -L $link && ${link##*/} != *[!0-9]* ]] && ! compgen -G "$link/PG_${node_version}_*" >/dev/null; then
            set_source
            name=$(ask_primary "$source" "SELECT spcname FROM pg_tablespace WHERE oid = ${link##*/}") ||
                try_later "$PGREGENT_NODE_NAME cannot list the tablespaces of $PGREGENT_PRIMARY_NAME"
            [[ -z $name ]] || try_later "$PGREGENT_NODE_NAME: tablespace \"$name\" is not in $(readlink "$link")." \
                "Mount its disk, or run \"pgregent node reclone\""
        fi
    done
}

# A restart would only make it replay the same WAL again. A startup process that waits for WAL sleeps; one that is
# stopped, or whose disk hangs, does not run between two looks.
spare_recovering_standby() {
    local process looks now before=S
    for process in $(list_processes "$node_data"); do
        # A client can give its session such a title too, but there "HOST(PORT)" or "[local]" follows.
        grep -qszE ': startup\b[^([]*$' "/proc/$process/cmdline" || continue
        for ((looks = 0; looks < 20; looks++)); do
            now=$(sed -nE 's/^(State|voluntary_ctxt_switches):\s(\S+).*/\2/p' "/proc/$process/status" 2>/dev/null) ||
                return 0
            if [[ $before != S* && $now != S* && ($now == R* || ${now:1} != "${before:1}") ]]; then
                try_later "$PGREGENT_NODE_NAME: its recovery is making progress, and is left to finish"
            fi
            before=$now
            sleep 0.1
        done
    done
}
