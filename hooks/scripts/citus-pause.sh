# shellcheck shell=bash disable=SC2034 # The citus hook uses the variables that are set here.
# Part of the citus hook: holds queries on the coordinator while a worker has no primary.
#
# The shard locks of citus_update_node() and citus_pause_node_within_txn() hold only writes. But every distributed query
# locks pg_dist_node before it looks up an address, until its transaction ends. So a hold is an exclusive lock on that.
#
# The hold is one statement with a time limit, which goes on after `pause` has disconnected. It needs no controller.
# The address must change in its transaction, because the waiting queries get the lock first. A later run of the hook
# waits for the lock too, even before its first statement, so the hold reads that run's event from pg_stat_activity.

# An address may not fit into application_name, so its hash stands for it.
session_name() {
    local hash
    hash=$(printf %s "$PGREGENT_PRIMARY_HOST:$PGREGENT_PRIMARY_PORT" | sha256sum)
    echo "pgregent-citus $PGREGENT_EVENT $PGREGENT_EPOCH ${hash:0:16}"
}

MAY_HOLD="has_table_privilege('pg_catalog.pg_dist_node', 'UPDATE')"

# A hold also stalls new sessions. If those were the controllers' or the agents', the coordinator would seem to hang.
IS_MONITORED="(current_database() = 'postgres' OR EXISTS (SELECT FROM pg_stat_activity
    WHERE datname = current_database() AND application_name LIKE 'pgregent-probe/%'))"

# Nothing would end a hold that begins after its switchover has moved the primary, or was rolled back in a later epoch.
REFUSE_LATE_PAUSE="
    IF to_regclass('pgregent.citus_epochs') IS NOT NULL THEN
        PERFORM FROM pgregent.citus_epochs, (SELECT nodename || ':' || nodeport AS address $FIND_ROW) registered
            WHERE cluster = current_setting('pgregent.cluster') AND (epoch > own_epoch OR epoch = own_epoch
                AND address <> current_setting('pgregent.host') || ':' || current_setting('pgregent.port'));
        IF FOUND THEN
            RAISE SQLSTATE 'RG001';
        END IF;
    END IF;"

# The first block has its own transaction: two runs that both upgraded their lock would deadlock. The hold commits
# without a standby, for which it could wait forever. The run that ends it then commits synchronously.
HOLD="
SET statement_timeout = 0;
SET default_transaction_isolation = 'read committed';
UPDATE pg_settings SET setting = '0' WHERE name = 'client_connection_check_interval';
SET synchronous_commit = local;
SET lock_timeout = :patience_ms;
SET pgregent.limit_ms = :limit_ms;
DO \$\$
DECLARE
    own_epoch bigint := current_setting('pgregent.epoch');
BEGIN
    IF NOT EXISTS (SELECT $FIND_ROW AND groupid <> 0) THEN
        RAISE SQLSTATE 'RG002';
    ELSIF $IS_MONITORED THEN
        RAISE SQLSTATE 'RG003';
    ELSIF NOT $MAY_HOLD THEN
        RAISE SQLSTATE 'RG004';
    END IF;
    $REFUSE_LATE_PAUSE
END \$\$;
DO \$\$
DECLARE
    own_epoch bigint := current_setting('pgregent.epoch');
    expiry timestamptz := clock_timestamp() + current_setting('pgregent.limit_ms')::bigint * interval '1 ms';
    run record;
BEGIN
    LOCK pg_catalog.pg_dist_node IN ACCESS EXCLUSIVE MODE;
    $REFUSE_LATE_PAUSE
    RAISE INFO SQLSTATE 'RG000';
    WHILE clock_timestamp() < expiry LOOP
        PERFORM pg_sleep(0.02), pg_stat_clear_snapshot();
        FOR run IN
            SELECT pid, word[1] AS event, word[2]::bigint AS epoch, address
            FROM pg_stat_activity,
                regexp_match(application_name, '^pgregent-citus (pause|switch|resume|replicas) ([0-9]+) (.*)') word,
                unnest(string_to_array(current_setting('pgregent.addresses'), ' ')) address
            WHERE usename = session_user AND datname = current_database() AND wait_event_type = 'Lock'
                AND word[3] = left(encode(sha256(convert_to(address, 'UTF8')), 'hex'), 16)
            ORDER BY epoch DESC
        LOOP
            IF run.event = 'pause' AND run.epoch = own_epoch THEN
                PERFORM pg_cancel_backend(run.pid); -- Tells a repeated pause that the hold exists.
            ELSIF run.epoch >= own_epoch THEN
                PERFORM set_config('pgregent.epoch', run.epoch::text, true), set_config('pgregent.holding', 'on', true),
                    set_config('pgregent.host', substring(run.address FROM '(.*):'), true),
                    set_config('pgregent.port', substring(run.address FROM '[0-9]+\$'), true);
                $MOVE;
                RETURN;
            END IF;
        END LOOP;
    END LOOP;
    RAISE LOG 'pgregent: stopped holding queries: the switchover of % did not end in time',
        current_setting('pgregent.cluster');
END \$\$;"

warn_of_monitoring() { # DATABASE
    warn "queries in database $1 are not held during a switchover: pgregent monitors the coordinator through it."
}

pause() { # DATABASE
    local switchover_ms=${PGREGENT_SWITCHOVER_DEADLINE_MS:-45000}
    local patience_ms=$((${PGREGENT_DEADLINE_MS:-3000} * 8 / 10 + 1))
    # A promotion that has begun is not rolled back, and may end after the deadline.
    local limit_ms=$((switchover_ms + (switchover_ms < 15000 ? switchover_ms : 15000))) answer='' line output
    exec {output}< <(exec_psql "$1" "$HOLD" -v VERBOSITY=verbose -v patience_ms="$patience_ms" -v limit_ms="$limit_ms")
    while IFS= read -ru "$output" line; do
        if [[ $line == *' RG000: '* ]]; then
            kill "$!" 2>/dev/null || : # Unlike SIGINT, this cancels nothing.
            echo "holding queries in database $1 for up to $limit_ms ms"
            return 0
        fi
        answer+=${line:+$line$'\n'}
    done
    case $answer in
        *' RG002: '*) ;; # The coordinator's own cluster, or no Citus group.
        *' RG003: '*) warn_of_monitoring "$1" ;;
        *' RG004: '*) give_up "the user of CITUS_COORDINATOR needs UPDATE on pg_dist_node in database $1." ;;
        *' 57014: '*) echo "queries in database $1 are held already" ;;
        *' 55P03: '*)
            line="a transaction in database $1 on the Citus coordinator did not end within $patience_ms ms"
            [[ -n ${PGREGENT_PRIMARY_STOPPING:-} ]] || try_later "$line. End it, or raise switchover.pause_deadline."
            warn "$line, so queries are not held."
            ;;
        *) fail "$1" ;;
    esac
}
