# shellcheck shell=bash
# shellcheck disable=SC2154 # ssh-node sets the variables node_*.
# Part of ssh-node: proves that host_ops lead to the intended node, and that the order is not out of date.

# The value of NAME in the node's own postgresql.auto.conf; empty if there is none.
read_setting() { # NAME
    local file=$node_data/postgresql.auto.conf line value='' quote="'"
    [[ -e $node_data ]] || file=$node_beside/own/postgresql.auto.conf # pg_rewind has brought the primary's.
    [[ -r $file ]] || return 0                                        # A damaged server may have no such file.
    while IFS= read -r line || [[ -n $line ]]; do
        [[ ! $line =~ ^[[:space:]]*"$1"[[:space:]]*=?[[:space:]]*\'(.*)\' ]] || value=${BASH_REMATCH[1]}
    done <"$file"
    value=${value//$quote$quote/$quote}
    printf '%s\n' "${value//\\\\/\\}"
}

# What the server's stamp says: `e`, the epoch that it obeys; `r`, the rule by which it got its place. 0: nothing.
stamped() { # LETTER
    local number
    number=$(sed -nE "s|^pgregent\.stamp = '.*/$1([0-9]+)['/].*|\1|p" "$node_data/postgresql.auto.conf" 2>/dev/null |
        tail -n 1) || : # A damaged server may have no such file.
    echo "${number:-0}"
}

# Was the server given its place since, by a later rule than ours? It may be the primary by now.
was_placed_since() {
    [[ -n ${PGREGENT_STAMP:-} ]] && (($(stamped r) > ${PGREGENT_STAMP##*/r}))
}

# Whoever leads by now gave the server orders of his own. It may be the primary, even in the epoch that began with its fence.
refuse_late() {
    (($(stamped e) <= PGREGENT_EPOCH)) ||
        give_up "$PGREGENT_NODE_NAME was not changed: it is in a newer epoch than this request ($PGREGENT_EPOCH)"
    ! was_placed_since || give_up "$PGREGENT_NODE_NAME was not changed: it was reconfigured after this request"
}

refuse_node() { # REASON...
    give_up "$PGREGENT_NODE_NAME: $*. Nothing was changed. Check its host_ops"
}

# Does HOST, a name or an address, belong to this machine?
is_local() { # HOST
    local address addresses=$1 PATH=$PATH:/usr/sbin:/sbin
    [[ $1 == *:* || $1 != *[!0-9.]* ]] || addresses=$(timeout --foreground 2 getent ahosts "$1") || return 1
    while read -r address _; do
        [[ $(ip route get "$address" 2>/dev/null) != local\ * ]] || return 0
    done <<<"$addresses"
    return 1
}

# Prints the name of another node whose address belongs to this machine, and which has PORT if that is given.
find_neighbour() { # [PORT]
    local role name host port roles=(PRIMARY) i
    for ((i = 1; i <= ${PGREGENT_NODES:-0}; i++)); do
        roles+=("NODE_$i")
    done
    for role in "${roles[@]}"; do
        name=PGREGENT_${role}_NAME host=PGREGENT_${role}_HOST port=PGREGENT_${role}_PORT
        if [[ -n ${!host:-} && ${!name:-} != "$PGREGENT_NODE_NAME" && (-z ${1:-} || ${!port:-} == "$1") ]] &&
            is_local "${!host}"; then
            echo "${!name:-${!host}}"
            return
        fi
    done
}

# What the configuration files say, or nothing if they are damaged. A port may also come from the unit's environment.
show_setting() { # NAME [DIRECTORY]: of the node, or of the configuration in DIRECTORY
    local options=(-D "${2:-}")
    [[ -n ${2:-} ]] || eval "options=($(last_options))"
    PGPORT=${PGREGENT_NODE_PORT:-5432} "$node_bin/postgres" -C "$1" "${options[@]}" 2>/dev/null || :
}

verify_system_identifier() {
    local own
    [[ -n ${PGREGENT_SYSTEM_IDENTIFIER:-} ]] || return 0
    own=$(od -An -t u8 -N 8 "$node_place/global/pg_control" 2>/dev/null) || return 0 # It needs a clone.
    own=${own// /}
    [[ -z $own || $own == "$PGREGENT_SYSTEM_IDENTIFIER" ]] ||
        refuse_node "$node_data belongs to another cluster: its system identifier is $own, not $PGREGENT_SYSTEM_IDENTIFIER"
}

# Sets `is_proven` if only this node can have a server at this address and port.
verify_address() {
    local neighbour port=${postmaster[3]:-} process=/proc/${postmaster[0]:-none}
    if [[ -n $is_running && ! $process/ns/net -ef /proc/self/ns/net && -e $process/ns/net ]]; then
        refuse_node "the server in $node_data runs in another network namespace than the login on $HOSTNAME"
    elif ! is_local "$PGREGENT_NODE_HOST"; then
        neighbour=$(find_neighbour)
        [[ -z $neighbour ]] || refuse_node "the hook reached the host of $neighbour, not $PGREGENT_NODE_HOST"
        # The address is translated. A login to that same address still ends on the node's host.
        [[ ${SSH_NODE_MODE:-ssh} == local || ${PGREGENT_NODE_SSH:-$PGREGENT_NODE_HOST} != ?(*@)"$PGREGENT_NODE_HOST" ]] ||
            is_proven=true
    elif [[ -z ${SSH_NODE_PORT_FORWARDED:-} ]]; then
        [[ -n $is_running ]] || port=$(as_owner show_setting port)
        [[ -z $port || $port == "${PGREGENT_NODE_PORT:-$port}" ]] ||
            refuse_node "the server in $node_data uses port $port, not $PGREGENT_NODE_PORT"
        [[ $owner == "$PGREGENT_NODE_NAME" || -n $(find_neighbour "${PGREGENT_NODE_PORT:-}") ]] || is_proven=true
    fi
}

# The directory that a unit's ExecStart, environment and PIDFile name, if any does. It may hold only the configuration.
find_unit_directory() { # PROPERTIES
    if [[ $1 =~ pg_ctlcluster\ (--[a-z-]+\ )*([0-9]+)[-/\ ]([^\ ]+) ]]; then
        echo "/etc/postgresql/${BASH_REMATCH[2]}/${BASH_REMATCH[3]}"
    elif [[ $1 =~ \ (-D\ ?|--pgdata[\ =])(/[^[:space:]]*) ||
        ($1 != *EnvironmentFiles=/* && $1 =~ [=\ ](PGDATA=)(/[^[:space:]]*)) ||
        $1 =~ (PIDFile=)(/[^[:space:]]*)/postmaster\.pid ]]; then
        echo "${BASH_REMATCH[2]}"
    fi
}

# Sets `is_own_unit` if UNIT is known to run this node's server. Refuses one that is known to run another.
verify_unit() { # UNIT
    local properties process=0 directory configuration part
    local names=LoadState,MainPID,ExecStart,Environment,EnvironmentFiles,PIDFile,ConsistsOf
    properties=$(systemctl show --property "$names" "$1" 2>&1) || return 0
    [[ ! $properties =~ LoadState=(not-found) ]] || refuse_node "the unit $1 does not exist on $HOSTNAME"
    [[ ! $properties =~ MainPID=([0-9]+) ]] || process=${BASH_REMATCH[1]}
    if is_postgres "$process" && directory=$(readlink "/proc/$process/cwd"); then
        # A server that was started while its directory was being moved away lives on there.
        [[ $directory != "$node_beside"/* ]] || directory=$node_data
    else
        directory=$(find_unit_directory "$properties")
    fi
    if [[ -n $directory && ! -e $directory/PG_VERSION && -e $directory/postgresql.conf ]]; then
        configuration=$directory/postgresql.conf
        directory=$(as_owner show_setting data_directory "$(printf %q "$directory")")
        # Our postgres may not understand the configuration of another major version.
        [[ -n $directory ]] || directory=$(sed -nE "s/^ *data_directory *= *'([^']*)'.*/\1/p" "$configuration" | tail -n 1)
    fi
    if [[ -n $directory ]]; then
        [[ $(readlink -m "$directory") == "$(readlink -m "$node_data")" ]] ||
            refuse_node "the unit $1 runs the server in $directory, not the one in $node_data"
        is_own_unit=true
    elif [[ $properties =~ ConsistsOf=([^$'\n']*) ]]; then # Debian's postgresql.service stops every cluster.
        for part in ${BASH_REMATCH[1]}; do
            verify_unit "$part"
        done
    fi
}

# Refuses unless the directory, the host and the unit are those of PGREGENT_NODE_NAME. The primary always carries its
# own stamp, so no other node's host_ops can pass for it.
verify_node() {
    local postmaster group cluster owner is_running='' is_proven='' is_own_unit='' expected=${PGREGENT_STAMP:-}
    if [[ $PGREGENT_EVENT == @(rejoin|reclone) && $PGREGENT_NODE_NAME == "${PGREGENT_PRIMARY_NAME:-}" ]]; then
        give_up "$PGREGENT_NODE_NAME is the primary, and is never rewound or cloned"
    fi
    read_postmaster
    ! is_postmaster "${postmaster[0]:-none}" || is_running=true
    IFS=/ read -r group cluster owner _ <<<"$(read_setting pgregent.stamp)"
    if [[ -n $owner && $cluster != "$PGREGENT_CLUSTER" ]]; then
        refuse_node "$node_data on $HOSTNAME is stamped for cluster $cluster"
    elif [[ -n $owner && -n $expected && $group != "${expected%%/*}" && $group != "${PGREGENT_TAKE_OVER:-}" ]]; then
        refuse_node "$node_data on $HOSTNAME is stamped by controller group $group"
    fi
    verify_system_identifier
    verify_address
    # A new standby carries the stamp of its source until `apply` has added it.
    if [[ -n $owner && $owner != "$PGREGENT_NODE_NAME" && ($PGREGENT_EVENT != check || -z $is_running) ]]; then
        give_up "$PGREGENT_NODE_NAME: $node_data on $HOSTNAME is stamped for node $owner. Nothing was changed." \
            "Check host_ops; if it is a copy of $owner, see \"Copies\" in hooks/README.md"
    elif [[ $owner != "$PGREGENT_NODE_NAME" && -z $is_proven ]]; then
        [[ $PGREGENT_EVENT == check ]] ||
            refuse_node "neither a stamp nor the address shows that $node_data on $HOSTNAME is this node"
        warn_node "neither a stamp nor the address shows yet that $node_data on $HOSTNAME is this node"
    fi
    if [[ -n $node_service ]]; then
        verify_unit "$node_service"
        [[ -n $is_own_unit || $PGREGENT_EVENT != check ]] ||
            warn_node "cannot tell whether the unit $node_service runs the server in $node_data"
    fi
}

verify_programs() {
    local program version
    for program in postgres pg_ctl pg_controldata pg_rewind pg_basebackup pg_waldump psql; do
        [[ -x $node_bin/$program ]] ||
            try_later "$PGREGENT_NODE_NAME: $node_bin/$program does not exist on $HOSTNAME. Check host_ops.bin_dir"
    done
    version=$("$node_bin/postgres" --version)
    [[ $version == *") $node_version"[!0-9]* ]] || try_later "$PGREGENT_NODE_NAME: $node_bin has $version, but" \
        "$node_data needs version $node_version. Check host_ops.bin_dir"
}
