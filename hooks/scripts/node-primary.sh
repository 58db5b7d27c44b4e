# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: how a node that is being repaired logs in to the primary.

# Sets `keyword` and `value` to the first option in `rest`, as it is written there, and removes it from `rest`.
take_option() {
    local option="^[[:space:]]*([a-z_]+)[[:space:]]*=[[:space:]]*('(\\\\.|[^\\\\'])*'|(\\\\.|[^\\\\'[:space:]])+)(.*)\$"
    [[ $rest =~ $option ]] || return 1
    keyword=${BASH_REMATCH[1]} value=${BASH_REMATCH[2]} rest=${BASH_REMATCH[5]}
}

# Sets `node_conninfo`, the node's next primary_conninfo. Passwords and certificates never leave the host, so the
# controller sends only the route, and the other options are those that the node has now.
choose_conninfo() {
    local rest keyword value routed=' ' kept=''
    use_conninfo "$PGREGENT_PRIMARY_CONNINFO"
    rest=${PGREGENT_PRIMARY_ROUTE:-}
    [[ -n $rest ]] || return 0
    while take_option; do
        routed+="$keyword "
    done
    rest=$(read_setting primary_conninfo)
    [[ $rest != "$node_conninfo" ]] || return 0 # An earlier run chose it.
    rest=${rest%%" fallback_application_name='pgregent_trial'"*} # What follows was never proven to work.
    while take_option; do
        [[ $routed == *" $keyword "* ]] || kept+="$keyword=$value "
    done
    [[ -n $kept ]] || return 0
    use_conninfo "$kept$PGREGENT_PRIMARY_ROUTE"
    # A former primary may have options from its time as a standby that no longer work. They get a second try,
    # because the primary may just have been unreachable.
    if ! can_log_in && (use_conninfo "$PGREGENT_PRIMARY_CONNINFO" && can_log_in) && ! can_log_in; then
        echo "$PGREGENT_NODE_NAME: the login in its primary_conninfo fails; using the one in the specification"
        use_conninfo "$PGREGENT_PRIMARY_CONNINFO"
    fi
}

can_log_in() {
    (as_owner ask_primary replication=true IDENTIFY_SYSTEM) &>/dev/null
}

# Also sets `node_login`, which is CONNINFO without `node_password`: every user of the host can read a command line.
use_conninfo() { # CONNINFO
    local rest=$1 keyword value
    node_conninfo=$1 node_login='' node_password=''
    while take_option; do
        if [[ $keyword == password ]]; then
            node_password=$(sed -E "s/^'(.*)'\$/\\1/; s/\\\\(.)/\\1/g" <<<"$value")
        else
            node_login+="$keyword=$value "
        fi
    done
    node_login+=$rest
}

# The host of the new primary may go in its turn. Who only receives would notice after two hours.
reach_primary() { # OPTIONS
    echo "$node_login connect_timeout=5 keepalives_idle=5 keepalives_interval=5 keepalives_count=3 $1"
}

# Run COMMAND, which logs in with OPTIONS. The password is the replication user's.
with_password() { # OPTIONS COMMAND...
    if [[ -n $node_password && $1 != *' user='* ]]; then
        PGPASSWORD=$node_password "${@:2}"
    else
        "${@:2}"
    fi
}

run_on_primary() { # OPTIONS COMMAND
    with_password "$1" "$node_bin/psql" -XAtqw "$(reach_primary "application_name=pgregent_rejoin $1")" -c "$2"
}

# Clients can take all connections, and a database's owner can limit them. Neither applies to a WAL sender. If that
# fails too, the first error counts: a role without REPLICATION must not seem to be denied.
ask_primary() { # OPTIONS COMMAND
    local errors status=0
    { errors=$(run_on_primary "$@" 2>&1 >&3 || exit) || status=$?; } 3>&1
    if [[ $status == 2 && $1 != replication=* && ($errors == *'too many c'* || $errors == *'connection slots'*) ]] &&
        run_on_primary "$1 replication=database" "$2" 2>/dev/null; then
        return 0
    fi
    [[ -z $errors ]] || echo "$errors" >&2
    return "$status"
}

# How pg_rewind logs in to the new primary.
set_source() {
    # Compiling the query by which pg_rewind lists all files takes the new primary half a second, running it a hundredth.
    # The others undo what a database's owner may have set, as in base/pg_options.h.
    local options='-c jit=off -c client_encoding=SQL_ASCII -c search_path=pg_catalog -c role=none'
    options+=' -c local_preload_libraries= -c statement_timeout=0 -c lock_timeout=0'
    ((node_version < 14)) || options+=' -c idle_session_timeout=0'
    ((node_version < 17)) || options+=' -c transaction_timeout=0'
    source="dbname=postgres options='$options'"
    [[ -z ${PGREGENT_REWIND_USER:-} ]] || source+=" user='$PGREGENT_REWIND_USER'"
    [[ -z ${PGREGENT_REWIND_PASSFILE:-} ]] || source+=" passfile='$PGREGENT_REWIND_PASSFILE'"
    # pg_hba.conf may allow only replication on the replication network.
    if [[ -n ${PGREGENT_PRIMARY_REPLICATION_HOST:-} ]] && ! ask_primary "$source" SELECT &>/dev/null; then
        source+=" host='$PGREGENT_PRIMARY_HOST' port=$PGREGENT_PRIMARY_PORT"
    fi
}

# Sets `timeline` and `position` of the new primary. A server of another cluster is not ours to touch.
identify_primary() {
    local answer identifier own
    answer=$(ask_primary replication=true IDENTIFY_SYSTEM) ||
        try_later "$PGREGENT_NODE_NAME cannot open a replication connection to the primary $PGREGENT_PRIMARY_NAME"
    # shellcheck disable=SC2034 # For the caller.
    IFS='|' read -r identifier timeline position _ <<<"$answer"
    own=$(read_control "$node_place" 'Database system identifier')
    [[ $own == "$identifier" ]] ||
        refuse_node "$node_place belongs to another cluster: its system identifier is $own, not $identifier"
}
