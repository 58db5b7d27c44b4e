# Prometheus alert rules for pgregent (docs/monitoring.md). They expect one job for each group of controllers.
# Most take the leader's view, because only the leader sees everything.
groups:
  - name: pgregent-controllers
    rules:
      - alert: PgregentNotScraped
        expr: absent(pgregent_has_leader)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No pgregent controller reports metrics
          description: Check that pgregentd runs, and that Prometheus reaches api.listen.

      - alert: PgregentNoLeader
        expr: max by (job) (pgregent_has_leader) == 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The controllers of {{ $labels.job }} have no leader
          description: Nothing fails over. Run "pgregent controller list", and start those that are down.

      - alert: PgregentControllerDown
        expr: >-
          max by (job) (pgregent_controllers - pgregent_controllers_connected
          and on (job, instance) pgregent_leader == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A controller of {{ $labels.job }} is down
          description: Run "pgregent controller list", and start pgregentd where it is down.

      - alert: PgregentDiskAlmostFull
        expr: pgregent_log_free_bytes < 256 * 1024 * 1024
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The disk of controller {{ $labels.instance }} is almost full
          description: Free space in its data_dir. A controller stops when it cannot write.

      - alert: PgregentCertificateExpiring
        expr: pgregent_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The certificate of controller {{ $labels.instance }} expires within 30 days
          description: Run "pgregent rotate certificates" on the host that has the CA.

  - name: pgregent-clusters
    rules:
      - alert: PgregentWritesBlocked
        expr: >-
          max by (job, cluster) (pgregent_verdict{verdict="writes",state="no"}
          and on (job, instance) pgregent_leader == 1) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} accepts no writes
          description: Run "pgregent status {{ $labels.cluster }}" for the cause.

      - alert: PgregentClientsCannotWrite
        expr: >-
          max by (job, cluster) (pgregent_verdict{verdict="writes",state="partly"}
          and on (job, instance) pgregent_leader == 1) == 1
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: Some clients of {{ $labels.cluster }} cannot write
          description: The primary is up. Run "pgregent status {{ $labels.cluster }}" for the route and the cause.

      - alert: PgregentWritesUnknown
        expr: >-
          max by (job, cluster) (pgregent_verdict{verdict="writes",state="unknown"}
          and on (job, instance) pgregent_leader == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: pgregent cannot tell whether clients of {{ $labels.cluster }} can write
          description: Run "pgregent status {{ $labels.cluster }}" for the reason.

      - alert: PgregentPoolerDown
        expr: >-
          max by (job, cluster, frontend) (pgregent_frontend_up
          and on (job, instance) pgregent_leader == 1) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Pooler {{ $labels.frontend }} of {{ $labels.cluster }} serves no new clients
          description: Run "pgregent status {{ $labels.cluster }}" for the cause.

      - alert: PgregentPoolerListsStale
        expr: >-
          max by (job, cluster, node) (pgregent_pooler_lists_stale
          and on (job, instance) pgregent_leader == 1) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: PgBouncer on {{ $labels.node }} of {{ $labels.cluster }} may admit clients whose access was revoked
          description: Run "pgregent status {{ $labels.cluster }}" for the cause.

      - alert: PgregentRecoveryStuck
        expr: max by (job, cluster) (pgregent_recovering and on (job, instance) pgregent_leader == 1) == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: A failover or switchover of {{ $labels.cluster }} has not finished
          description: Run "pgregent explain {{ $labels.cluster }}".

      - alert: PgregentFailedOver
        expr: time() - max by (job, cluster) (pgregent_last_failover_timestamp_seconds > 0) < 15 * 60
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} has failed over
          description: Run "pgregent history {{ $labels.cluster }}" for the cause.

      - alert: PgregentCannotFailOver
        expr: >-
          max by (job, cluster) ((pgregent_verdict{verdict="failover",state="yes"} + ignoring (verdict, state) pgregent_paused)
          and on (job, instance) pgregent_leader == 1) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} would not fail over
          description: Run "pgregent status {{ $labels.cluster }}" for the reason.

      # With only two sites, the loss of one is never survived, and that needs no alert.
      - alert: PgregentSiteLossNoLongerSurvived
        expr: >-
          max by (job, cluster, site) (pgregent_site_loss_survived and on (job, instance) pgregent_leader == 1) == 0
          and max by (job, cluster, site) (max_over_time(pgregent_site_loss_survived[1d])) == 1
          unless on (job, cluster) pgregent_paused == 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} would no longer survive the loss of site {{ $labels.site }}
          description: Run "pgregent status {{ $labels.cluster }}" for the reason.

      - alert: PgregentDegraded
        expr: >-
          max by (job, cluster) ((pgregent_degraded or pgregent_wanted_acks - pgregent_acks)
          and on (job, instance) pgregent_leader == 1) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: Commits on {{ $labels.cluster }} are less protected than specified
          description: Bring a standby back. Until then, losing the primary or its site may lose commits.

      - alert: PgregentPaused
        expr: max by (job, cluster) (pgregent_paused and on (job, instance) pgregent_leader == 1) == 1
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} has been paused for over an hour
          description: Nothing fails over. Run "pgregent resume {{ $labels.cluster }}".

      - alert: PgregentError
        expr: >-
          max by (job, cluster) (pgregent_problems{level="error"}
          and on (job, instance) pgregent_leader == 1) > 0
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Cluster {{ $labels.cluster }} has a lasting error
          description: Run "pgregent status {{ $labels.cluster }}".

      - alert: PgregentHookFailing
        expr: max by (job, cluster) (pgregent_failed_hooks and on (job, instance) pgregent_leader == 1) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A hook of {{ $labels.cluster }} fails
          description: Clients may reach the wrong server. Run "pgregent hooks {{ $labels.cluster }}".

      - alert: PgregentNodeDown
        expr: max by (job, cluster, node) (pgregent_node_up and on (job, instance) pgregent_leader == 1) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} of {{ $labels.cluster }} is down
          description: Run "pgregent status {{ $labels.cluster }}".

      - alert: PgregentStandbyLagging
        expr: >-
          max by (job, cluster, node) ((pgregent_node_lag_seconds unless pgregent_node_delayed == 1)
          and on (job, instance) pgregent_leader == 1) > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Standby {{ $labels.node }} of {{ $labels.cluster }} is over a minute behind
          description: Look for slow storage or network, and for queries that block replay.

      - alert: PgregentArchiveGap
        expr: max by (job, cluster) (pgregent_archive_gap_files and on (job, instance) pgregent_leader == 1) > 0
        labels: {severity: critical}
        annotations:
          summary: The WAL archive of {{ $labels.cluster }} has a gap
          description: Take a base backup, then run "pgregent archive acknowledge {{ $labels.cluster }}".

      - alert: PgregentArchiveFailing
        expr: max by (job, cluster) (pgregent_archive_failing and on (job, instance) pgregent_leader == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The primary of {{ $labels.cluster }} cannot archive WAL
          description: Read the archive_command's errors in the PostgreSQL log.

      - alert: PgregentBackupStale
        expr: max by (job, cluster) (pgregent_backup_stale and on (job, instance) pgregent_leader == 1) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Cluster {{ $labels.cluster }} has no recent backup that can be restored
          description: >-
            Run "pgregent status {{ $labels.cluster }}" for the cause, then "pgregent backup now {{ $labels.cluster }}".

      - alert: PgregentBackupUnproven
        expr: max by (job, cluster) (pgregent_backup_unproven and on (job, instance) pgregent_leader == 1) == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The test restore of {{ $labels.cluster }} has failed or is overdue
          description: >-
            Run "pgregent status {{ $labels.cluster }}" for the cause, then "pgregent backup prove {{ $labels.cluster }}".

      # A failed backup is repeated after 10 minutes.
      - alert: PgregentBackupFailing
        expr: max by (job, cluster) (pgregent_backup_failing and on (job, instance) pgregent_leader == 1) == 1
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The backups of {{ $labels.cluster }} fail, or its repository cannot be read
          description: Run "pgregent status {{ $labels.cluster }}" for the cause.

      - alert: PgregentConfigDrift
        expr: max by (job, cluster, node) (pgregent_config_drift and on (job, instance) pgregent_leader == 1) > 0
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The settings of {{ $labels.node }} in {{ $labels.cluster }} have drifted
          description: A failover could change them. Run "pgregent config diff {{ $labels.cluster }}".

      - alert: PgregentSlotLost
        expr: max by (job, cluster) (pgregent_slots_lost and on (job, instance) pgregent_leader == 1) > 0
        labels: {severity: warning}
        annotations:
          summary: A promotion in {{ $labels.cluster }} left a replication slot behind
          description: Its consumer has missed changes. "pgregent status {{ $labels.cluster }}" names the slot.

      - alert: PgregentSlotNotReady
        expr: min by (job, cluster, slot) (pgregent_slot_ready and on (job, instance) pgregent_leader == 1) == 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: Slot {{ $labels.slot }} of {{ $labels.cluster }} may not survive a failover
          description: Run "pgregent status {{ $labels.cluster }}" for the reason.

      - alert: PgregentHostCertificateExpiring
        expr: >-
          min by (job, cluster, node) (pgregent_node_certificate_expiry_timestamp_seconds
          and on (job, instance) pgregent_leader == 1) - time() < 30 * 86400
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: A certificate on {{ $labels.node }} of {{ $labels.cluster }} expires within 30 days
          description: Run "pgregent rotate certificates" on the host that has the CA.

      - alert: PgregentNodeDiskAlmostFull
        expr: >-
          min by (job, cluster, node) (pgregent_node_disk_free_bytes / pgregent_node_disk_size_bytes
          and on (job, instance) pgregent_leader == 1) < 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The data disk of {{ $labels.node }} in {{ $labels.cluster }} is over 90 % full
          description: Free space or enlarge it. The other nodes hold the same data, so a failover may not help.
