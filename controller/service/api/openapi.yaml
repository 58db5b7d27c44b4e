openapi: 3.0.3
info:
  title: pgregent
  version: "1"
  description: >-
    The HTTPS API of a pgregent controller. Any controller answers; followers forward to the leader.
    `x-certificate-role` names the client certificate that an operation needs: none, any of the group, or
    one with OU=operator. The arguments of a POST may be sent in the query string or in the body. Unknown
    values are null. Later releases may add members. While release 0.1.0 leads, newer members are missing.

paths:
  /livez:
    get:
      operationId: checkLive
      summary: This controller is running.
      x-certificate-role: none
      responses: &check
        "200": {$ref: "#/components/responses/Yes"}
        "503": {$ref: "#/components/responses/No"}
        default: &error {$ref: "#/components/responses/Error"}
  /readyz:
    get:
      operationId: checkReady
      summary: This controller is in touch with a leader.
      x-certificate-role: none
      responses: *check
  /leader:
    get:
      operationId: checkLeader
      summary: This controller is the leader.
      x-certificate-role: none
      responses: *check
  /metrics:
    get:
      operationId: getMetrics
      summary: This controller's metrics.
      x-certificate-role: none
      responses:
        "200":
          description: Prometheus's text format.
          content: {text/plain: {schema: {type: string}}}
        default: *error

  /v1/clusters/{cluster}/nodes/{node}/primary:
    get:
      operationId: checkPrimary
      summary: The node is the primary, and it answers.
      x-certificate-role: none
      parameters:
        - &cluster {name: cluster, in: path, required: true, schema: {type: string}}
        - &node {name: node, in: path, required: true, schema: {type: string}}
        - &min_lsn
          name: min_lsn
          in: query
          description: Pass only if the node has this LSN of the current timeline, such as 0/5000A18.
          schema: {type: string}
      responses: *check
  /v1/clusters/{cluster}/nodes/{node}/replica:
    get:
      operationId: checkReplica
      summary: The node is a standby that may serve reads.
      x-certificate-role: none
      parameters: &reader
        - *cluster
        - *node
        - name: lag
          in: query
          description: Pass only if the node is no further behind than this size or duration, such as 16MB or 10s.
          schema: {type: string}
        - *min_lsn
      responses: *check
  /v1/clusters/{cluster}/nodes/{node}/read-only:
    get:
      operationId: checkReadOnly
      summary: The node may serve reads, as the primary or a standby.
      x-certificate-role: none
      parameters: *reader
      responses: *check
  /v1/clusters/{cluster}/nodes/{node}/sync:
    get:
      operationId: checkSync
      summary: The node is a synchronous standby.
      x-certificate-role: none
      parameters: [*cluster, *node, *min_lsn]
      responses: *check
  /v1/clusters/{cluster}/nodes/{node}/async:
    get:
      operationId: checkAsync
      summary: The node is an asynchronous standby.
      x-certificate-role: none
      parameters: *reader
      responses: *check
  /v1/clusters/{cluster}/nodes/{node}/health:
    get:
      operationId: checkHealth
      summary: The node answers.
      x-certificate-role: none
      parameters: [*cluster, *node]
      responses: *check

  /v1/openapi.json:
    get:
      operationId: getDescription
      summary: This description.
      x-certificate-role: any
      responses:
        "200":
          description: OpenAPI 3.0.
          content: {application/json: {schema: {type: object}}}
        default: *error
  /v1/whoami:
    get:
      operationId: getCaller
      summary: The caller, as its certificate names it.
      x-certificate-role: any
      responses:
        "200":
          description: The caller.
          content: {application/json: {schema: {$ref: "#/components/schemas/Caller"}}}
        default: *error
  /v1/events:
    get:
      operationId: streamEvents
      summary: Follow the events of all clusters, or of one.
      x-certificate-role: any
      parameters:
        - {name: cluster, in: query, schema: {type: string}}
        - {name: after, in: query, description: Resume after the event with this id., schema: {type: string}}
        - {name: Last-Event-ID, in: header, description: Overrides `after`., schema: {type: string}}
      responses:
        "200":
          description: Server-sent events. The data of each is a StreamEvent, and its name is that event's type.
          content:
            text/event-stream:
              schema: {type: string}
              x-event-data: {$ref: "#/components/schemas/StreamEvent"}
        default: *error
  /v1/clusters:
    get:
      operationId: listClusters
      summary: The status of all clusters.
      x-certificate-role: any
      parameters:
        - &fresh {name: fresh, in: query, schema: {type: boolean},
                  description: "Repeat old measurements first, and wait up to 1.5 s for them."}
      responses:
        "200":
          description: One status for each cluster.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Cluster"}}}}
        default: *error
  /v1/clusters/{cluster}:
    get:
      operationId: getCluster
      summary: The status of a cluster.
      x-certificate-role: any
      parameters: [*cluster, *fresh]
      responses:
        "200":
          description: The status.
          content: {application/json: {schema: {$ref: "#/components/schemas/Cluster"}}}
        default: *error
  /v1/clusters/{cluster}/history:
    get:
      operationId: listRecoveries
      summary: Recent failovers and switchovers.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: Oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Recovery"}}}}
        default: *error
  /v1/clusters/{cluster}/history/{recovery}:
    get:
      operationId: getRecovery
      summary: One failover or switchover.
      x-certificate-role: any
      parameters: [*cluster, {name: recovery, in: path, required: true, schema: {type: string}}]
      responses:
        "200":
          description: Its cause, steps, WAL positions and hooks.
          content: {application/json: {schema: {$ref: "#/components/schemas/Recovery"}}}
        default: *error
  /v1/clusters/{cluster}/explain:
    get:
      operationId: explain
      summary: Why pgregent is, or is not, acting.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: The explanation.
          content: {application/json: {schema: {$ref: "#/components/schemas/Explanation"}}}
        default: *error
  /v1/clusters/{cluster}/hooks:
    get:
      operationId: listHookRuns
      summary: Recent runs of hooks.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: The newest run for each hook, event, epoch and node.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/HookRun"}}}}
        default: *error
  /v1/clusters/{cluster}/events:
    get:
      operationId: listNotices
      summary: The last 64 notable events.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: Oldest first.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Notice"}}}}
        default: *error
  /v1/clusters/{cluster}/spec:
    get:
      operationId: getSpecification
      summary: The specification in force.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: A file that can be applied.
          content: {application/json: {schema: {$ref: "#/components/schemas/Specification"}}}
        default: *error
  /v1/clusters/{cluster}/settings:
    get:
      operationId: getSettings
      summary: The declared settings and their history.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: The version on trial, or else the last good one.
          content: {application/json: {schema: {$ref: "#/components/schemas/DeclaredSettings"}}}
        default: *error
  /v1/controllers:
    get:
      operationId: listControllers
      summary: The group of controllers.
      x-certificate-role: any
      responses:
        "200":
          description: The group.
          content: {application/json: {schema: {$ref: "#/components/schemas/Group"}}}
        default: *error

  /v1/clusters/{cluster}/drift:
    get:
      operationId: getDrift
      summary: How the nodes' parameters and rules differ. The leader reads them anew.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: The differences.
          content: {application/json: {schema: {$ref: "#/components/schemas/Drift"}}}
        default: *error
  /v1/clusters/{cluster}/check:
    post:
      operationId: checkCluster
      summary: Check the prerequisites of a managed cluster.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: &checked
        "200":
          description: What was found.
          content: {application/json: {schema: {$ref: "#/components/schemas/Check"}}}
        default: *error
  /v1/check:
    post:
      operationId: checkSpecification
      summary: Check the prerequisites of a specification.
      x-certificate-role: operator
      parameters:
        - {name: file, in: query, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/yaml: {schema: {type: string, description: The specification.}}
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [specification]
              properties:
                specification: {type: string, description: The text of the file.}
                file: {type: string, description: "The name of the file, for error messages."}
      responses: *checked
  /v1/apply:
    post:
      operationId: apply
      summary: Apply a specification.
      x-certificate-role: operator
      parameters:
        - {name: file, in: query, schema: {type: string}}
        - {name: dry_run, in: query, schema: {type: boolean}}
        - {name: force, in: query, schema: {type: boolean}}
        - {name: take_over, in: query, schema: {type: string}}
        - {name: if_revision, in: query, schema: {type: string}}
        - {name: restart, in: query, schema: {type: boolean}}
        - {name: at, in: query, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/yaml: {schema: {type: string, description: The specification.}}
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [specification]
              properties:
                specification: {type: string, description: The text of the file.}
                file: {type: string, description: "The name of the file, for error messages."}
                dry_run: {type: boolean, description: Only show the changes and findings.}
                force: {type: boolean, description: Apply it even if the cluster could not fail over.}
                take_over: {type: string, description: The group of controllers whose stamps may be replaced.}
                if_revision:
                  type: string
                  description: Refuse unless this revision is in force. `none` requires a new cluster.
                restart: {type: boolean, description: Restart the servers whose new settings need it.}
                at: {type: string, format: date-time, description: Restart them at this time.}
      responses:
        "200":
          description: What changes.
          content: {application/json: {schema: {$ref: "#/components/schemas/Application"}}}
        default: *error
  /v1/clusters/{cluster}/settings/apply:
    post:
      operationId: applySettings
      summary: Replace the declared settings. Poll the cluster's `settings` for the outcome.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: file, in: query, schema: {type: string}}
        - {name: dry_run, in: query, schema: {type: boolean}}
        - {name: force, in: query, schema: {type: boolean}}
        - {name: if_version, in: query, schema: {type: integer}}
        - {name: restart, in: query, schema: {type: boolean}}
        - {name: at, in: query, schema: {type: string}}
      requestBody:
        required: true
        content:
          application/yaml: {schema: {type: string, description: The content of the section `postgresql`.}}
          application/json:
            schema:
              type: object
              additionalProperties: false
              required: [specification]
              properties:
                specification: {type: string, description: "The content of the section `postgresql`, as YAML or JSON."}
                file: {type: string, description: "The name of the file, for error messages."}
                dry_run: {type: boolean, description: Only have the nodes check it.}
                force: {type: boolean, description: Even if the rules lock clients out.}
                if_version: {type: integer, description: Refuse unless this `version` is declared.}
                restart: {type: boolean, description: Restart the servers whose new settings need it.}
                at: {type: string, format: date-time, description: Restart them at this time.}
      responses:
        "200":
          description: What changes on each node.
          content: {application/json: {schema: {$ref: "#/components/schemas/SettingsPlan"}}}
        default: *error
  /v1/clusters/{cluster}/forget:
    post:
      operationId: forget
      summary: Stop managing a cluster.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: release, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                release: {type: boolean, description: Restore plain PostgreSQL settings first.}
      responses: &reply
        "200":
          description: The request was carried out, or has started.
          content: {application/json: {schema: {$ref: "#/components/schemas/Reply"}}}
        default: *error
  /v1/clusters/{cluster}/switchover:
    post:
      operationId: switchover
      summary: Make another node the primary. Poll the history of `recovery` until it is `over`.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: to, in: query, schema: {type: string}}
        - {name: deadline, in: query, schema: {type: string}}
        - {name: dry_run, in: query, schema: {type: boolean}}
        - {name: skip_hooks, in: query, schema: {type: string}}
        - {name: at, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                to: {type: string, description: The new primary. The default is the best candidate.}
                deadline: {type: string, description: "Roll back after this duration, such as 30s."}
                dry_run: {type: boolean, description: "Only check that it is possible, and list what it would affect."}
                skip_hooks:
                  oneOf: [{type: string}, {type: array, items: {type: string}}]
                  description: "Hooks and frontends to leave out, separated by commas."
                at: {type: string, description: Schedule it for this RFC 3339 time instead.}
      responses: *reply
  /v1/clusters/{cluster}/switchover/cancel:
    post:
      operationId: cancelSwitchover
      summary: Cancel a switchover that is scheduled, or waits for its checkpoint.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *reply
  /v1/clusters/{cluster}/restart:
    post:
      operationId: restart
      summary: Start a rolling restart.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: node, in: query, schema: {type: string}}
        - {name: pending, in: query, schema: {type: boolean}}
        - {name: dry_run, in: query, schema: {type: boolean}}
        - {name: plan, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                node: {type: string, description: Restart only this node.}
                pending: {type: boolean, description: Restart only the nodes with a setting that needs it.}
                dry_run: {type: boolean, description: Only show the plan.}
                plan: {type: string, description: Refuse unless this `plan` of a dry run still holds.}
      responses:
        "200":
          description: The plan.
          content: {application/json: {schema: {$ref: "#/components/schemas/RestartPlan"}}}
        default: *error
  /v1/clusters/{cluster}/restart/cancel:
    post:
      operationId: cancelRestart
      summary: Cancel a rolling restart.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: &message
        "200":
          description: It was carried out.
          content: {application/json: {schema: {$ref: "#/components/schemas/Message"}}}
        default: *error
  /v1/clusters/{cluster}/stop:
    post:
      operationId: stopCluster
      summary: Pause the cluster and shut down all its servers. Poll its `shutdown` until that is `stopped` or has a failure.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *reply
  /v1/clusters/{cluster}/start:
    post:
      operationId: startCluster
      summary: Start the servers, and end the pause of a stop. Poll the cluster's `shutdown` until that is null or has a failure.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *reply
  /v1/clusters/{cluster}/archive/acknowledge:
    post:
      operationId: acknowledgeGap
      summary: Stop reporting a gap in the WAL archive.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *reply
  /v1/clusters/{cluster}/backups:
    get:
      operationId: listBackups
      summary: The newest 100 backups, as of the last survey of the repository.
      x-certificate-role: any
      parameters: [*cluster]
      responses:
        "200":
          description: Oldest first. Empty without a repository.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/Backup"}}}}
        default: *error
  /v1/clusters/{cluster}/backups/setup:
    post:
      operationId: setUpBackups
      summary: Test the repository from each node, and store it with the schedule. It changes no setting of PostgreSQL.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: repository, in: query, schema: {type: string}}
        - {name: source, in: query, schema: {type: string}}
        - {name: every, in: query, schema: {type: string}}
        - {name: at, in: query, schema: {type: string}}
        - {name: time_zone, in: query, schema: {type: string}}
        - {name: full_every, in: query, schema: {type: string}}
        - {name: prove_every, in: query, schema: {type: string}}
        - {name: force, in: query, schema: {type: boolean}}
        - {name: dry_run, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                repository:
                  type: string
                  description: "The id of a definition that an agent has. The default is the one in use."
                source: {type: string, description: "With `repository`. A node whose agent has its definition."}
                every:
                  type: string
                  description: "The interval of backups, such as 24h; at least 10s. 0 means only on request."
                at:
                  type: string
                  description: An RFC 3339 time at which a backup is due. The others are whole intervals from it.
                time_zone:
                  type: string
                  description: "With `at`. A zone such as Europe/Berlin, by whose clocks the intervals count. The default is UTC."
                full_every: {type: string, description: The interval of full backups.}
                prove_every:
                  type: string
                  description: The interval of test restores; at least 10s. 0 means only on request.
                force:
                  type: boolean
                  description: "Even if a node has its own archive_command, or the stanza is from before a major upgrade."
                dry_run: {type: boolean, description: Only test the repository.}
      responses:
        "200":
          description: The repository and the schedule. What was not given stays as it was.
          content: {application/json: {schema: {$ref: "#/components/schemas/BackupSetup"}}}
        default: *error
  /v1/clusters/{cluster}/backups/run:
    post:
      operationId: runBackupTask
      summary: Ask for a backup, a test restore or a survey of the repository. Poll the cluster's `backups.last`.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: task, in: query, schema: {type: string}}
        - {name: full, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                task: {type: string, description: "One of backup, proof and survey. The default is backup."}
                full: {type: boolean, description: Make the next backup a full one.}
      responses:
        "200":
          description: The request is stored.
          content:
            application/json:
              schema:
                type: object
                required: [after]
                properties:
                  after: {type: integer, description: The task has ended when its `id` in `last` is at least this.}
        default: *error
  /v1/clusters/{cluster}/backups/off:
    post:
      operationId: stopBackups
      summary: Drop the schedule, and forget the repository. It changes no setting of PostgreSQL, and deletes no backup.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: &stored
        "200":
          description: The request is stored. The answer is an empty object.
          content: {application/json: {schema: {type: object}}}
        default: *error
  /v1/clusters/{cluster}/restore:
    post:
      operationId: restoreCluster
      summary: Begin to restore a copy on one node, in place of any earlier copy. Poll the cluster's `restore`.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: target, in: query, schema: {type: string}}
        - {name: beside, in: query, schema: {type: boolean}}
        - {name: node, in: query, schema: {type: string}}
        - {name: backup, in: query, schema: {type: string}}
        - {name: timeline, in: query, schema: {type: integer}}
        - {name: repository, in: query, schema: {type: string}}
        - {name: source, in: query, schema: {type: string}}
        - {name: confirmed, in: query, schema: {type: boolean}}
        - {name: force, in: query, schema: {type: boolean}}
        - {name: dry_run, in: query, schema: {type: boolean}}
        - {name: in_place, in: query, schema: {type: boolean}}
        - {name: staging, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                target:
                  type: string
                  description: "A time with its zone, an LSN, name:RESTORE_POINT or latest. It is required."
                beside:
                  type: boolean
                  description: "Only start a read-only copy, which never replaces the cluster's data."
                node: {type: string, description: Where to make the copy. The default is a standby.}
                backup: {type: string, description: "The `label` of the backup to start from."}
                timeline:
                  type: integer
                  description: The timeline to follow. The default is the one that the cluster was on at the target.
                repository:
                  type: string
                  description: "The id of a definition that an agent has. The default is the one in use."
                source: {type: string, description: "With `repository`. A node whose agent has its definition."}
                confirmed: {type: boolean, description: Replace the cluster's data as soon as the copy is ready.}
                force: {type: boolean, description: "Even if the backups are those of another cluster, which is gone."}
                dry_run: {type: boolean, description: Only check that the target can be restored.}
                in_place:
                  type: boolean
                  description: "Stop the cluster and overwrite its data, which is not kept. It needs `confirmed`."
                staging:
                  type: boolean
                  description: "Fill this cluster from another cluster's `repository`, which is only read."
      responses:
        "200":
          description: The plan.
          content: {application/json: {schema: {$ref: "#/components/schemas/RestorePlan"}}}
        default: *error
  /v1/clusters/{cluster}/restore/confirm:
    post:
      operationId: confirmRestore
      summary: Let the copy replace the cluster's data once it is ready.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: id, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                id: {type: string, description: "Refuse unless this is the `id` of the cluster's `restore`."}
      responses: *stored
  /v1/clusters/{cluster}/restore/cancel:
    post:
      operationId: cancelRestore
      summary: Remove the copy, or dismiss a failure. A replacement can be cancelled only while it fails on a standby.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *stored
  /v1/clusters/{cluster}/restore/release:
    post:
      operationId: releaseKeptData
      summary: Delete the data that restores have kept, on each node whose agent answers.
      x-certificate-role: operator
      parameters: [*cluster]
      responses:
        "200":
          description: What was deleted.
          content:
            application/json:
              schema:
                type: object
                required: [released]
                properties:
                  released: {type: array, items: {$ref: "#/components/schemas/KeptData"}}
        default: *error
  /v1/clusters/{cluster}/discarded/delete:
    post:
      operationId: deleteDiscardedData
      summary: Delete the data that repairs of a node have set aside, with the commits that only it has.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: node, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                node: {type: string, description: The node that keeps it. It is required.}
      responses:
        "200":
          description: What is being deleted.
          content:
            application/json:
              schema:
                type: object
                required: [released]
                properties:
                  released: {type: array, items: {$ref: "#/components/schemas/KeptData"}}
        default: *error
  /v1/clusters/{cluster}/upgrade:
    post:
      operationId: upgradeCluster
      summary: Begin an upgrade to another major release of PostgreSQL. Poll the cluster's `upgrade`.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: to, in: query, schema: {type: string}}
        - {name: keep, in: query, schema: {type: string}}
        - {name: accept_loss, in: query, schema: {type: boolean}}
        - {name: confirmed, in: query, schema: {type: boolean}}
        - {name: dry_run, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                to: {type: string, description: "The new release, such as 18. It is required."}
                keep: {type: string, description: "The standby that stays on the old release, or `none`."}
                accept_loss: {type: boolean, description: Even if slots or the progress of subscriptions are lost.}
                confirmed: {type: boolean, description: Pause the clients as soon as the checks have passed.}
                dry_run: {type: boolean, description: Only check and rehearse.}
      responses: &upgrade
        "200":
          description: The order is stored.
          content:
            application/json:
              schema:
                type: object
                required: [id]
                properties:
                  id: {type: integer, description: "As in the cluster's `upgrade`."}
        default: *error
  /v1/clusters/{cluster}/upgrade/confirm:
    post:
      operationId: confirmUpgrade
      summary: Let an upgrade that is `ready` pause the clients.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *upgrade
  /v1/clusters/{cluster}/upgrade/cancel:
    post:
      operationId: cancelUpgrade
      summary: Stay on the old release, or dismiss a failure.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *upgrade
  /v1/clusters/{cluster}/upgrade/revert:
    post:
      operationId: revertUpgrade
      summary: Return to the kept standby, and discard every commit since the upgrade.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *upgrade
  /v1/clusters/{cluster}/upgrade/finish:
    post:
      operationId: finishUpgrade
      summary: Delete the data of the release that the cluster does not run.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *upgrade
  /v1/clusters/{cluster}/passwords/rotate:
    post:
      operationId: rotatePasswords
      summary: Begin to change pgregent's passwords. Poll the cluster's `passwords` until its `step` is `done`.
      x-certificate-role: operator
      parameters: [*cluster]
      responses:
        "200":
          description: The rotation has begun, or was unfinished.
          content:
            application/json:
              schema:
                type: object
                required: [generation]
                properties:
                  generation: {type: integer, description: "As in the cluster's `passwords`."}
        default: *error
  /v1/clusters/{cluster}/failover:
    post:
      operationId: failover
      summary: Replace a failed primary. Poll the history of `recovery` until it is `over`.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: to, in: query, schema: {type: string}}
        - {name: accept_data_loss, in: query, schema: {type: boolean}}
        - {name: committed_epoch, in: query, schema: {type: integer}}
        - {name: keeps, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                to: {type: string, description: The new primary. The default is the best candidate.}
                accept_data_loss: {type: boolean, description: Promote even if acknowledged commits may be lost.}
                committed_epoch: {type: integer, description: Refuse if the primary has changed since this epoch.}
                keeps: {type: string, description: Refuse if less WAL would survive than this LSN from `explain`.}
      responses: *reply
  /v1/clusters/{cluster}/pause:
    post:
      operationId: pause
      summary: Suspend failover and repairs.
      x-certificate-role: operator
      parameters:
        - *cluster
        - {name: reason, in: query, schema: {type: string}}
        - {name: for, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                reason: {type: string, description: Why. It is required.}
                for: {type: string, description: "Resume after this duration, such as 30min."}
      responses: *reply
  /v1/clusters/{cluster}/resume:
    post:
      operationId: resume
      summary: End a pause.
      x-certificate-role: operator
      parameters: [*cluster]
      responses: *reply
  /v1/clusters/{cluster}/nodes/{node}/rejoin:
    post:
      operationId: rejoin
      summary: Rewind a node and let it follow the primary.
      x-certificate-role: operator
      parameters: [*cluster, *node]
      responses: *reply
  /v1/clusters/{cluster}/nodes/{node}/reclone:
    post:
      operationId: reclone
      summary: Replace a node's data with a new base backup.
      x-certificate-role: operator
      parameters: [*cluster, *node]
      responses: *reply
  /v1/clusters/{cluster}/nodes/{node}/fence:
    post:
      operationId: fence
      summary: Keep clients off a node.
      x-certificate-role: operator
      parameters: [*cluster, *node]
      responses: *reply
  /v1/clusters/{cluster}/nodes/{node}/unfence:
    post:
      operationId: unfence
      summary: Undo a fence.
      x-certificate-role: operator
      parameters: [*cluster, *node]
      responses: *reply
  /v1/clusters/{cluster}/nodes/{node}/drain:
    post:
      operationId: drain
      summary: Exclude a standby from the synchronous set and from promotion.
      x-certificate-role: operator
      parameters:
        - *cluster
        - *node
        - {name: undo, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                undo: {type: boolean, description: Return it to service.}
      responses: *reply
  /v1/clusters/{cluster}/hooks/{hook}/run:
    post:
      operationId: runHook
      summary: Run a hook.
      x-certificate-role: operator
      parameters:
        - *cluster
        - &hook {name: hook, in: path, required: true, schema: {type: string}}
        - {name: event, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                event: {type: string, description: "One of switch, resume, replicas and notify. It is required."}
      responses: *reply
  /v1/clusters/{cluster}/hooks/{hook}/retry:
    post:
      operationId: retryHook
      summary: Retry a failed hook.
      x-certificate-role: operator
      parameters: [*cluster, *hook]
      responses: *reply

  /v1/controllers/{controller}/add:
    post:
      operationId: addController
      summary: Add a running controller with an empty data_dir to the group.
      x-certificate-role: operator
      parameters:
        - &controller {name: controller, in: path, required: true, schema: {type: string}}
        - {name: peer, in: query, schema: {type: string}}
        - {name: api, in: query, schema: {type: string}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                peer: {type: string, description: "Its address for other controllers, as host:port. It is required."}
                api: {type: string, description: "The address of its API, as host:port. It is required."}
      responses: *message
  /v1/controllers/{controller}/remove:
    post:
      operationId: removeController
      summary: Remove a controller from the group.
      x-certificate-role: operator
      parameters: [*controller]
      responses: *message
  /v1/controllers/{controller}/transfer:
    post:
      operationId: transferTo
      summary: Make this controller the leader.
      x-certificate-role: operator
      parameters: [*controller]
      responses: *message
  /v1/controllers/transfer:
    post:
      operationId: transfer
      summary: Make the most up-to-date follower the leader.
      x-certificate-role: operator
      responses: *message

  /v1/revocations:
    get:
      operationId: listRevocations
      summary: The removed hosts whose certificates are refused.
      x-certificate-role: any
      responses: &revocations
        "200":
          description: The list that is now in force.
          content: {application/json: {schema: {$ref: "#/components/schemas/Revocations"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/revocations/{host}/add:
    post:
      operationId: revoke
      summary: Refuse all certificates that have been issued for this name. No node or controller may have it.
      x-certificate-role: operator
      parameters:
        - &host {name: host, in: path, required: true, schema: {type: string}}
      responses: *revocations
  /v1/revocations/{host}/restore:
    post:
      operationId: restore
      summary: Accept the certificates for this name again that were issued since a given time.
      x-certificate-role: operator
      parameters:
        - *host
        - {name: issued_since, in: query, schema: {type: integer}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                issued_since: {type: integer, description: Seconds since 1970. It is required.}
      responses: *revocations

  /v1/clusters/{cluster}/hosts:
    get:
      operationId: listAdmittedHosts
      summary: The hosts outside the network of "pgregent init" that the agents keep lines in pg_hba.conf for.
      x-certificate-role: any
      parameters: [*cluster]
      responses: &admitted
        "200":
          description: The list that is now in force.
          content: {application/json: {schema: {$ref: "#/components/schemas/AdmittedHosts"}}}
        default: {$ref: "#/components/responses/Error"}
  /v1/clusters/{cluster}/hosts/{host}/admit:
    post:
      operationId: admitHost
      summary: Admit one host to every node, until its certificates are revoked.
      x-certificate-role: operator
      parameters:
        - *cluster
        - *host
        - {name: address, in: query, schema: {type: string}}
        - {name: witness, in: query, schema: {type: boolean}}
      requestBody:
        content:
          application/json:
            schema:
              type: object
              additionalProperties: false
              properties:
                address: {type: string, description: Its IP address. It is required.}
                witness: {type: boolean, description: Admit only the roles of a controller.}
      responses: *admitted
  /v1/certificates:
    post:
      operationId: renewWitness
      summary: Pass a message of "pgregent rotate certificates" to root on this controller's host, which is a witness.
      x-certificate-role: operator
      requestBody:
        content: {application/json: {schema: {type: object}}}
      responses:
        "200":
          description: Root's answer. Both are only for that command.
          content: {application/json: {schema: {type: object}}}
        default: {$ref: "#/components/responses/Error"}

components:
  responses:
    "Yes":
      description: The check passes. Without a leader, the header Pgregent-Stale gives the answer's age in seconds.
      content: {text/plain: {schema: {type: string}}}
    "No":
      description: The check fails, or the controller does not know the cluster yet.
      content:
        text/plain: {schema: {type: string}}
        application/json: {schema: {$ref: "#/components/schemas/Error"}}
    Error:
      description: 409 (refused) and 503 (no leader) changed nothing. After 504 the outcome is unknown.
      content: {application/json: {schema: {$ref: "#/components/schemas/Error"}}}

  schemas:
    Revocations:
      type: object
      required: [revocations]
      properties:
        revocations:
          type: array
          items:
            type: object
            required: [name, issued_until]
            properties:
              name: {type: string, description: The common name of the certificates.}
              issued_until: {type: integer, description: Seconds since 1970. Later certificates are accepted.}
    AdmittedHosts:
      type: object
      required: [hosts]
      properties:
        hosts:
          type: array
          items:
            type: object
            required: [name, address, witness, admitted]
            properties:
              name: {type: string}
              address: {type: string}
              witness: {type: boolean}
              admitted: {type: boolean, description: False once its certificates are revoked.}
    Text: {type: string, nullable: true}
    Time: {type: string, format: date-time, nullable: true, example: "2026-01-31T03:12:45.120Z"}
    Lsn: {type: string, pattern: "^[0-9A-F]+/[0-9A-F]+$", nullable: true, example: 0/5000A18}
    Names: {type: array, items: {type: string}}
    Health: {type: string, enum: [up, suspect, down, hung, unknown]}
    Phase:
      type: string
      enum: [steady, failover, switchover, paused, degraded, not-ready]
      description: A cluster is degraded if commits wait for fewer standbys than specified, or for local ones.
    Kind: {type: string, enum: [failover, switchover]}
    Step:
      type: string
      enum: [begun, revoked, chosen, promoting, promoted, committed, closed]
      description: From `committed` on, the new primary accepts commits.
    HookEvent:
      type: string
      enum: [check, veto, fence, pause, resume, switch, replicas, demote, start, rejoin, reclone, notify]
    HookState: {type: string, enum: [done, retrying, failed], description: A failed hook is not retried.}

    Error:
      type: object
      required: [code, message, node, reason_code, subject, detail, hint]
      properties:
        code: {type: string, description: "A name such as INVALID, REJECTED, NOT_FOUND, REFUSED or NOT_LEADER."}
        message: {type: string}
        node: {$ref: "#/components/schemas/Text"}
        reason_code: {type: string, nullable: true, description: "The cause, for programs. Null for most malformed requests."}
        subject: {$ref: "#/components/schemas/Text"}
        detail: {$ref: "#/components/schemas/Text"}
        hint: {$ref: "#/components/schemas/Text"}

    Message:
      type: object
      required: [message]
      properties:
        message: {type: string}

    Reply:
      type: object
      required: [message, recovery]
      properties:
        message: {type: string}
        recovery: {type: integer, nullable: true, description: The id of the failover or switchover that has started.}
        warning:
          type: object
          nullable: true
          description: A side effect of the accepted request.
          required: [reason_code, subject, message, detail, hint]
          properties:
            reason_code: {type: string}
            subject: {$ref: "#/components/schemas/Text"}
            message: {type: string}
            detail: {$ref: "#/components/schemas/Text"}
            hint: {$ref: "#/components/schemas/Text"}
        candidate: {type: string, description: Only from the dry run of a switchover. The node that would be promoted.}
        problems:
          type: array
          items: {$ref: "#/components/schemas/Impact"}
          description: Only from the dry run of a switchover. What it would interrupt or leave behind.

    Impact:
      type: object
      required: [kind, level, node, message, detail, hint]
      properties:
        kind:
          type: string
          enum: [start, hook, check, pending_restart, backup, dump, transaction, prepared_transaction, slot,
                 unlogged_table, capacity, impaired, drift, unknown]
        level: {type: string, enum: [warning, notice]}
        reason_code: {$ref: "#/components/schemas/Text"}
        subject: {$ref: "#/components/schemas/Text"}
        node: {$ref: "#/components/schemas/Text"}
        message: {type: string}
        detail: {$ref: "#/components/schemas/Text"}
        hint: {type: string}

    Caller:
      type: object
      required: [name, role, controller]
      properties:
        name: {$ref: "#/components/schemas/Text"}
        role: {type: string, enum: [operator, viewer, controller]}
        controller: {type: string, nullable: true, description: The controller that answered.}

    StreamEvent:
      type: object
      required: [id, type, time, cluster, epoch, primary, host, port, recovery, what]
      properties:
        id: {type: string, description: The same on every controller. Treat it as opaque.}
        type: {type: string, enum: [primary, recovery, notice, forgotten, state, missed]}
        time: {$ref: "#/components/schemas/Time"}
        cluster: {type: string, nullable: true, description: "Null for `missed`, like the members below."}
        epoch: {type: integer, nullable: true}
        primary: {type: string, nullable: true, description: The last committed primary.}
        host: {$ref: "#/components/schemas/Text"}
        port: {type: integer, nullable: true}
        recovery: {$ref: "#/components/schemas/RecoveryState"}
        what: {type: string, description: A sentence for people.}

    Notice:
      type: object
      required: [version, time, what]
      properties:
        version: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        what: {type: string}

    Cluster:
      type: object
      required: [cluster, epoch, committed_epoch, phase, primary, leader, term, rule, failover_ready, nodes, hooks,
                 recovery, warnings, writes, busy, pause, problems, controllers, poolers, verdicts, measurements]
      properties:
        cluster: {type: string}
        epoch: {type: integer, description: It rises with each attempt at a failover or switchover.}
        committed_epoch: {type: integer, description: The epoch that established the primary.}
        phase: {$ref: "#/components/schemas/Phase"}
        primary: {type: string, nullable: true, description: "During a recovery, the candidate once it is chosen."}
        leader: {$ref: "#/components/schemas/Text"}
        term: {type: integer}
        rule: {$ref: "#/components/schemas/Rule"}
        failover_ready: {$ref: "#/components/schemas/Readiness"}
        nodes: {type: array, items: {$ref: "#/components/schemas/Node"}}
        hooks: {type: array, items: {$ref: "#/components/schemas/LastHookRun"}}
        recovery: {$ref: "#/components/schemas/RecoveryState"}
        warnings: {type: array, items: {type: string}, description: "Some of the problems, each as one line."}
        writes: {$ref: "#/components/schemas/Writes"}
        busy: {type: boolean, description: "The leader is changing a server, repairs aside."}
        pause: {$ref: "#/components/schemas/Pause"}
        problems:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: Each cause is followed by its consequences. Groups with an error come first.
        controllers: {type: array, items: {$ref: "#/components/schemas/Controller"}}
        poolers: {type: array, items: {$ref: "#/components/schemas/Pooler"}}
        sites:
          type: array
          items: {$ref: "#/components/schemas/Site"}
          description: Missing unless a node has a site.
        path: {$ref: "#/components/schemas/Path"}
        direct_route: {$ref: "#/components/schemas/DirectRoute"}
        slots:
          type: array
          nullable: true
          items: {$ref: "#/components/schemas/Slot"}
          description: The replication slots of outside consumers. Only the leader knows them.
        standby_slots:
          type: array
          nullable: true
          description: The slots on standbys that are neither pgregent's nor copies. Only the leader knows them.
          items:
            type: object
            required: [name, node]
            properties:
              name: {type: string}
              node: {type: string}
        consumers_wait_for:
          type: array
          nullable: true
          items: {type: string}
          description: The standbys that must have WAL before logical consumers get it. Null if they do not wait.
        archive: {$ref: "#/components/schemas/Archive"}
        backups: {$ref: "#/components/schemas/Backups"}
        restore: {$ref: "#/components/schemas/Restore"}
        upgrade: {$ref: "#/components/schemas/Upgrade"}
        kept_data:
          type: array
          items: {$ref: "#/components/schemas/KeptData"}
          description: The data from before restores and repairs, on the nodes whose agent answers the leader.
        restart: {$ref: "#/components/schemas/Restart"}
        scheduled_switchover: {$ref: "#/components/schemas/ScheduledSwitchover"}
        preferred_site: {$ref: "#/components/schemas/PreferredSite"}
        shutdown: {$ref: "#/components/schemas/Shutdown"}
        settings: {$ref: "#/components/schemas/SettingsProgress"}
        passwords: {$ref: "#/components/schemas/Passwords"}
        verdicts:
          type: object
          description: The first three lines of `pgregent status`.
          required: [writes, protection, failover]
          properties:
            writes: {$ref: "#/components/schemas/Verdict"}
            protection: {$ref: "#/components/schemas/Verdict"}
            failover: {$ref: "#/components/schemas/Verdict"}
        measurements: {type: array, items: {$ref: "#/components/schemas/Measurement"}}

    Verdict:
      type: object
      required: [state, reason]
      properties:
        state: {type: string, enum: ["yes", partly, "no", unknown]}
        reason: {type: string}

    Measurement:
      type: object
      required: [source, subject, description, state, time, expires, verdict]
      properties:
        source: {type: string, description: "Such as check, pooler or agent. Later releases may add more."}
        subject: {$ref: "#/components/schemas/Text"}
        description: {type: string}
        state: {type: string, enum: [current, unknown]}
        time: {$ref: "#/components/schemas/Time"}
        expires: {$ref: "#/components/schemas/Time"}
        verdict: {type: string, nullable: true, description: The member of `verdicts` that rests on it.}

    Node:
      type: object
      required: [name, host, port, role, health, timeline, receive_lsn, replay_lsn, lag_bytes, sync, reachable,
                 streaming, drained, duty, duty_why, repair, site, delayed, upstream]
      properties:
        name: {type: string}
        host: {type: string}
        port: {type: integer}
        role: {type: string, enum: [primary, standby, down, unknown, fenced, quarantined]}
        health: {$ref: "#/components/schemas/Health"}
        timeline: {type: integer, nullable: true}
        receive_lsn: {$ref: "#/components/schemas/Lsn"}
        replay_lsn: {$ref: "#/components/schemas/Lsn"}
        lag_bytes: {type: integer, nullable: true, description: WAL that it has yet to replay.}
        sync: {type: boolean, description: It is in the synchronous set.}
        reachable: {type: boolean}
        stalled: {type: boolean, description: "It answers, but new sessions fail or wait."}
        streaming: {type: boolean}
        drained: {type: boolean}
        duty: {type: string, enum: [none, rejoin, reclone], description: The repair that it needs.}
        duty_why: {$ref: "#/components/schemas/Text"}
        repair: {type: string, nullable: true, enum: [waiting, running, retrying, failed, null]}
        held: {type: boolean, description: "Its repair would discard commits, and waits for an operator."}
        site: {$ref: "#/components/schemas/Text"}
        delayed: {type: boolean, description: It has a recovery_min_apply_delay.}
        upstream: {type: string, nullable: true, description: The node that it streams from.}
        lag_seconds: {type: number, nullable: true, description: How far its replay is behind. Null on the primary.}
        readable: {type: boolean, description: The frontends send it readers.}
        impaired: {type: boolean, description: 'It lacks data, or would delay a failover.'}
        unverified: {type: boolean, description: Its new files have yet to be compared with the primary's.}
        settings_version:
          type: integer
          nullable: true
          description: Of the declared settings in its files. Null if nothing is declared, or its agent is silent.
        pending_restart:
          type: array
          items: {type: string}
          description: Settings that take effect at its next restart.
        agent: {$ref: "#/components/schemas/Agent"}
        progress: {$ref: "#/components/schemas/Progress"}

    Agent:
      type: object
      description: "Only from the leader, for a node with an agent."
      required: [reachable, version]
      properties:
        reachable: {type: boolean}
        version: {$ref: "#/components/schemas/Text"}
        server:
          type: object
          description: "Only while the server is being stopped on purpose, was stopped so, or has crashed."
          required: [state, reason]
          properties:
            state: {type: string, enum: [stopping, stopped, crashed, starting, failed]}
            reason: {$ref: "#/components/schemas/Text"}
        pooler:
          type: object
          description: "Only if the agent guards a PgBouncer."
          required: [state, reason]
          properties:
            state: {type: string, enum: [open, closed, down]}
            reason: {$ref: "#/components/schemas/Text"}
        vip:
          type: object
          description: "Only if the host is set up for a virtual address."
          required: [address, state, reason]
          properties:
            address: {type: string}
            state: {type: string, enum: [held, ready, outside, unavailable]}
            reason: {$ref: "#/components/schemas/Text"}

    Progress:
      type: object
      description: "Only from the leader, while an agent repairs the node."
      required: [operation, phase, bytes, total_bytes, bytes_per_second, remaining_seconds]
      properties:
        operation: {type: string, enum: [clone, rewind]}
        phase: {type: string, enum: [checkpoint, copying, restoring, rewinding, installing, starting, verifying]}
        bytes: {type: integer}
        total_bytes: {type: integer, nullable: true}
        bytes_per_second: {type: integer}
        remaining_seconds: {type: integer, nullable: true}
        reason:
          type: string
          description: Why the agent has chosen this kind of repair.
          enum: [diverged, backup_is_faster, clone_is_faster, no_room, no_backup, backup_unusable]

    Rule:
      type: object
      nullable: true
      description: The synchronous set that pgregent has chosen.
      required: [number, method, acks, names, list, in_force]
      properties:
        number: {type: integer}
        method: {type: string, enum: [any, first]}
        acks: {type: integer, description: How many of the standbys each commit waits for.}
        names: {$ref: "#/components/schemas/Names"}
        list: {type: string, description: As synchronous_standby_names.}
        in_force: {type: integer, description: Above 1 while the set changes.}
        site:
          type: string
          enum: [any, other]
          description: "`other` while the set follows `durability.site: other`, and has not fallen back."

    Writes:
      type: object
      description: What the primary itself reports. Whether clients reach it is in `path`.
      required: [accepted, reason, synchronous_standby_names, acks]
      properties:
        accepted: {type: boolean, nullable: true}
        open_sessions_commit: {type: boolean, description: "New sessions fail, but those that are open may commit."}
        reason: {type: string, nullable: true, description: "Why not, or why that is unknown."}
        since: {$ref: "#/components/schemas/Time"}
        synchronous_standby_names: {$ref: "#/components/schemas/Text"}
        acks: {type: integer, nullable: true}

    Readiness:
      type: object
      required: [ready, reason, state, problem]
      properties:
        ready: {type: boolean, description: "If the primary fails now, it is replaced without losing a commit."}
        reason: {$ref: "#/components/schemas/Text"}
        state:
          type: string
          enum: [ready, limited, blocked]
          description: >-
            Only `blocked` means that a failed primary would not be replaced. `limited`: it would, but not if its whole
            host fails, or clients might not follow, or a check has found a risk.
        problem: {$ref: "#/components/schemas/Reason"}

    Site:
      type: object
      required: [name, nodes, controllers, down, loss_survived, fails_over_to, problem]
      properties:
        name: {type: string}
        nodes: {type: array, items: {type: string}}
        controllers: {type: array, items: {type: string}}
        down: {type: boolean, description: Nothing in it answers.}
        loss_survived:
          type: boolean
          description: >-
            If all of it is lost now, commits go on or resume without an operator. `problem` says why not, or what
            would be worse afterwards.
        fails_over_to: {type: string, nullable: true, description: The standby that would probably be promoted.}
        problem: {$ref: "#/components/schemas/Reason"}

    Reason:
      type: object
      nullable: true
      description: The parts of the `reason` beside it, or of a failure. docs/reference/problems.md lists the codes.
      required: [reason_code, subject, message, detail, hint]
      properties:
        reason_code: {$ref: "#/components/schemas/Text"}
        subject: {$ref: "#/components/schemas/Text"}
        message: {type: string}
        detail: {$ref: "#/components/schemas/Text"}
        hint: {$ref: "#/components/schemas/Text"}

    Pause:
      type: object
      nullable: true
      required: [reason, operator, since, until]
      properties:
        reason: {$ref: "#/components/schemas/Text"}
        operator: {$ref: "#/components/schemas/Text"}
        since: {$ref: "#/components/schemas/Time"}
        until: {$ref: "#/components/schemas/Time"}

    Problem:
      type: object
      required: [level, node, reason_code, subject, message, detail, hint, cause]
      properties:
        level: {type: string, enum: [error, warning, notice]}
        node: {$ref: "#/components/schemas/Text"}
        reason_code: {$ref: "#/components/schemas/Text"}
        subject: {$ref: "#/components/schemas/Text"}
        message: {type: string}
        detail: {$ref: "#/components/schemas/Text"}
        hint: {$ref: "#/components/schemas/Text"}
        measured: {$ref: "#/components/schemas/Time"}
        cause:
          type: object
          nullable: true
          description: Of a consequence. It names the nearest earlier problem that has no cause itself.
          required: [reason_code, subject]
          properties:
            reason_code: {type: string}
            subject: {$ref: "#/components/schemas/Text"}

    LastHookRun:
      type: object
      required: [name, event, epoch, state]
      properties:
        name: {type: string}
        event: {$ref: "#/components/schemas/HookEvent"}
        epoch: {type: integer}
        state: {$ref: "#/components/schemas/HookState"}

    HookRun:
      type: object
      required: [name, event, epoch, node, state, attempts, exit_code, took_ms, time, output]
      properties:
        name: {type: string, description: "NAME@CONTROLLER with run_on every. frontend:NAME checks a frontend."}
        event: {$ref: "#/components/schemas/HookEvent"}
        epoch: {type: integer}
        node: {$ref: "#/components/schemas/Text"}
        state: {$ref: "#/components/schemas/HookState"}
        attempts: {type: integer}
        exit_code: {type: integer, description: "-1 if it was killed or could not start."}
        took_ms: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        output: {$ref: "#/components/schemas/Text"}
        unconfirmed: {type: boolean, description: "A frontend that counts as done, although no login succeeded."}

    Pooler:
      type: object
      description: "A hook for the event switch, or a frontend that the leader checks after those hooks."
      required: [name, kind, state, time, error]
      properties:
        name: {type: string}
        kind: {type: string, enum: [hook, frontend]}
        state:
          type: string
          enum: [none, pending, done, retrying, failed]
          description: Of its redirection in this epoch. It is not a live check.
        time: {$ref: "#/components/schemas/Time"}
        error: {$ref: "#/components/schemas/Text"}
        unconfirmed: {type: boolean, description: "A frontend that counts as done, although no login succeeded."}

    Path:
      type: object
      description: >-
        Whether logins through the frontends lead to the primary. Absent without frontends, and from a follower that
        knows a leader but had to answer for itself. Clients can write if `writes.accepted` is true and this is working.
      required: [state, reason, frontends]
      properties:
        state:
          type: string
          enum: [working, partial, broken, unknown, pending]
          description: >-
            working: at least one frontend works, and the others are closed. partial: some clients are stuck on a
            frontend. broken: none works. unknown: a frontend is full, cannot be tested or is being redirected, or the
            controller that saw a failure has no leader. pending: there is no primary, or no result for it yet.
        reason: {$ref: "#/components/schemas/Text"}
        frontends: {type: array, items: {$ref: "#/components/schemas/FrontendTest"}}

    DirectRoute:
      type: object
      description: >-
        Whether an ordinary role gets a read-write session on the primary's own port. Only for a cluster from `init`, and
        absent from a follower that knows a leader but had to answer for itself.
      required: [state, user, error]
      properties:
        state:
          type: string
          enum: [pending, working, closed, full, untestable, refusing, hung, misrouted, read-only]
          description: "untestable: the role is missing or not admitted, which says nothing about other roles."
        user: {type: string, nullable: true, description: The role that logged in.}
        error: {$ref: "#/components/schemas/Text"}

    FrontendTest:
      type: object
      required: [name, state, user, error]
      properties:
        name: {type: string}
        state:
          type: string
          enum: [pending, working, closed, full, untestable, refusing, hung, misrouted, read-only]
        user: {type: string, nullable: true, description: The role that logged in.}
        error: {$ref: "#/components/schemas/Text"}

    Slot:
      type: object
      required: [name, kind, state, active, retained_bytes, ready_on]
      properties:
        name: {type: string}
        kind: {type: string, enum: [physical, logical, failover]}
        state:
          type: string
          enum: [ready, not_ready, invalidated, lost]
          description: Ready if it would survive a failover.
        active: {type: boolean}
        retained_bytes: {type: integer, description: WAL that it retains on the primary.}
        ready_on: {type: array, items: {type: string}, description: The standbys whose promotion it would survive.}

    Archive:
      type: object
      nullable: true
      description: Null if the primary does not archive and there is no gap.
      required: [archived_before, waiting, failing, inherited, gap]
      properties:
        archived_before: {$ref: "#/components/schemas/Lsn"}
        archived_until:
          type: string
          format: date-time
          nullable: true
          description: When the primary last archived a file and had no segment waiting.
        waiting: {type: integer, nullable: true, description: Segments that the primary has yet to archive.}
        failing: {type: boolean, nullable: true}
        inherited: {type: integer, description: Files of former primaries that have yet to be archived.}
        gap: {$ref: "#/components/schemas/ArchiveGap"}

    ArchiveGap:
      type: object
      nullable: true
      description: WAL files that are missing from the archive.
      required: [first, last, files, reason, time]
      properties:
        first: {type: string}
        last: {type: string}
        files: {type: integer}
        reason: {type: string}
        time: {$ref: "#/components/schemas/Time"}

    Backups:
      type: object
      nullable: true
      description: Null without a repository.
      required: [location, stanza, archive_command, retention, every_seconds, at, full_every_seconds,
                 prove_every_seconds, restorable_from, restorable_until, newest_backup, gap, proven, running,
                 waits_for, last, pending_nodes]
      properties:
        location: &location {type: string, description: "A path, or a URL such as s3://BUCKET/PATH."}
        stanza: {type: string}
        repository_id: {type: string, description: By which a host that joins asks another agent for the repository's settings.}
        archive_command: &archive_command {type: string, description: The one that archives to this repository.}
        retention: &retention {type: string, description: "Such as `14 days` or `2 full backups`."}
        encrypted: {type: boolean}
        every_seconds: &interval {type: integer, description: 0 means only on request.}
        at: &slot {type: string, format: date-time, description: Backups are due at whole intervals from this time.}
        time_zone: &time_zone {type: string, description: "By whose clocks the intervals count. Absent for UTC."}
        time_of_day: &time_of_day {type: string, description: "With `time_zone`: what its clocks show at `at`, such as 03:30:00."}
        full_every_seconds: {type: integer}
        prove_every_seconds: *interval
        restorable_from: {$ref: "#/components/schemas/Time"}
        restorable_until: {$ref: "#/components/schemas/Time"}
        earlier:
          type: array
          description: "Other times that can be restored: from before a major upgrade, or a return from older files."
          items:
            type: object
            required: [from, until, version, location]
            properties:
              from: {$ref: "#/components/schemas/Time"}
              until: {$ref: "#/components/schemas/Time"}
              version: {type: integer, description: Of PostgreSQL. Another one than the cluster's needs `beside`.}
              location: *location
        branch: {type: string, nullable: true, description: "The cluster archives to branch/STANZA/BRANCH in the repository."}
        newest_backup: {type: string, format: date-time, nullable: true, description: When the newest usable one ended.}
        gap: {type: string, nullable: true, description: A missing WAL file that makes a backup unusable.}
        proven:
          type: object
          nullable: true
          description: The last test restore that succeeded, for as long as its backup is usable.
          required: [time, target, backup, node]
          properties:
            time: {$ref: "#/components/schemas/Time"}
            target: {$ref: "#/components/schemas/Time"}
            backup: {type: string, description: Its `label`.}
            node: {type: string}
        running:
          type: object
          nullable: true
          description: The first of `tasks`.
          required: [task, node, started, phase, percent]
          properties: &running_task
            task: {type: string, enum: [survey, backup, proof]}
            node: {type: string}
            started: {$ref: "#/components/schemas/Time"}
            phase:
              type: string
              nullable: true
              enum: [starting, copying, expiring, archiving, searching, restoring, replaying, waiting, checking, null]
            percent: &percent {type: integer, nullable: true, description: Of the phase.}
        tasks:
          type: array
          description: "All that run: a backup, a test restore and a survey, in this order."
          items: {type: object, required: [task, node, started, phase, percent], properties: *running_task}
        waits_for: {type: string, nullable: true, description: Why a task that is due has not begun.}
        last:
          type: object
          description: A survey reads the repository's list of backups and WAL. A proof is a test restore.
          required: [survey, backup, proof]
          properties:
            survey: {$ref: "#/components/schemas/BackupTask"}
            backup: {$ref: "#/components/schemas/BackupTask"}
            proof: {$ref: "#/components/schemas/BackupTask"}
        pending_nodes: {type: array, items: {type: string}, description: Their agents do not use the repository yet.}

    BackupTask:
      type: object
      nullable: true
      description: The last one of its kind that has ended.
      required: [id, time, node, problem, remark]
      properties:
        id: {type: integer}
        time: {$ref: "#/components/schemas/Time"}
        node: {type: string}
        problem: {$ref: "#/components/schemas/Reason"}
        remark: {type: string, nullable: true, description: Why a standby could not take the backup.}
        warning: {type: string, nullable: true, description: What pgBackRest has warned of.}

    BackupSetup:
      type: object
      required: [location, stanza, archive_command, retention, every_seconds, at, full_every_seconds,
                 prove_every_seconds, backups, is_new, has_archive_timeout, dry_run]
      properties:
        location: *location
        stanza: {type: string}
        archive_command: *archive_command
        retention: *retention
        encrypted: {type: boolean}
        every_seconds: *interval
        at: *slot
        time_zone: *time_zone
        time_of_day: *time_of_day
        full_every_seconds: {type: integer}
        prove_every_seconds: *interval
        backups: {type: integer, description: How many the stanza already has.}
        has_backups: {type: boolean, description: "It has any, also from before a major upgrade."}
        expiring_backups:
          type: integer
          nullable: true
          description: "Only in a dry run: how many of them the retention deletes now. Null if that is unknown."
        left_out:
          type: array
          description: The stored options that pgBackRest does not get.
          items:
            type: object
            required: [option, line, reason]
            properties:
              option: {type: string}
              line: {type: integer, nullable: true, description: Only the command line knows it.}
              reason: {type: string}
        warnings: {type: array, items: {type: string}, description: What pgBackRest has warned of.}
        is_new: {type: boolean, description: "The cluster has not used this stanza yet, or has had a major upgrade."}
        has_archive_timeout: {type: boolean, description: The first node that was tested has one.}
        needs_restart: {type: boolean, description: A node has archive_mode off.}
        dry_run: {type: boolean}

    Backup:
      type: object
      required: [label, type, started, finished, size_bytes, stored_bytes, timeline, usable]
      properties:
        label: {type: string, description: pgBackRest's name for it.}
        type: {type: string, enum: [full, diff, incr]}
        started: {$ref: "#/components/schemas/Time"}
        finished: {$ref: "#/components/schemas/Time"}
        size_bytes: {type: integer, description: Of the restored data.}
        stored_bytes: {type: integer, description: What it added to the repository.}
        timeline: {type: integer}
        usable: {type: boolean, description: It can be replayed to the end of the archive on the cluster's timeline.}
        has_bad_pages: {type: boolean, description: It holds a page whose checksum is wrong.}
        is_damaged: {type: boolean, description: "A restore could not read it, or its files are gone."}
        is_earlier: {type: boolean, description: It belongs to one of the `earlier` spans of the cluster's backups.}
        first_segment: {type: string, description: The first WAL file that it needs.}

    Restore:
      type: object
      nullable: true
      description: "The restore in progress, or the last one unless it was cancelled."
      required: [id, state, operator, time, node, target, backup, beside, confirmed, phase, percent, waits_for,
                 last_commit, socket_dir, port, problem]
      properties:
        id: {type: integer}
        state:
          type: string
          enum: [copying, ready, stopping, installing, promoting, finished, undoing, failed]
          description: The cluster is unchanged during `copying` and `ready`. It stays `ready` until it is `confirmed`.
        operator: {$ref: "#/components/schemas/Text"}
        time: {$ref: "#/components/schemas/Time"}
        node: {type: string, description: Where the copy is made. It becomes the primary.}
        target: &target {type: string, description: "A time, an LSN, name:RESTORE_POINT or latest."}
        backup: {type: string, description: Its `label`.}
        beside: {type: boolean}
        confirmed: {type: boolean}
        in_place: {type: boolean}
        staging: {type: boolean}
        phase:
          type: string
          nullable: true
          enum: [searching, restoring, replaying, waiting, starting, null]
          description: "Of `copying`: `searching` the WAL for the target, or `waiting` for the repository to answer."
        percent: *percent
        waits_for: {$ref: "#/components/schemas/Text"}
        last_commit: {type: string, nullable: true, description: "The last replayed one, as PostgreSQL logs its time."}
        socket_dir: {type: string, nullable: true, description: "Of the copy's server on `node`, while it is `ready`."}
        port: {type: integer, nullable: true}
        bin_dir: {type: string, nullable: true, description: "The copy's programs, if it is of another major release."}
        former_timeline: {type: integer, nullable: true, description: A restore to its end undoes this one.}
        dropped_databases:
          type: array
          nullable: true
          items: {type: string}
          description: Their DROP DATABASE had begun at the target, so they cannot be used.
        prepared_transactions: {type: integer, nullable: true, description: How many are open in the restored data.}
        problem: {$ref: "#/components/schemas/Reason"}

    Upgrade:
      type: object
      nullable: true
      description: "The major upgrade in progress, or the last one."
      required: [id, state, operator, time, from, to, confirmed, roles, waits_for, expected_pause_ms, pause_ms, resumed,
                 losses, has_own_archive, interrupted_clients, reverted, outdated_extensions, pending, problem]
      properties:
        id: {type: integer}
        state:
          type: string
          enum: [checking, ready, converting, promoting, tidying, undoing, reverting, upgraded, reverted, finished,
                 rehearsed, cancelled, failed]
        operator: {$ref: "#/components/schemas/Text"}
        time: {$ref: "#/components/schemas/Time"}
        from: {type: integer}
        to: {type: integer}
        confirmed: {type: boolean}
        roles:
          type: object
          additionalProperties: {type: string, enum: [primary, linked, kept, cloned]}
          description: By the names of the nodes.
        waits_for: {$ref: "#/components/schemas/Text"}
        expected_pause_ms: {type: integer, nullable: true}
        pause_ms: {type: integer, nullable: true, description: How long clients have waited.}
        resumed: {$ref: "#/components/schemas/Time"}
        losses: {type: array, items: {type: string}, description: "What the upgrade cannot carry over, on any node."}
        return_losses: {type: array, items: {type: string}, description: What a return loses beside the commits.}
        warnings: {type: array, items: {type: string}, description: "Of the checks, and of PostgreSQL's programs."}
        collects_statistics: {type: boolean, description: Not every table has its statistics yet.}
        stranded_extensions: {type: array, items: {type: string}, description: "Outdated, and without an update path."}
        has_own_archive: {type: boolean, description: "The primary has an `archive_command` that is not pgregent's."}
        interrupted_clients: {type: boolean, description: The pause has begun.}
        reverted: {type: boolean}
        outdated_extensions: {type: array, items: {type: string}}
        pending: {type: array, items: {type: string}, description: The nodes that have yet to clean up.}
        problem: {$ref: "#/components/schemas/Reason"}

    RestorePlan:
      type: object
      required: [id, node, target, backup, timeline, size_bytes, location, is_foreign, is_archive_behind, dry_run]
      properties:
        id: {type: integer, description: "As in the cluster's `restore`. A dry run stores nothing under it."}
        node: {type: string}
        target: *target
        backup: {type: string, description: Its `label`.}
        timeline: {type: integer}
        size_bytes: {type: integer, description: Of the backup's data.}
        location: *location
        is_foreign: {type: boolean, description: The backups have another system identifier than the cluster.}
        is_archive_behind: {type: boolean, description: The primary could not archive its latest commits.}
        dry_run: {type: boolean}

    KeptData:
      type: object
      required: [node, path]
      properties:
        node: {type: string}
        path: {type: string, description: A directory on the node's host.}

    Restart:
      type: object
      nullable: true
      description: "The rolling restart in progress, or the last one."
      required: [id, state, operator, steps, done, node, phase, failure, time]
      properties:
        id: {type: integer}
        state: {type: string, enum: [running, done, failed, cancelled]}
        operator: {type: string}
        steps: {type: array, items: {type: string}, description: "The nodes, in order."}
        done: {type: integer, description: How many steps are done.}
        node: {$ref: "#/components/schemas/Text"}
        phase: {type: string, nullable: true, enum: [waiting, leaving, stopping, starting, returning, null]}
        failure: {$ref: "#/components/schemas/Text"}
        time: {$ref: "#/components/schemas/Time"}

    RestartPlan:
      type: object
      required: [message, id, plan, steps, warnings]
      properties:
        message: {type: string}
        id: {type: integer, nullable: true, description: "Null for a dry run, or if there is nothing to do."}
        plan: {type: string}
        steps: {type: array, items: {$ref: "#/components/schemas/RestartStep"}}
        warnings: {type: array, items: {type: string}}

    RestartStep:
      type: object
      required: [node, role, settings, holds]
      properties:
        node: {type: string}
        role: {type: string, enum: [primary, standby]}
        settings: {type: array, items: {type: string}, description: Those that take effect.}
        holds:
          type: array
          items: {type: string}
          description: Limits that it keeps until the primary has lowered them.

    ScheduledSwitchover:
      type: object
      nullable: true
      required: [at, to, operator, failure]
      properties:
        at: {$ref: "#/components/schemas/Time"}
        to: {$ref: "#/components/schemas/Text"}
        operator: {type: string}
        failure: {type: string, nullable: true, description: Why it was not run.}

    PreferredSite:
      type: object
      description: Missing without `switchover.preferred_site`, and without a leader. `problems` has the reasons.
      required: [name, return, due]
      properties:
        name: {type: string}
        return:
          type: string
          enum: [done, pending, suspended, abandoned, impossible]
          description: "`done`: the primary is in that site. Only a `pending` return happens without an operator."
        due:
          type: string
          format: date-time
          nullable: true
          description: The time of the next attempt. Null while something else has to happen first.

    Shutdown:
      type: object
      nullable: true
      description: From a stop of the whole cluster until its start has ended.
      required: [state, operator, time, step, failure]
      properties:
        state: {type: string, enum: [stopping, stopped, starting]}
        operator: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        step: {type: string, nullable: true, description: What the leader is doing or waiting for.}
        failure: {type: string, nullable: true, description: Why the stop or start was given up.}

    Passwords:
      type: object
      description: The last rotation. Only from the leader, and only for a cluster from `pgregent init`.
      required: [generation, step, waits_for, absent, kept_consoles]
      properties:
        generation: {type: integer, description: "When it began, in milliseconds since 1970; 0 before the first."}
        step: {type: string, enum: [distribute, apply, finish, done, unknown]}
        waits_for: {type: string, nullable: true}
        absent: {type: array, items: {type: string}, description: Hosts whose controller or agent does not answer.}
        kept_consoles: {type: array, items: {type: string}, description: Hosts whose auth_file no agent writes.}

    RecoveryState:
      type: object
      nullable: true
      description: "The failover or switchover in progress, or the last one."
      required: [id, kind, step, restart]
      properties:
        id: {type: integer}
        kind: {$ref: "#/components/schemas/Kind"}
        step: {$ref: "#/components/schemas/Step"}
        restart: {type: boolean, description: The primary is restarted in place.}

    Recovery:
      type: object
      required: [id, kind, step, over, unfinished, epoch, attempts, cause, evidence, again, operator, accept_loss,
                 loss, rolled_back, restart, asynchronous, old_primary, new_primary, rule, timeline, switch_lsn,
                 arithmetic, positions, steps, skip_hooks, hooks]
      properties:
        id: {type: integer}
        kind: {$ref: "#/components/schemas/Kind"}
        step: {$ref: "#/components/schemas/Step"}
        over: {type: boolean, description: "It is closed or replaced, or only failing hooks remain."}
        unfinished: {type: string, nullable: true, description: The error of those hooks.}
        epoch: {type: integer}
        attempts: {type: integer, description: A rollback or a failed candidate takes another.}
        cause: {$ref: "#/components/schemas/Text"}
        evidence: {type: array, items: {$ref: "#/components/schemas/Witness"}}
        again: {type: string, nullable: true, description: Why the last attempt was needed.}
        operator: {$ref: "#/components/schemas/Text"}
        accept_loss: {type: boolean, description: An operator has accepted data loss.}
        loss: {type: string, nullable: true, description: What may have been lost.}
        rolled_back: {type: boolean}
        restart: {type: boolean, description: The primary was restarted in place.}
        restore: {type: boolean, description: It has made a restored backup the primary. Its kind is failover.}
        upgrade: {type: boolean, description: It has changed the major release. Its kind is failover.}
        skips_checkpoint: {type: boolean, description: The old primary was to stop without a checkpoint.}
        asynchronous: {type: boolean, description: "Commits waited for no standby, so the last ones may be lost."}
        doubt:
          type: string
          nullable: true
          description: Why commits that a client saw succeed may be lost all the same, `cancelled_waits` or `restored_primary`.
        old_primary: {$ref: "#/components/schemas/Text"}
        new_primary: {$ref: "#/components/schemas/Text"}
        rule: {type: integer}
        timeline: {type: integer}
        switch_lsn: {$ref: "#/components/schemas/Lsn"}
        arithmetic: {type: string, nullable: true, description: Why the old primary could acknowledge nothing more.}
        positions: {type: array, items: {$ref: "#/components/schemas/FrozenPosition"}}
        steps: {type: array, items: {$ref: "#/components/schemas/StepTime"}, description: Of the last attempt.}
        skip_hooks: {$ref: "#/components/schemas/Text"}
        hooks: {type: array, items: {$ref: "#/components/schemas/HookRun"}}
        discarded: {type: array, items: {$ref: "#/components/schemas/Discarded"}}
        writes_stopped_ms:
          type: integer
          nullable: true
          description: At most so long, no primary accepted writes. It is null until one does, or if unknown.

    Discarded:
      type: object
      description: What a node had beyond the fork, as its agent found before the repair.
      required: [node, summary, time, timeline, fork_lsn, commits, prepared, incomplete, first_commit, last_commit,
                 may_be_acknowledged, held, relations, more_relations, wal_directory, wal_bytes, wal_error]
      properties:
        node: {type: string}
        summary: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        timeline: {type: integer, description: The last one that the node shares with the primary.}
        fork_lsn: {$ref: "#/components/schemas/Lsn"}
        commits: {type: integer, description: "Without those of pgregent, ANALYZE and VACUUM."}
        prepared: {type: integer, description: Transactions that were prepared and not finished.}
        incomplete: {type: string, nullable: true, description: Why there may have been more.}
        first_commit: {$ref: "#/components/schemas/Time"}
        last_commit: {$ref: "#/components/schemas/Time"}
        may_be_acknowledged: {type: boolean, description: "To a session with `synchronous_commit = on`."}
        held: {type: boolean, description: "The node still has them, and waits for an operator."}
        relations: {type: array, items: {$ref: "#/components/schemas/DiscardedRelation"}}
        more_relations: {type: integer, description: How many with fewer commits are not listed.}
        wal_directory: {type: string, nullable: true, description: "The copy of the WAL, on the node's host."}
        wal_bytes: {type: integer}
        wal_error: {type: string, nullable: true, description: Why some or all of the WAL is not kept.}

    DiscardedRelation:
      type: object
      required: [database, name, tablespace_oid, database_oid, filenode, commits]
      properties:
        database: {$ref: "#/components/schemas/Text"}
        name: {$ref: "#/components/schemas/Text"}
        tablespace_oid: {type: integer}
        database_oid: {type: integer}
        filenode: {type: integer}
        commits: {type: integer}

    Witness:
      type: object
      description: What a controller said of the old primary when the recovery began.
      required: [controller, health, message]
      properties:
        controller: {$ref: "#/components/schemas/Text"}
        health: {$ref: "#/components/schemas/Health"}
        message: {$ref: "#/components/schemas/Text"}

    FrozenPosition:
      type: object
      description: The end of a node's WAL after it was detached.
      required: [node, epoch, timeline, lsn]
      properties:
        node: {type: string}
        epoch: {type: integer}
        timeline: {type: integer}
        lsn: {$ref: "#/components/schemas/Lsn"}

    StepTime:
      type: object
      required: [step, time, after_ms]
      properties:
        step: {$ref: "#/components/schemas/Step"}
        time: {$ref: "#/components/schemas/Time"}
        after_ms: {type: integer, description: Since the first attempt began.}

    Drift:
      type: object
      required: [primary, compared, differences, not_compared, version, adoption]
      properties:
        primary: {type: string}
        compared: {type: array, items: {type: string}, description: The candidates that were compared with it.}
        differences:
          type: array
          items:
            type: object
            required: [node, kind, name, rule, value, expected, checked, text]
            properties:
              node: {type: string}
              kind: {type: string, enum: [parameter, overridden, rule_missing, rule_extra, rule_moved, rule_of_role]}
              name: {type: string, description: "A parameter, pg_hba.conf or pg_ident.conf."}
              rule: {type: string, nullable: true, description: Without its options.}
              value: {type: string, nullable: true, description: "In the node's files. Null if it may be a secret."}
              expected: {type: string, nullable: true, description: "The primary's value, or the declared one."}
              checked: {type: boolean, description: "A check of its own warns of it, so config_drift does not."}
              text: {type: string}
        node_rules:
          type: array
          description: The rules that are declared for only one of a candidate and the primary. They are no drift.
          items:
            type: object
            required: [node, declared_for, rule]
            properties:
              node: {type: string, description: The candidate.}
              declared_for: {type: string}
              rule: {type: string, description: Without its options.}
        refusals:
          type: array
          description: For each candidate that could refuse a client of the primary, one rule that shows it.
          items:
            type: object
            required: [node, has_it, rule]
            properties:
              node: {type: string}
              has_it: {type: boolean, description: "True for a `reject` of the candidate, false for a rule that it lacks."}
              rule: {type: string, description: Without its options.}
        not_compared:
          type: array
          items:
            type: object
            required: [node, file, reason]
            properties:
              node: {type: string}
              file: {type: string, nullable: true, description: "Null: the whole node."}
              reason: {type: string}
        version: {type: integer, description: Of the declared settings.}
        adoption:
          type: object
          nullable: true
          description: What "pgregent config adopt" would declare. Null while the settings are being changed.
          required: [declaration, left_out]
          properties:
            declaration: {type: object, additionalProperties: true}
            left_out:
              type: array
              items:
                type: object
                required: [name, rule, reason]
                properties:
                  name: {type: string}
                  rule: {type: string, nullable: true}
                  reason: {type: string}

    Explanation:
      type: object
      required: [cluster, phase, reason, problem, waiting, failover_ready, forced_failover_loses, forced_failover_keeps,
                 forced_failover_to, evidence]
      properties:
        cluster: {type: string}
        phase: {$ref: "#/components/schemas/Phase"}
        reason: {type: string, nullable: true, description: "What pgregent is waiting for, or a lasting state."}
        problem: {$ref: "#/components/schemas/Reason"}
        waiting: {type: boolean}
        failover_ready: {$ref: "#/components/schemas/Readiness"}
        forced_failover_loses: {$ref: "#/components/schemas/Text"}
        forced_failover_keeps: {$ref: "#/components/schemas/Lsn"}
        forced_failover_to:
          type: object
          additionalProperties: {$ref: "#/components/schemas/Loss"}
          description: By the node that would be promoted.
        evidence: {type: array, items: {$ref: "#/components/schemas/Opinion"}}

    Loss:
      type: object
      required: [loses, keeps]
      properties:
        loses: {$ref: "#/components/schemas/Text"}
        keeps: {$ref: "#/components/schemas/Lsn"}

    Opinion:
      type: object
      description: What a controller last observed of a node.
      required: [controller, node, health, reason_code, message, age_ms]
      properties:
        controller: {$ref: "#/components/schemas/Text"}
        node: {type: string}
        health: {$ref: "#/components/schemas/Health"}
        reason_code: {$ref: "#/components/schemas/Text"}
        message: {$ref: "#/components/schemas/Text"}
        age_ms: {type: integer}

    Specification:
      type: object
      required: [cluster, version, revision, specification]
      properties:
        cluster: {type: string}
        version: {type: integer, description: Of the cluster state.}
        revision: {type: string, description: "A hash of the text, for `if_revision`."}
        specification: {type: string, description: YAML.}

    Check:
      type: object
      required: [cluster, findings]
      properties:
        cluster: {type: string}
        findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
        causes:
          type: array
          items: {$ref: "#/components/schemas/Problem"}
          description: The problems of the cluster's status that explain a finding.

    Finding:
      type: object
      required: [level, node, what, mend]
      properties:
        level: {type: string, enum: [ok, warning, error]}
        node: {$ref: "#/components/schemas/Text"}
        what: {type: string}
        mend: {type: string, nullable: true, description: How to fix it.}
        hook_node: {type: string, description: The node that the line of a hook's check begins with.}
        cause:
          type: object
          nullable: true
          description: The element of causes that explains it.
          properties:
            reason_code: {$ref: "#/components/schemas/Text"}
            subject: {$ref: "#/components/schemas/Text"}
        reason_code: {$ref: "#/components/schemas/Text"}
        subject: {$ref: "#/components/schemas/Text"}
        message: {type: string}
        detail: {$ref: "#/components/schemas/Text"}
        hint: {$ref: "#/components/schemas/Text"}

    Application:
      type: object
      required: [cluster, changes, findings, applied]
      properties:
        cluster: {type: string}
        changes: {type: array, items: {$ref: "#/components/schemas/Change"}}
        findings: {type: array, items: {$ref: "#/components/schemas/Finding"}}
        causes: {type: array, items: {$ref: "#/components/schemas/Problem"}, description: As in a check.}
        applied: {type: boolean}
        settings: {$ref: "#/components/schemas/SettingsPlan"}

    DeclaredSettings:
      type: object
      required: [cluster, version, postgresql, history]
      properties:
        cluster: {type: string}
        version: {type: integer, description: It is 0 until something is declared.}
        postgresql:
          type: object
          properties:
            parameters: &parameters {type: object, additionalProperties: {type: string}}
            hba: &rules {type: array, items: {type: string}}
            ident: *rules
            primary: &roleRules {type: object, properties: {hba: *rules}}
            standbys: *roleRules
            nodes:
              type: object
              additionalProperties: {type: object, properties: {parameters: *parameters, hba: *rules, ident: *rules}}
        history: {type: array, items: {$ref: "#/components/schemas/SettingsVersion"}, description: Oldest first.}

    SettingsVersion:
      type: object
      required: [version, operator, time, changes, state, node, reason]
      properties:
        version: {type: integer}
        operator: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        changes:
          type: array
          items:
            type: object
            required: [node, section, name, from, to]
            properties:
              node: {type: string, nullable: true, description: Null for the whole cluster.}
              "on": {type: string, enum: [primary, standbys], description: Only for a rule that is declared for those.}
              section: {type: string, enum: [parameters, hba, ident]}
              name: {type: string, nullable: true, description: Null for a rule.}
              from: {$ref: "#/components/schemas/Text"}
              to: {$ref: "#/components/schemas/Text"}
        state:
          type: string
          enum: [trying, restart_pending, scheduled, restarting, rolling_back, applied, rolled_back, superseded]
        node: {type: string, nullable: true, description: Where it failed.}
        reason: {type: string, nullable: true, description: Why it failed.}

    SettingsProgress:
      type: object
      nullable: true
      description: The newest version of the declared settings. Null if there never was one.
      required: [version, operator, time, state, node, reason, good_version, restart_at, waits_for]
      properties:
        version: {type: integer}
        operator: {type: string}
        time: {$ref: "#/components/schemas/Time"}
        state:
          type: string
          enum: [trying, restart_pending, scheduled, restarting, rolling_back, applied, rolled_back, superseded]
        node: {type: string, nullable: true, description: Where it failed.}
        reason: {type: string, nullable: true, description: "Why it failed, or why its restart did not take place."}
        good_version: {type: integer, description: The last one that passed its trial; 0 if none has.}
        restart_at: {type: string, nullable: true, description: When the scheduled restart begins.}
        waits_for: {$ref: "#/components/schemas/Text"}

    SettingsPlan:
      type: object
      nullable: true
      description: Null in an apply that changes no setting, and in the dry run for a new cluster.
      required: [message, version, needs_restart, warnings, nodes]
      properties:
        message: {type: string}
        version: {type: integer, nullable: true, description: "Null for a dry run, or if there is nothing to do."}
        needs_restart: {type: boolean}
        warnings: {type: array, items: {type: string}}
        nodes:
          type: array
          items:
            type: object
            required: [node, checked, parameters, hba, ident]
            properties:
              node: {type: string}
              checked: {type: boolean, description: False for a node that is away.}
              parameters:
                type: array
                items:
                  type: object
                  required: [name, from, to, restart]
                  properties:
                    name: {type: string}
                    from: {$ref: "#/components/schemas/Text"}
                    to: {$ref: "#/components/schemas/Text"}
                    restart: {type: boolean}
              hba: {type: boolean, description: Whether its rules change.}
              ident: {type: boolean}

    Change:
      type: object
      required: [key, before, after]
      properties:
        key: {type: string}
        before: {$ref: "#/components/schemas/Text"}
        after: {$ref: "#/components/schemas/Text"}
        default: {type: string, nullable: true, description: What applies where `before` or `after` is empty.}

    Group:
      type: object
      required: [leader, term, commit_index, format, controllers]
      properties:
        leader: {$ref: "#/components/schemas/Text"}
        term: {type: integer}
        commit_index: {type: integer}
        format: {type: integer, nullable: true, description: The format that the group uses.}
        controllers: {type: array, items: {$ref: "#/components/schemas/Controller"}}

    Controller:
      type: object
      required: [id, name, peer, api, leader, voter, connected, up, behind, version, format, site, witness]
      properties:
        id: {type: integer}
        name: {type: string}
        peer: {type: string}
        api: {type: string}
        leader: {type: boolean}
        voter: {type: boolean}
        connected: {type: boolean}
        up: {type: boolean, description: "False without a connection, or after 3 s of silence."}
        cut_off: {type: boolean, description: "It is not `up` for the leader, but another controller hears from it."}
        behind: {type: integer, nullable: true, description: Raft entries that it lacks. Only the leader knows.}
        version: {$ref: "#/components/schemas/Text"}
        format: {type: integer, nullable: true, description: The highest format that it reads.}
        site: {$ref: "#/components/schemas/Text"}
        witness: {type: boolean, description: "Its host has no node, agent or pooler."}
