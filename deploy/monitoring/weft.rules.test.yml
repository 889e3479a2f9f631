# Tests of the alert rules: promtool test rules weft.rules.test.yml
rule_files: [weft.rules.yml]
evaluation_interval: 30s
tests:
  - name: a healthy cluster raises no alert
    interval: 30s
    input_series:
      - {series: 'weft_raft_is_leader{instance="n1"}', values: '1x60'}
      - {series: 'weft_raft_is_leader{instance="n2"}', values: '0x60'}
      - {series: 'weft_raft_voters{instance="n1"}', values: '3x60'}
      - {series: 'weft_raft_voters_reachable{instance="n1"}', values: '3x60'}
      - {series: 'weft_service_tasks_running{instance="n1",service="web",mode="replicated"}', values: '3x60'}
      - {series: 'weft_service_tasks_desired{instance="n1",service="web",mode="replicated"}', values: '3x60'}
      - {series: 'weft_service_tasks_running{instance="n1",service="nightly",mode="replicated-job"}', values: '0x60'}
      - {series: 'weft_service_tasks_desired{instance="n1",service="nightly",mode="replicated-job"}', values: '1x60'}
      - {series: 'weft_agent_applied_revision{instance="n1"}', values: '1+5x60'}
      - {series: 'weft_agent_desired_revision{instance="n1"}', values: '2+5x60'}
    alert_rule_test:
      - {eval_time: 25m, alertname: WeftNoLeader}
      - {eval_time: 25m, alertname: WeftNoSpareManager}
      - {eval_time: 25m, alertname: WeftServiceShort}
      - {eval_time: 25m, alertname: WeftServiceGone}
      - {eval_time: 25m, alertname: WeftNetworksBehind}

  - name: a node with many connections
    interval: 30s
    input_series:
      - {series: 'weft_kernel_table_entries{instance="n1",table="conntrack"}', values: '100x10 8000x10'}
      - {series: 'weft_kernel_table_limit{instance="n1",table="conntrack"}', values: '8192x20'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WeftKernelTableFull}
      - eval_time: 8m
        alertname: WeftKernelTableFull
        exp_alerts:
          - exp_labels: {severity: critical, instance: n1, table: conntrack}
            exp_annotations:
              summary: The conntrack table of n1 is nearly full
              description: Once it is full, new connections or tasks fail. "weft doctor" there names the setting.

  - name: a cluster that lost two of three managers
    interval: 30s
    input_series:
      - {series: 'weft_raft_is_leader{instance="n1"}', values: '1x10 0x50'}
      - {series: 'weft_raft_voters{instance="n1"}', values: '3x60'}
      - {series: 'weft_raft_voters_reachable{instance="n1"}', values: '2x10 1x50'}
      - {series: 'weft_manager_up{instance="n1",manager="n3",manager_id="c"}', values: '0x60'}
    alert_rule_test:
      - {eval_time: 4m, alertname: WeftNoLeader}
      - eval_time: 4m
        alertname: WeftNoSpareManager
        exp_alerts:
          - exp_labels: {severity: warning}
            exp_annotations:
              summary: The cluster cannot tolerate another manager failure
              description: 2 voting managers are reachable. "weft node ls" shows the others.
      - eval_time: 4m
        alertname: WeftManagerDown
        exp_alerts:
          - exp_labels: {severity: warning, manager: n3, manager_id: c}
            exp_annotations: {summary: Manager n3 is unreachable}
      - eval_time: 10m
        alertname: WeftNoLeader
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations:
              summary: The cluster has no leader
              description: >-
                Tasks and networks keep working, but nothing can be changed. Restore managers until a
                majority is running; "weft doctor" on one of them shows which are missing.

  - name: a node whose networks are stuck, and a service without tasks
    interval: 30s
    input_series:
      - {series: 'weft_agent_applied_revision{instance="n4"}', values: '7x60'}
      - {series: 'weft_agent_desired_revision{instance="n4"}', values: '9x60'}
      - {series: 'weft_service_tasks_running{instance="n1",service="db",mode="replicated"}', values: '0x60'}
      - {series: 'weft_service_tasks_desired{instance="n1",service="db",mode="replicated"}', values: '1x60'}
      - {series: 'weft_task_ends_total{instance="n4",service="db",state="failed"}', values: '1+1x60'}
    alert_rule_test:
      - eval_time: 20m
        alertname: WeftNetworksBehind
        exp_alerts:
          - exp_labels: {severity: warning, instance: n4}
            exp_annotations:
              summary: n4 cannot configure its networks
              description: The reason is in its log, "journalctl -u weft".
      - eval_time: 5m
        alertname: WeftServiceGone
        exp_alerts:
          - exp_labels: {severity: critical, service: db}
            exp_annotations:
              summary: Service db has no running task
              description: '"weft service ps db" shows why.'
      - eval_time: 20m
        alertname: WeftTasksFail
        exp_alerts:
          - exp_labels: {severity: warning, service: db}
            exp_annotations: {summary: Tasks of service db fail repeatedly}

  - name: routes without tasks, and routes that fail
    interval: 30s
    input_series:
      - {series: 'weft_http_ready_tasks{instance="n1",service="shop"}', values: '0x40'}
      - {series: 'weft_service_tasks_desired{instance="n1",service="shop",mode="replicated"}', values: '2x40'}
      - {series: 'weft_http_ready_tasks{instance="n1",service="off"}', values: '0x40'}
      - {series: 'weft_service_tasks_desired{instance="n1",service="off",mode="replicated"}', values: '0x40'}
      - {series: 'weft_http_ready_tasks{instance="n1",service="web"}', values: '2x40'}
      - {series: 'weft_service_tasks_desired{instance="n1",service="web",mode="replicated"}', values: '2x40'}
      - {series: 'weft_http_requests_total{instance="n1",service="web",status="2xx"}', values: '0+90x40'}
      - {series: 'weft_http_requests_total{instance="n1",service="web",status="5xx"}', values: '0+10x40'}
      - {series: 'weft_http_requests_total{instance="n1",service="api",status="2xx"}', values: '0+99x40'}
      - {series: 'weft_http_requests_total{instance="n1",service="api",status="5xx"}', values: '0+1x40'}
    alert_rule_test:
      - eval_time: 15m
        alertname: WeftRouteWithoutTasks
        exp_alerts:
          - exp_labels: {severity: critical, service: shop}
            exp_annotations:
              summary: The HTTP routes of service shop have no ready task
              description: 'Requests get status 503. "weft service ps shop" shows why.'
      - eval_time: 15m
        alertname: WeftRouteErrors
        exp_alerts:
          - exp_labels: {severity: warning, service: web}
            exp_annotations:
              summary: 10% of the HTTP requests to service web fail
              description: >-
                In the access log of the nodes, "error" shows why the router generated the response; without
                that field, the response came from the task.

  - name: a certificate that expires today, and one that did not exist a week ago
    interval: 1m
    input_series:
      - {series: 'weft_http_certificate_expiry_timestamp_seconds{instance="n1",host="old.test"}', values: '50400x130'}
      - {series: 'weft_http_certificate_expiry_timestamp_seconds{instance="n1",host="new.test"}', values: '518400x130'}
    alert_rule_test:
      - eval_time: 2h
        alertname: WeftRouteCertificateExpires
        exp_alerts:
          - exp_labels: {severity: warning, host: old.test}
            exp_annotations:
              summary: The certificate for old.test expires in 12h 0m 0s
              description: '"weft route ls" shows why it was not renewed, if the cluster orders it.'

  - name: backups and standbys that fail, a retry that succeeds, and a weekly schedule
    interval: 1m
    input_series:
      - {series: 'weft_volume_backup_failing{instance="n1",volume="db"}', values: '1x60'}
      - {series: 'weft_volume_backup_failing{instance="n2",volume="db"}', values: '1x60'}
      - {series: 'weft_volume_backup_timestamp_seconds{instance="n1",volume="db"}', values: '-257400x60'}
      - {series: 'weft_volume_backup_failing{instance="n1",volume="retried"}', values: '0x19 1x11 0x28'}
      - {series: 'weft_volume_backup_failing{instance="n1",volume="weekly"}', values: '0x60'}
      - {series: 'weft_volume_backup_timestamp_seconds{instance="n1",volume="weekly"}', values: '-500000x60'}
      - {series: 'weft_volume_standby_failing{instance="n1",volume="db"}', values: '1x60'}
      - {series: 'weft_volume_standby_timestamp_seconds{instance="n1",volume="db"}', values: '-171000x60'}
      - {series: 'weft_volume_standby_failing{instance="n1",volume="weekly"}', values: '0x60'}
      - {series: 'weft_volume_standby_timestamp_seconds{instance="n1",volume="weekly"}', values: '-500000x60'}
    alert_rule_test:
      - eval_time: 30m
        alertname: WeftVolumeBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, volume: db}
            exp_annotations:
              summary: The backup of volume db fails or is overdue
              description: '"weft volume ls" shows why.'
      - eval_time: 30m
        alertname: WeftVolumeBackupOld
        exp_alerts:
          - exp_labels: {severity: critical, volume: db}
            exp_annotations: {summary: 'Backups of volume db fail, and the last one is 3d 0h 0m 0s old'}
      - eval_time: 30m
        alertname: WeftStandbyFailing
        exp_alerts:
          - exp_labels: {severity: warning, volume: db}
            exp_annotations:
              summary: The standby of volume db is not being updated
              description: '"weft volume ls" shows why.'
      - eval_time: 30m
        alertname: WeftStandbyOld
        exp_alerts:
          - exp_labels: {severity: critical, volume: db}
            exp_annotations: {summary: Promoting the standby of volume db would lose 2d 0h 0m 0s}
      # The cluster has no such series.
      - {eval_time: 30m, alertname: WeftClusterBackupOld}

  - name: a target that fails, and another that catches up
    interval: 1m
    input_series:
      - {series: 'weft_cluster_backup_failing{instance="n1",target="offsite"}', values: '1x60'}
      - {series: 'weft_cluster_backup_timestamp_seconds{instance="n1",target="offsite"}', values: '-171000x60'}
      - {series: 'weft_cluster_backup_timestamp_seconds{instance="n1",target="nas"}', values: '-200000x39 2400x20'}
    alert_rule_test:
      - eval_time: 30m
        alertname: WeftClusterBackupFailing
        exp_alerts:
          - exp_labels: {severity: warning, target: offsite}
            exp_annotations:
              summary: The backup of the cluster's state to offsite fails, is paused or is overdue
              description: '"weft backup target ls" shows why.'
      - eval_time: 30m
        alertname: WeftClusterBackupOld
        exp_alerts:
          - exp_labels: {severity: critical}
            exp_annotations: {summary: The newest backup of the cluster's state is 2d 0h 0m 0s old}
      - {eval_time: 50m, alertname: WeftClusterBackupOld}
