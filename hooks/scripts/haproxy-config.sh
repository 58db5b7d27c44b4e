# shellcheck shell=bash disable=SC2004,SC2034,SC2154 # The haproxy hook declares the shared variables.
# Part of the haproxy hook: parses the configuration file and works out where each server should lead.
# A target is "ADDRESS PORT". A server is PROXY/NAME.

# HAProxy takes addresses only. Prints a target.
resolve() { # HOST:PORT
    local host=${1%:*} found
    host=${host//[][]/}
    found=$(getent ahosts "$host") || try_later "cannot resolve the host name $host on $HOSTNAME."
    echo "${found%% *} ${1##*:}"
}

is_listed() { # PROXY LIST
    [[ -n $1 && " $2 " == *" $1 "* ]]
}

# Whether the hook has added SERVER, and so may remove it.
is_added() { # SERVER
    [[ ${1#*/} == pgregent_* ]] && is_listed "${1%/*}" "${HAPROXY_READONLY:-}"
}

# Sets `targets` to where new readers go, `nodes` to the names of those nodes, and `readable` to where readers may stay.
find_read_targets() {
    local replica target replicas
    local -A resolved=()
    for replica in ${PGREGENT_REPLICAS:-}; do
        if target=$(resolve "${replica#*=}"); then # A standby without an address must not hold up the writers.
            readable+=("$target") resolved[$replica]=$target
        else
            has_unresolved=true
        fi
    done
    choose_replicas "${HAPROXY_SITE:-}"
    for replica in "${replicas[@]}"; do
        [[ -z ${resolved[$replica]:-} ]] || targets+=("${resolved[$replica]}") nodes+=("${replica%%=*}")
    done
    ((${#targets[@]})) || targets=("$primary") nodes=("$PGREGENT_PRIMARY_NAME") readable+=("$primary")
}

# Prints WORDS without the options that belong to one server, or that a server added at run time cannot have.
shared_options() { # WORDS
    local words i result=''
    read -ra words <<<"${1%%#*}"
    for ((i = 0; i < ${#words[@]}; i++)); do
        case ${words[i]} in
            id | cookie | addr | init-addr | resolvers | resolve-*) i=$((i + 1)) ;;
            backup | disabled) ;;
            *) result+=" ${words[i]}" ;;
        esac
    done
    echo "$result"
}

point_line() { # NUMBER TARGET
    wanted[${servers[$1]}]=$2
    lines[$1]=${starts[$1]}${2/ /:}${rests[$1]}
}

# Gives every target a server in PROXY, and moves as few as it can. The operator's lines stay: they are used first, and
# spare ones repeat a target.
assign_readers() { # PROXY
    local disabled='^[^#]*[[:space:]]disabled([[:space:]#]|$)'
    local number index target open=() own=() added=() model='' turn=0 name
    local -A served=()
    for number in "${!servers[@]}"; do
        if [[ ${servers[number]%/*} != "$1" ]]; then
            continue
        elif is_added "${servers[number]}"; then
            added+=("$number")
        elif [[ ${rests[number]} =~ $disabled ]]; then
            point_line "$number" "${targets[0]}"
        else
            own+=("$number")
        fi
    done
    for number in "${own[@]}" "${added[@]}"; do
        target=${presents[number]}
        if contains "$target" "${targets[@]}" && [[ -z ${served[$target]:-} ]]; then
            served[$target]=true
            point_line "$number" "$target"
            options[${servers[number]}]=$(shared_options "${rests[number]}")
        elif is_added "${servers[number]}"; then
            lines[number]=$removed
        else
            open+=("$number")
        fi
    done
    ((${#own[@]} == 0)) || model=${rests[own[0]]%%#*}
    model=$(shared_options "${defaults[$1]:-} $model")
    for index in "${!targets[@]}"; do
        target=${targets[index]} name=pgregent_${nodes[index]}
        if [[ -n ${served[$target]:-} ]]; then
            continue
        elif ((${#open[@]})); then
            point_line "${open[0]}" "$target"
            open=("${open[@]:1}")
        else
            while [[ -n ${wanted[$1/$name]:-} ]]; do # Two nodes have exchanged their addresses.
                name+=_
            done
            wanted[$1/$name]=$target options[$1/$name]=$model
            additions[${ends[$1]}]+="    server $name ${target/ /:}$model"$'\n'
        fi
    done
    for number in "${open[@]}"; do
        target=${presents[number]}
        contains "$target" "${targets[@]}" || target=${targets[turn % ${#targets[@]}]} turn=$((turn + 1))
        point_line "$number" "$target"
    done
}

# Fills, by line number, `servers`, and for each of them `starts`, `presents` (its target) and `rests`. Fills, by proxy,
# `ends` with the number of its last line and `defaults` with its default-server options.
parse_configuration() {
    local sections='global|defaults|frontend|backend|listen|peers|resolvers|userlist|mailers|program|http-errors|ring'
    sections+='|cache|fcgi-app|log-forward|log-profile|crt-store|traces|acme|healthcheck'
    local section="^[[:space:]]*($sections)([[:space:]]+([^[:space:]#]*)|#|\$)"
    local server='^([[:space:]]*server[[:space:]]+([^[:space:]]+)[[:space:]]+)([^[:space:]#]+)(.*)$'
    local resolvers='^[[:space:]]*(default-)?server[[:space:]][^#]*resolvers[[:space:]]'
    local default='^[[:space:]]*default-server([[:space:]][^#]*)' statement='^[[:space:]]*[^[:space:]#.]'
    local number line kind='' proxy='' inherited='' address
    for number in "${!lines[@]}"; do
        line=${lines[number]}
        [[ ! $line =~ $resolvers ]] || has_resolvers=true
        if [[ $line =~ $section ]]; then
            kind=${BASH_REMATCH[1]} proxy=${BASH_REMATCH[3]//[\"\']/}
            [[ $kind == backend || $kind == listen ]] || proxy=
            [[ $kind != defaults ]] || inherited=
            [[ -z $proxy ]] || defaults[$proxy]=$inherited
        elif [[ $kind == defaults && $line =~ $default ]]; then
            inherited+=${BASH_REMATCH[1]}
        elif [[ -n $proxy && $line =~ $default ]]; then
            defaults[$proxy]+=${BASH_REMATCH[1]}
        elif [[ -n $proxy && $line =~ $server ]]; then
            servers[number]=$proxy/${BASH_REMATCH[2]//[\"\']/} address=${BASH_REMATCH[3]//[\[\]]/}
            starts[number]=${BASH_REMATCH[1]} presents[number]="${address%:*} ${address##*:}"
            rests[number]=${BASH_REMATCH[4]}
        fi
        [[ -z $proxy || ! $line =~ $statement ]] || ends[$proxy]=$number
    done
}

# Reads the configuration. Sets `text` to what it should say, `wanted` to each server's target, and `options` to those
# of the servers that the hook adds.
read_configuration() {
    local lines servers=() starts=() presents=() rests=() additions=() targets=() nodes=() removed=$'\n'
    local primary number proxy
    local -A ends=() defaults=()
    [[ -r $HAPROXY_CONFIG ]] || try_later "$(id -un) cannot read $HAPROXY_CONFIG on $HOSTNAME. Check HAPROXY_CONFIG."
    primary=$(resolve "$PGREGENT_PRIMARY_HOST:$PGREGENT_PRIMARY_PORT")
    find_read_targets
    mapfile -t lines <"$HAPROXY_CONFIG"
    parse_configuration
    for number in "${!servers[@]}"; do
        ! is_listed "${servers[number]%/*}" "$HAPROXY_PRIMARY" || point_line "$number" "$primary"
    done
    for proxy in "${!ends[@]}"; do
        if is_listed "$proxy" "${HAPROXY_READONLY:-}" && ! is_listed "$proxy" "$HAPROXY_PRIMARY"; then
            assign_readers "$proxy"
        fi
    done
    for number in "${!lines[@]}"; do
        [[ ${lines[number]} == "$removed" ]] || text+=${lines[number]}$'\n'
        text+=${additions[number]:-}
    done
    ((${#wanted[@]})) || give_up "$HAPROXY_CONFIG has no server line in $HAPROXY_PRIMARY. Check HAPROXY_PRIMARY."
}
