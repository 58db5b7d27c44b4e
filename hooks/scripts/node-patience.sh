# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: what a repair waits for, with the node's data intact. The agent checks more (docs/repair.md).

has_system_error() { # TEXT
    [[ $1 == *': '@(No space|Input/output|Cannot allocate|Read-only|Too many|Disk quota|Permission denied|Stale file)* ]]
}

# pg_rewind has failed without changing anything. The proofs are those of agent/worker/proof.c.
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

# Fails if the primary cannot be asked. PostgreSQL runs without a tablespace that is not mounted, and its programs take
# missing files for dropped ones.
require_data_on_primary() {
    local lacked
    lacked=$(ask_primary "$source" "
        WITH missing AS (SELECT path FROM unnest('{$(list_data)}'::text[]) AS path, pg_stat_file(path, true)
                         WHERE size IS NULL)
        SELECT format('tablespace \"%s\"', spcname) FROM pg_tablespace, missing
        WHERE path ~ ('^pg_tblspc/' || oid || '/[^/]*\$')
        UNION ALL SELECT format('database \"%s\"', datname) FROM pg_database, missing
        WHERE datconnlimit <> -2 AND path LIKE
            CASE dattablespace WHEN 1663 THEN 'base/' ELSE 'pg_tblspc/' || dattablespace || '/%/' END || oid || '/%'
        LIMIT 1") || return 1
    [[ -z $lacked ]] || try_later "$PGREGENT_NODE_NAME keeps its data, because $PGREGENT_PRIMARY_NAME lacks $lacked." \
        "Mount or restore it there, or drop it"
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
        grep -qsaE ': startup\b' "/proc/$process/cmdline" || continue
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
