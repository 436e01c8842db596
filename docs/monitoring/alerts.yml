# Alert rules for Prometheus. docs/operating/monitoring.md says what to do for each.
groups:
  - name: raftoral
    rules:
      - alert: RaftoralNoWorker
        expr: sum by (job, namespace, queue, reason) (raftoral_stuck_workflows{reason=~"NoWorker"}) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows wait for {{ $labels.queue }} in {{ $labels.namespace }}, which no worker polls"
          runbook: docs/operating/monitoring.md#raftoralnoworker
      - alert: RaftoralTasksFail
        expr: sum by (job, namespace, type, reason) (raftoral_stuck_workflows{reason=~"WorkflowTaskFails|ActivityFails|StepOverdue|StepBlocked|TimedOut|HistoryFull|OperationFails|OtherShard|Lost"}) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.type }} in {{ $labels.namespace }} are stuck: {{ $labels.reason }}"
          runbook: docs/operating/monitoring.md#raftoraltasksfail
      - alert: RaftoralStepsPaused
        expr: sum by (job, namespace, type, reason) (raftoral_stuck_workflows{reason=~"StepPaused|StepInDoubt"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.type }} in {{ $labels.namespace }} have a step that waits for an answer"
          runbook: docs/operating/monitoring.md#raftoralstepspaused
      - alert: RaftoralRestoredWork
        expr: sum by (job, namespace, type, reason) (raftoral_stuck_workflows{reason=~"Restored"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.type }} in {{ $labels.namespace }} wait for 'raftoral release'"
          runbook: docs/operating/monitoring.md#raftoralrestoredwork
      - alert: RaftoralBacklog
        expr: sum by (job, namespace, queue, reason) (raftoral_stuck_workflows{reason=~"Backlog|Limit|NoHandler"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows wait in {{ $labels.queue }} of {{ $labels.namespace }}: {{ $labels.reason }}"
          runbook: docs/operating/monitoring.md#raftoralbacklog
      - alert: RaftoralCallbacksFail
        expr: sum by (job) (raftoral_failing_callbacks) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} callbacks to URLs keep failing"
          runbook: docs/operating/monitoring.md#raftoralcallbacksfail
      - alert: RaftoralScheduleStopped
        expr: sum by (job, namespace, type) (raftoral_problems{reason="ScheduleStopped"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} schedules in {{ $labels.namespace }} start nothing"
          runbook: docs/operating/monitoring.md#raftoralschedulestopped
      - alert: RaftoralCallbacksLost
        expr: sum by (job, namespace, type) (raftoral_problems{reason="CallbackLost"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} callbacks in {{ $labels.namespace }} were given up"
          runbook: docs/operating/monitoring.md#raftoralcallbackslost
      - alert: RaftoralStepsAbandoned
        expr: sum by (job, namespace, type) (raftoral_problems{reason="StepAbandoned"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} cancelled steps in {{ $labels.namespace }} may have acted, or were skipped"
          runbook: docs/operating/monitoring.md#raftoralstepsabandoned
      - alert: RaftoralDeadlock
        expr: sum by (job, namespace, type) (raftoral_problems{reason="Deadlock"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.type }} in {{ $labels.namespace }} are in a deadlock"
          runbook: docs/operating/monitoring.md#raftoraldeadlock
      - alert: RaftoralKeysBlocked
        expr: sum by (job, namespace, type) (raftoral_problems{reason="KeyBlocked"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} keys of {{ $labels.type }} in {{ $labels.namespace }} are blocked"
          runbook: docs/operating/monitoring.md#raftoralkeysblocked
      - alert: RaftoralRunsFail
        expr: sum by (job, namespace, type) (raftoral_problems{reason="RunsFail"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} runs of {{ $labels.type }} in {{ $labels.namespace }} have failed lately"
          runbook: docs/operating/monitoring.md#raftoralrunsfail
      - alert: RaftoralNearLimit
        expr: sum by (job, namespace, type) (raftoral_problems{reason="NearLimit"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.type }} in {{ $labels.namespace }} are near a limit"
          runbook: docs/operating/monitoring.md#raftoralnearlimit
      - alert: RaftoralMoveUnfinished
        expr: sum by (job, namespace) (raftoral_problems{reason="Import"} or raftoral_stuck_workflows{reason="Held"}) > 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }} has an unfinished import, or held workflows"
          runbook: docs/operating/monitoring.md#raftoralmoveunfinished
      - alert: RaftoralNearQuota
        expr: max by (job, namespace, resource) (raftoral_namespace_usage / (raftoral_namespace_quota > 0)) >= 0.9
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.namespace }} uses {{ $value | humanizePercentage }} of its quota {{ $labels.resource }}"
          runbook: docs/operating/monitoring.md#raftoralnearquota
      - alert: RaftoralTerminated
        expr: sum by (job, namespace, type) (raftoral_problems{reason="Terminated"}) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} workflows of {{ $labels.type }} in {{ $labels.namespace }} were terminated at a limit"
          runbook: docs/operating/monitoring.md#raftoralterminated
      - alert: RaftoralNodeProblem
        expr: raftoral_node_problems{kind!="archive"} > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} has a problem of the kind {{ $labels.kind }}: see raftoral status"
          runbook: docs/operating/monitoring.md#raftoralnodeproblem
      - alert: RaftoralBackupOld
        expr: time() - max by (job) (max_over_time(raftoral_backup_timestamp_seconds[2d])) > 86400
        for: 1d
        labels: {severity: warning}
        annotations:
          summary: "No node has sent a backup for 2 days"
          runbook: docs/operating/monitoring.md#raftoralbackupold
      - alert: RaftoralGroupLarge
        expr: max by (job, group) (raftoral_store_bytes) > 200 * 2^30
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} stores {{ $value | humanize1024 }}B: split it"
          runbook: docs/operating/monitoring.md#raftoralgrouplarge
      - alert: RaftoralArchiveOld
        expr: |
          min by (job, group) (
            raftoral_archive_age_seconds + on (job, instance) group_left (group) 0 * raftoral_store_bytes
            unless on (job, instance) raftoral_cluster_stopped == 1
          ) > 30
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "a disaster would lose the last {{ $value | humanizeDuration }}: the archive is behind"
          runbook: docs/operating/monitoring.md#raftoralarchiveold
      - alert: RaftoralArchiveFails
        expr: sum by (job, work) (increase(raftoral_archive_failures_total[5m])) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "the archive keeps failing: {{ $labels.work }}"
          runbook: docs/operating/monitoring.md#raftoralarchivefails
      - alert: RaftoralArchiveGap
        expr: sum by (job) (increase(raftoral_archive_gaps_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "the archive has a new gap, whose times cannot be restored"
          runbook: docs/operating/monitoring.md#raftoralarchivegap
      - alert: RaftoralArchiveDamaged
        expr: sum by (job) (increase(raftoral_archive_damages_total[1h])) > 0
        labels: {severity: warning}
        annotations:
          summary: "objects of the archive were lost or changed"
          runbook: docs/operating/monitoring.md#raftoralarchivedamaged
      - alert: RaftoralNoLease
        expr: raftoral_lease_held == 0 unless on (job, instance) raftoral_cluster_stopped == 1
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} refuses calls, because it has no lease"
          runbook: docs/operating/monitoring.md#raftoralnolease
      - alert: RaftoralClusterStopped
        expr: raftoral_cluster_stopped == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} belongs to a cluster that has stopped in favor of its standby"
          runbook: docs/operating/monitoring.md#raftoralclusterstopped
      - alert: RaftoralStandbyBehind
        expr: raftoral_standby_lag_seconds > 60 or raftoral_standby_last_contact_seconds > 60
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the standby {{ $labels.instance }} is {{ $value | humanizeDuration }} behind"
          runbook: docs/operating/monitoring.md#raftoralstandbybehind
      - alert: RaftoralNodeDown
        expr: up{job="raftoral"} == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} does not answer"
          runbook: docs/operating/monitoring.md#raftoralnodedown
      - alert: RaftoralNotReady
        expr: raftoral_node_ready == 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} is not ready: /readyz says why"
          runbook: docs/operating/monitoring.md#raftoralnotready
      - alert: RaftoralNoLeader
        expr: max by (job, group) (raftoral_raft_has_leader) == 0
        for: 15s
        labels: {severity: critical}
        annotations:
          summary: "group {{ $labels.group }} has no leader: no write is possible"
          runbook: docs/operating/monitoring.md#raftoralnoleader
      - alert: RaftoralLeaderChangesOften
        expr: max by (job, group) (increase(raftoral_raft_leader_changes_total[10m])) > 5
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} has changed its leader {{ $value }} times in 10 minutes"
          runbook: docs/operating/monitoring.md#raftoralleaderchangesoften
      - alert: RaftoralFollowerBehind
        expr: raftoral_raft_replication_lag_entries > 5000
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "node {{ $labels.peer }} lacks {{ $value }} entries of group {{ $labels.group }}"
          runbook: docs/operating/monitoring.md#raftoralfollowerbehind
      - alert: RaftoralImagesFail
        expr: increase(raftoral_images_failed_total[15m]) > 3
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} failed to make or to use images of the state {{ $value }} times in 15 minutes"
          runbook: docs/operating/monitoring.md#raftoralimagesfail
      - alert: RaftoralDiskFull
        expr: raftoral_disk_full == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} cannot write its log: the disk is full"
          runbook: docs/operating/monitoring.md#raftoraldiskfull
      - alert: RaftoralStoreDamaged
        expr: max_over_time(raftoral_store_damaged[15m]) == 1
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has found a damaged page in a state store"
          runbook: docs/operating/monitoring.md#raftoralstoredamaged
      - alert: RaftoralSlowDisk
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(raftoral_log_write_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "durable writes of {{ $labels.instance }} take {{ $value }} s (p99)"
          runbook: docs/operating/monitoring.md#raftoralslowdisk
      - alert: RaftoralLoopLag
        expr: |
          histogram_quantile(0.99, sum by (job, instance, le) (rate(raftoral_loop_lag_seconds_bucket[5m]))) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "the event loop of {{ $labels.instance }} is late by {{ $value }} s (p99)"
          runbook: docs/operating/monitoring.md#raftorallooplag
      - alert: RaftoralOverloaded
        expr: |
          sum by (job, instance) (rate(raftoral_grpc_server_handled_total{code="RESOURCE_EXHAUSTED"}[5m])) > 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value }} calls per second with RESOURCE_EXHAUSTED"
          runbook: docs/operating/monitoring.md#raftoraloverloaded
      - alert: RaftoralNamespaceRefused
        expr: sum by (job, namespace, reason) (rate(raftoral_namespace_refused_calls_total[5m])) > 0.1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $value }} calls per second of namespace {{ $labels.namespace }} are refused for {{ $labels.reason }}"
          runbook: docs/operating/monitoring.md#raftoralnamespacerefused
      - alert: RaftoralFailedProposals
        expr: rate(raftoral_proposals_failed_total[5m]) > 0.1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot tell the outcome of {{ $value }} commands per second"
          runbook: docs/operating/monitoring.md#raftoralfailedproposals
      - alert: RaftoralStateNearlyFull
        expr: raftoral_workflow_state_bytes / raftoral_workflow_state_bytes_max > 0.75
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "group {{ $labels.group }} uses {{ $value | humanizePercentage }} of the memory for variables"
          runbook: docs/operating/monitoring.md#raftoralstatenearlyfull
      - alert: RaftoralFloods
        expr: rate(raftoral_wire_floods_total[5m]) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "a caller floods {{ $labels.instance }} with frames that achieve nothing"
          runbook: docs/operating/monitoring.md#raftoralfloods
      - alert: RaftoralFewDescriptors
        expr: process_open_fds{job="raftoral"} / process_max_fds{job="raftoral"} > 0.8
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its descriptors"
          runbook: docs/operating/monitoring.md#raftoralfewdescriptors
      - alert: RaftoralCertificateExpires
        expr: raftoral_tls_certificate_expiry_seconds - time() < 14 * 86400
        labels: {severity: warning}
        annotations:
          summary: "the certificate of {{ $labels.instance }} expires in {{ $value | humanizeDuration }}"
          runbook: docs/operating/monitoring.md#raftoralcertificateexpires
      - alert: RaftoralHandshakesFail
        expr: sum by (job, instance) (rate(raftoral_tls_handshakes_total{outcome!="done"}[5m])) > 1
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} refuses {{ $value }} TLS handshakes per second"
          runbook: docs/operating/monitoring.md#raftoralhandshakesfail
