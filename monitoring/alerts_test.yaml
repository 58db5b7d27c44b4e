# promtool test rules monitoring/alerts_test.yaml
# Unless a test says otherwise, all is well for ten minutes and then goes wrong on the leader, c1.
rule_files: [alerts.yaml]
evaluation_interval: 30s
tests:
  - name: PgregentNotScraped
    interval: 1m
    input_series:
      - series: pgregent_has_leader{job="pgregent",instance="c1"}
        values: 1x9 stale
    alert_rule_test:
      - {eval_time: 11m, alertname: PgregentNotScraped}
      - eval_time: 12m
        alertname: PgregentNotScraped
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: No pgregent controller reports metrics
              description: Check that pgregentd runs, and that Prometheus reaches api.listen.

  - name: PgregentNoLeader
    interval: 1m
    input_series:
      - series: pgregent_has_leader{job="pgregent",instance="c1"}
        values: 1x9 0x3
    alert_rule_test:
      - {eval_time: 10m30s, alertname: PgregentNoLeader}
      - eval_time: 11m
        alertname: PgregentNoLeader
        exp_alerts:
          - exp_labels: {severity: critical, job: pgregent}
            exp_annotations:
              summary: The controllers of pgregent have no leader
              description: Nothing fails over. Run "pgregent controller list", and start those that are down.

  - name: PgregentControllerDown
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_controllers{job="pgregent",instance="c1"}
        values: 3x9 3x7
      - series: pgregent_controllers_connected{job="pgregent",instance="c1"}
        values: 3x9 2x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentControllerDown}
      - eval_time: 15m
        alertname: PgregentControllerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent}
            exp_annotations:
              summary: A controller of pgregent is down
              description: Run "pgregent controller list", and start pgregentd where it is down.

  - name: PgregentDiskAlmostFull
    interval: 1m
    input_series:
      - series: pgregent_log_free_bytes{job="pgregent",instance="c1"}
        values: 1000000000x9 100000000x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentDiskAlmostFull}
      - eval_time: 15m
        alertname: PgregentDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, instance: c1}
            exp_annotations:
              summary: The disk of controller c1 is almost full
              description: Free space in its data_dir. A controller stops when it cannot write.

  - name: PgregentCertificateExpiring
    interval: 1m
    input_series:
      - series: pgregent_certificate_expiry_timestamp_seconds{job="pgregent",instance="c1"}
        values: 9000000x9 1000000x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentCertificateExpiring}
      - eval_time: 15m
        alertname: PgregentCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, instance: c1}
            exp_annotations:
              summary: The certificate of controller c1 expires within 30 days
              description: Run "pgregent rotate certificates" on the host that has the CA.

  - name: PgregentWritesBlocked
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x12
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="main",verdict="writes",state="no"}
        values: 0x9 1x2
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="sound",verdict="writes",state="yes"}
        values: 1x12
    alert_rule_test:
      - {eval_time: 10m, alertname: PgregentWritesBlocked}
      - eval_time: 10m30s
        alertname: PgregentWritesBlocked
        exp_alerts:
          - exp_labels: {severity: critical, job: pgregent, cluster: main}
            exp_annotations:
              summary: Cluster main accepts no writes
              description: Run "pgregent status main" for the cause.

  - name: PgregentClientsCannotWrite
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x12
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="main",verdict="writes",state="partly"}
        values: 0x9 1x2
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="sound",verdict="writes",state="yes"}
        values: 1x12
    alert_rule_test:
      - {eval_time: 10m, alertname: PgregentClientsCannotWrite}
      - eval_time: 10m30s
        alertname: PgregentClientsCannotWrite
        exp_alerts:
          - exp_labels: {severity: critical, job: pgregent, cluster: main}
            exp_annotations:
              summary: Some clients of main cannot write
              description: The primary is up. Run "pgregent status main" for the route and the cause.

  - name: PgregentWritesUnknown
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="main",verdict="writes",state="unknown"}
        values: 0x9 1x7
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="sound",verdict="writes",state="yes"}
        values: 1x17
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentWritesUnknown}
      - eval_time: 15m
        alertname: PgregentWritesUnknown
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: pgregent cannot tell whether clients of main can write
              description: Run "pgregent status main" for the reason.

  - name: PgregentPoolerDown
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x13
      - series: pgregent_frontend_up{job="pgregent",instance="c1",cluster="main",frontend="db1"}
        values: 1x13
      - series: pgregent_frontend_up{job="pgregent",instance="c1",cluster="main",frontend="db2"}
        values: 1x9 0x3
    alert_rule_test:
      - {eval_time: 11m30s, alertname: PgregentPoolerDown}
      - eval_time: 12m
        alertname: PgregentPoolerDown
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, frontend: db2}
            exp_annotations:
              summary: Pooler db2 of main serves no new clients
              description: Run "pgregent status main" for the cause.

  - name: PgregentPoolerListsStale
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x13
      - series: pgregent_pooler_lists_stale{job="pgregent",instance="c1",cluster="main",node="db1"}
        values: 0x13
      - series: pgregent_pooler_lists_stale{job="pgregent",instance="c1",cluster="main",node="db2"}
        values: 0x9 1x3
    alert_rule_test:
      - {eval_time: 11m30s, alertname: PgregentPoolerListsStale}
      - eval_time: 12m
        alertname: PgregentPoolerListsStale
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, node: db2}
            exp_annotations:
              summary: PgBouncer on db2 of main may admit clients whose access was revoked
              description: Run "pgregent status main" for the cause.

  - name: PgregentRecoveryStuck
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_recovering{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentRecoveryStuck}
      - eval_time: 15m
        alertname: PgregentRecoveryStuck
        exp_alerts:
          - exp_labels: {severity: critical, job: pgregent, cluster: main}
            exp_annotations:
              summary: A failover or switchover of main has not finished
              description: Run "pgregent explain main".

  - name: PgregentFailedOver
    interval: 1m
    input_series:
      - series: pgregent_last_failover_timestamp_seconds{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 600x20
      - series: pgregent_last_failover_timestamp_seconds{job="pgregent",instance="c2",cluster="main"}
        values: 0x9 600x20
    alert_rule_test:
      - {eval_time: 9m, alertname: PgregentFailedOver}
      - {eval_time: 26m, alertname: PgregentFailedOver}
      - eval_time: 10m
        alertname: PgregentFailedOver
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: Cluster main has failed over
              description: Run "pgregent history main" for the cause.

  - name: PgregentCannotFailOver
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="main",verdict="failover",state="yes"}
        values: 1x9 0x7
      - series: pgregent_paused{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 0x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentCannotFailOver}
      - eval_time: 15m
        alertname: PgregentCannotFailOver
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: Cluster main would not fail over
              description: Run "pgregent status main" for the reason.

  - name: PgregentSiteLossNoLongerSurvived
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x22
      - series: pgregent_site_loss_survived{job="pgregent",instance="c1",cluster="main",site="east"}
        values: 1x9 0x12
      - series: pgregent_site_loss_survived{job="pgregent",instance="c1",cluster="main",site="never"}
        values: 0x22
      - series: pgregent_site_loss_survived{job="pgregent",instance="c1",cluster="paused",site="east"}
        values: 1x9 0x12
      - series: pgregent_paused{job="pgregent",instance="c1",cluster="paused"}
        values: 0x9 1x12
    alert_rule_test:
      - {eval_time: 19m30s, alertname: PgregentSiteLossNoLongerSurvived}
      - eval_time: 20m
        alertname: PgregentSiteLossNoLongerSurvived
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, site: east}
            exp_annotations:
              summary: Cluster main would no longer survive the loss of site east
              description: Run "pgregent status main" for the reason.

  - name: PgregentDegraded
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x13
      - series: pgregent_wanted_acks{job="pgregent",instance="c1",cluster="main"}
        values: 1x9 1x3
      - series: pgregent_acks{job="pgregent",instance="c1",cluster="main"}
        values: 1x9 0x3
    alert_rule_test:
      - {eval_time: 10m30s, alertname: PgregentDegraded}
      - eval_time: 11m
        alertname: PgregentDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: Commits on main are less protected than specified
              description: Bring a standby back. Until then, losing the primary or its site may lose commits.

  - name: PgregentDegraded, with local standbys
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x13
      - series: pgregent_wanted_acks{job="pgregent",instance="c1",cluster="main"}
        values: 1x13
      - series: pgregent_acks{job="pgregent",instance="c1",cluster="main"}
        values: 1x13
      - series: pgregent_degraded{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x3
    alert_rule_test:
      - {eval_time: 10m30s, alertname: PgregentDegraded}
      - eval_time: 11m
        alertname: PgregentDegraded
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: Commits on main are less protected than specified
              description: Bring a standby back. Until then, losing the primary or its site may lose commits.

  - name: PgregentPaused
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x72
      - series: pgregent_paused{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x62
    alert_rule_test:
      - {eval_time: 69m30s, alertname: PgregentPaused}
      - eval_time: 70m
        alertname: PgregentPaused
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: Cluster main has been paused for over an hour
              description: Nothing fails over. Run "pgregent resume main".

  - name: PgregentError
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x22
      - series: pgregent_problems{job="pgregent",instance="c1",cluster="main",level="error"}
        values: 0x9 1x12
      - series: pgregent_problems{job="pgregent",instance="c1",cluster="main",level="warning"}
        values: 1x9 1x12
    alert_rule_test:
      - {eval_time: 19m30s, alertname: PgregentError}
      - eval_time: 20m
        alertname: PgregentError
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: Cluster main has a lasting error
              description: Run "pgregent status main".

  - name: PgregentHookFailing
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_failed_hooks{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentHookFailing}
      - eval_time: 15m
        alertname: PgregentHookFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: A hook of main fails
              description: Clients may reach the wrong server. Run "pgregent hooks main".

  - name: PgregentNodeDown
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x14
      - series: pgregent_node_up{job="pgregent",instance="c1",cluster="main",node="pg2"}
        values: 1x9 0x4
    alert_rule_test:
      - {eval_time: 11m30s, alertname: PgregentNodeDown}
      - eval_time: 12m
        alertname: PgregentNodeDown
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, node: pg2}
            exp_annotations:
              summary: Node pg2 of main is down
              description: Run "pgregent status main".

  - name: PgregentStandbyLagging
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_node_lag_seconds{job="pgregent",instance="c1",cluster="main",node="pg2"}
        values: 5x9 90x7
      - series: pgregent_node_delayed{job="pgregent",instance="c1",cluster="main",node="pg2"}
        values: 0x9 0x7
      - series: pgregent_node_lag_seconds{job="pgregent",instance="c1",cluster="main",node="late"}
        values: 3600x9 3600x7
      - series: pgregent_node_delayed{job="pgregent",instance="c1",cluster="main",node="late"}
        values: 1x9 1x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentStandbyLagging}
      - eval_time: 15m
        alertname: PgregentStandbyLagging
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, node: pg2}
            exp_annotations:
              summary: Standby pg2 of main is over a minute behind
              description: Look for slow storage or network, and for queries that block replay.

  - name: PgregentArchiveGap
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x12
      - series: pgregent_archive_gap_files{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 3x2
    alert_rule_test:
      - {eval_time: 9m30s, alertname: PgregentArchiveGap}
      - eval_time: 10m
        alertname: PgregentArchiveGap
        exp_alerts:
          - exp_labels: {severity: critical, job: pgregent, cluster: main}
            exp_annotations:
              summary: The WAL archive of main has a gap
              description: Take a base backup, then run "pgregent archive acknowledge main".

  - name: PgregentArchiveFailing
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_archive_failing{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentArchiveFailing}
      - eval_time: 15m
        alertname: PgregentArchiveFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: The primary of main cannot archive WAL
              description: Read the archive_command's errors in the PostgreSQL log.

  - name: PgregentBackupStale
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x27
      - series: pgregent_leader{job="pgregent",instance="c2"}
        values: 0x27
      - series: pgregent_backup_stale{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x17
      - series: pgregent_backup_stale{job="pgregent",instance="c2",cluster="main"}
        values: 1x27
    alert_rule_test:
      - {eval_time: 24m30s, alertname: PgregentBackupStale}
      - eval_time: 25m
        alertname: PgregentBackupStale
        exp_alerts:
          - exp_labels: {severity: critical, job: pgregent, cluster: main}
            exp_annotations:
              summary: Cluster main has no recent backup that can be restored
              description: Run "pgregent status main" for the cause, then "pgregent backup now main".

  - name: PgregentBackupUnproven
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_leader{job="pgregent",instance="c2"}
        values: 0x17
      - series: pgregent_backup_unproven{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x7
      - series: pgregent_backup_unproven{job="pgregent",instance="c2",cluster="main"}
        values: 1x17
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentBackupUnproven}
      - eval_time: 15m
        alertname: PgregentBackupUnproven
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: The test restore of main has failed or is overdue
              description: Run "pgregent status main" for the cause, then "pgregent backup prove main".

  - name: PgregentBackupFailing
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x42
      - series: pgregent_leader{job="pgregent",instance="c2"}
        values: 0x42
      - series: pgregent_backup_failing{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x32
      - series: pgregent_backup_failing{job="pgregent",instance="c2",cluster="main"}
        values: 1x42
    alert_rule_test:
      - {eval_time: 39m30s, alertname: PgregentBackupFailing}
      - eval_time: 40m
        alertname: PgregentBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: The backups of main fail, or its repository cannot be read
              description: Run "pgregent status main" for the cause.

  - name: PgregentConfigDrift
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x42
      - series: pgregent_config_drift{job="pgregent",instance="c1",cluster="main",node="pg2"}
        values: 0x9 2x32
    alert_rule_test:
      - {eval_time: 39m30s, alertname: PgregentConfigDrift}
      - eval_time: 40m
        alertname: PgregentConfigDrift
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, node: pg2}
            exp_annotations:
              summary: The settings of pg2 in main have drifted
              description: A failover could change them. Run "pgregent config diff main".

  - name: PgregentSlotLost
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x12
      - series: pgregent_slots_lost{job="pgregent",instance="c1",cluster="main"}
        values: 0x9 1x2
    alert_rule_test:
      - {eval_time: 9m30s, alertname: PgregentSlotLost}
      - eval_time: 10m
        alertname: PgregentSlotLost
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main}
            exp_annotations:
              summary: A promotion in main left a replication slot behind
              description: Its consumer has missed changes. "pgregent status main" names the slot.

  - name: PgregentSlotNotReady
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x27
      - series: pgregent_slot_ready{job="pgregent",instance="c1",cluster="main",node="pg2",slot="cdc"}
        values: 1x9 0x17
      - series: pgregent_slot_ready{job="pgregent",instance="c1",cluster="main",node="pg3",slot="cdc"}
        values: 1x9 1x17
    alert_rule_test:
      - {eval_time: 24m30s, alertname: PgregentSlotNotReady}
      - eval_time: 25m
        alertname: PgregentSlotNotReady
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, slot: cdc}
            exp_annotations:
              summary: Slot cdc of main may not survive a failover
              description: Run "pgregent status main" for the reason.

  - name: a follower that is cut off raises nothing
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x10
      - series: pgregent_leader{job="pgregent",instance="c2"}
        values: 0x10
      - series: pgregent_has_leader{job="pgregent",instance="c1"}
        values: 1x10
      - series: pgregent_has_leader{job="pgregent",instance="c2"}
        values: 0x10
      - series: pgregent_node_up{job="pgregent",instance="c1",cluster="main",node="pg2"}
        values: 1x10
      - series: pgregent_node_up{job="pgregent",instance="c2",cluster="main",node="pg2"}
        values: 0x10
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="main",verdict="failover",state="yes"}
        values: 1x10
      - series: pgregent_verdict{job="pgregent",instance="c2",cluster="main",verdict="failover",state="yes"}
        values: 0x10
      - series: pgregent_paused{job="pgregent",instance="c1",cluster="main"}
        values: 0x10
      - series: pgregent_paused{job="pgregent",instance="c2",cluster="main"}
        values: 0x10
    alert_rule_test:
      - {eval_time: 10m, alertname: PgregentNoLeader}
      - {eval_time: 10m, alertname: PgregentNodeDown}
      - {eval_time: 10m, alertname: PgregentCannotFailOver}

  - name: a pause is not reported as a lack of readiness
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x10
      - series: pgregent_verdict{job="pgregent",instance="c1",cluster="main",verdict="failover",state="yes"}
        values: 0x10
      - series: pgregent_paused{job="pgregent",instance="c1",cluster="main"}
        values: 1x10
    alert_rule_test:
      - {eval_time: 10m, alertname: PgregentCannotFailOver}

  - name: PgregentHostCertificateExpiring
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_node_certificate_expiry_timestamp_seconds{job="pgregent",instance="c1",cluster="main",node="pg2",certificate="server"}
        values: 9000000x9 2000000x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentHostCertificateExpiring}
      - eval_time: 15m
        alertname: PgregentHostCertificateExpiring
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, node: pg2}
            exp_annotations:
              summary: A certificate on pg2 of main expires within 30 days
              description: Run "pgregent rotate certificates" on the host that has the CA.

  - name: PgregentNodeDiskAlmostFull
    interval: 1m
    input_series:
      - series: pgregent_leader{job="pgregent",instance="c1"}
        values: 1x17
      - series: pgregent_node_disk_size_bytes{job="pgregent",instance="c1",cluster="main",node="db2"}
        values: 1000x17
      - series: pgregent_node_disk_free_bytes{job="pgregent",instance="c1",cluster="main",node="db2"}
        values: 100x9 99x7
    alert_rule_test:
      - {eval_time: 14m30s, alertname: PgregentNodeDiskAlmostFull}
      - eval_time: 15m
        alertname: PgregentNodeDiskAlmostFull
        exp_alerts:
          - exp_labels: {severity: warning, job: pgregent, cluster: main, node: db2}
            exp_annotations:
              summary: The data disk of db2 in main is over 90 % full
              description: Free space or enlarge it. The other nodes hold the same data, so a failover may not help.
