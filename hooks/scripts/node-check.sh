# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: the event `check`. Verifies every node's host_ops on its host, and changes nothing.

warn_node() { # TEXT...
    warn "$PGREGENT_NODE_NAME: $*"
}

check_access() {
    [[ -w ${node_data%/*}/ ]] || try_later "$PGREGENT_NODE_NAME: $node_owner cannot write to ${node_data%/*}/," \
        "so a rewind or clone cannot rename the data directory. Give that directory to $node_owner"
    local file
    file=$(find "$node_place/" -maxdepth 2 \( -type d ! -writable ! -user "$node_owner" -o -type f ! -readable \) \
        -print -quit 2>/dev/null) || :
    [[ -z $file ]] || warn_node "$file can make a rewind or clone fail. Give it to $node_owner, or move it out of the data directory"
}

# Runs on the node's host.
check_host() {
    local program
    echo 'ssh-node: logged in'
    ((BASH_VERSINFO[0] * 100 + BASH_VERSINFO[1] >= 404)) ||
        try_later "$PGREGENT_NODE_NAME: $HOSTNAME has bash $BASH_VERSION. Install 4.4 or later"
    for program in flock setsid setpriv ip ${PGREGENT_NODE_SERVICE:+systemctl}; do
        PATH=$PATH:/usr/sbin:/sbin command -v "$program" >/dev/null ||
            try_later "$PGREGENT_NODE_NAME: the program $program is missing on $HOSTNAME. Install it"
    done
    find_node
    verify_programs
    verify_node
    as_owner check_access
    [[ ! -d $node_beside ]] || check_epoch_file "$node_beside/epoch"
    [[ -z $node_service ]] || ((EUID == 0)) ||
        warn_node "$node_owner needs permission to start and stop $node_service. Log in as root, or add a polkit rule"
}

# Sets PGREGENT_NODE_* to those of the node with this NUMBER.
select_node() { # NUMBER
    local key variable
    for key in NAME HOST PORT DATA_DIR BIN_DIR SERVICE SSH; do
        variable=PGREGENT_NODE_$1_$key
        printf -v "PGREGENT_NODE_$key" %s "${!variable:-}"
    done
}

accepts_connections() {
    # shellcheck disable=SC2016 # The inner shell expands them.
    timeout --foreground 1 bash -c ': <>"/dev/tcp/$0/$1"' "$PGREGENT_NODE_HOST" "${PGREGENT_NODE_PORT:-5432}" 2>/dev/null
}

# Prints warnings and at most one error. A host that is down is no error, but a failed login to a host that runs
# PostgreSQL is one.
check_node() { # FILE: for the output, which a process on a silent host could keep open as a pipe
    local status=0 said limit=$((PGREGENT_DEADLINE_MS > 10000 ? 8 : (PGREGENT_DEADLINE_MS + 1999) / 2000)) begin=$SECONDS
    local target=${PGREGENT_NODE_SSH:-$PGREGENT_NODE_HOST} is_switchover=${PGREGENT_SWITCHOVER_DEADLINE_MS:-}
    if [[ -z ${PGREGENT_NODE_DATA_DIR:-} ]]; then
        [[ -z $is_switchover ]] || try_later "$PGREGENT_NODE_NAME cannot be stopped: set its host_ops.data_dir"
        warn_node 'host_ops.data_dir is not set, so this node cannot be stopped, rewound or cloned'
        return
    fi
    HOOK_SSH="timeout --foreground --signal KILL $limit ${HOOK_SSH:-ssh -o BatchMode=yes -o ConnectTimeout=5}"
    on_node check_host &>"$1" &
    wait $! || status=$?
    grep '^warning: ' "$1" || :
    said=$(grep -v -e '^warning: ' -e '^ssh-node: ' "$1" | tail -n 1 | tr -d '\r') || :
    if ((status == 0)); then
        return
    elif ((SECONDS - begin >= limit)); then
        warn_node "host_ops were not verified: $target did not answer within $limit s"
    elif grep -q '^ssh-node: ' "$1"; then
        try_later "$PGREGENT_NODE_NAME: ${said#"$PGREGENT_NODE_NAME: "}"
    elif accepts_connections; then
        try_later "$PGREGENT_NODE_NAME: cannot log in to $target: ${said%.}." \
            "Check host_ops.ssh and the controller's key${is_switchover:+, or use --skip-hook}"
    else
        warn_node "host_ops were not verified: $target seems to be down ($said)"
    fi
}

# All nodes at once. Errors come last, because the cluster state keeps the end of a hook's output.
check_nodes() {
    local i status=0 jobs=() results count=${PGREGENT_NODES:-0}
    results=$(mktemp -d)
    # shellcheck disable=SC2064 # The variable is local.
    trap "rm -rf '$results'" EXIT
    # By hand, one node may be given as for the other events.
    [[ -n ${PGREGENT_NODES:-} || -z ${PGREGENT_NODE_NAME:-} ]] || count=1
    for ((i = 1; i <= count; i++)); do
        [[ -z ${PGREGENT_NODES:-} ]] || select_node "$i"
        check_node "$results/$i.host" >"$results/$i.warnings" 2>"$results/$i.errors" &
        jobs+=($!)
    done
    for i in "${jobs[@]}"; do
        wait "$i" || status=1
    done
    ((${#jobs[@]} == 0)) || cat "$results"/*.warnings "$results"/*.errors
    exit "$status"
}
