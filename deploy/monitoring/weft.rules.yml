# Alert rules for Prometheus. Managers describe the whole cluster, each from its own replica, so
# most rules aggregate over them. `instance` names the node in the others.
groups:
  - name: weft-managers
    rules:
      - alert: WeftNoLeader
        expr: max(weft_raft_is_leader) == 0
        for: 30s
        labels: {severity: critical}
        annotations:
          summary: The cluster has no leader
          description: >-
            Tasks and networks keep working, but nothing can be changed. Restore managers until a
            majority is running; "weft doctor" on one of them shows which are missing.
      - alert: WeftNoSpareManager
        expr: max(weft_raft_voters_reachable) <= floor(max(weft_raft_voters) / 2) + 1 and max(weft_raft_voters) > 2
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: The cluster cannot tolerate another manager failure
          description: '{{ $value }} voting managers are reachable. "weft node ls" shows the others.'
      - alert: WeftManagerDown
        expr: max by (manager, manager_id) (weft_manager_up) == 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: Manager {{ $labels.manager }} is unreachable
      - alert: WeftManagerLocked
        expr: weft_node_locked == 1
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The manager on {{ $labels.instance }} is waiting for its unlock key
          description: Run "weft cluster unlock" there.
      - alert: WeftFrequentElections
        expr: max(increase(weft_raft_leader_changes_total[15m])) > 3
        labels: {severity: warning}
        annotations:
          summary: The cluster changes its leader frequently
          description: Look for slow disks, overloaded managers and lossy links between them.
      - alert: WeftSlowLog
        expr: >-
          histogram_quantile(0.99, sum by (instance, le)
          (rate(weft_raft_log_write_duration_seconds_bucket[5m]))) > 0.25
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: The disk of manager {{ $labels.instance }} is slow
          description: The 99th percentile of Raft log writes is {{ $value | humanizeDuration }}.

  - name: weft-nodes
    rules:
      - alert: WeftNodeDown
        expr: max by (node, node_id) (weft_node_up) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Node {{ $labels.node }} is down
      - alert: WeftAgentDisconnected
        expr: weft_agent_connected == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach any manager'
          description: Its tasks keep running, but receive no updates. Run "weft doctor" there.
      - alert: WeftNetworksBehind
        expr: >-
          weft_agent_applied_revision < weft_agent_desired_revision
          and changes(weft_agent_applied_revision[10m]) == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot configure its networks'
          description: The reason is in its log, "journalctl -u weft".
      - alert: WeftKernelTableFull
        expr: weft_kernel_table_entries / weft_kernel_table_limit >= 0.9
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The {{ $labels.table }} table of {{ $labels.instance }} is nearly full
          description: Once it is full, new connections or tasks fail. "weft doctor" there names the setting.
      - alert: WeftPeerSilent
        expr: weft_peer_up == 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $labels.instance }} cannot reach node {{ $labels.peer }}'
          description: >-
            That node is down, or UDP is blocked (port 51840 by default). "weft node ls" says where to open it.
      - alert: WeftCertificateExpires
        expr: weft_certificate_expiry_timestamp_seconds - time() < 4 * 3600
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The certificate of {{ $labels.instance }} was not renewed
          description: >-
            It expires in {{ $value | humanizeDuration }}. Certificates are valid for 24 hours and are renewed
            much earlier, unless "weft cluster update --cert-ttl" has set less than half a day.

  - name: weft-services
    rules:
      - alert: WeftServiceShort
        expr: >-
          max by (service, stack) (weft_service_tasks_running{mode!~".*-job"})
          < max by (service, stack) (weft_service_tasks_desired{mode!~".*-job"})
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Service {{ $labels.service }} has only {{ $value }} tasks
          description: '"weft service ps {{ $labels.service }}" shows why.'
      - alert: WeftServiceGone
        expr: >-
          max by (service, stack) (weft_service_tasks_running{mode!~".*-job"}) == 0
          and max by (service, stack) (weft_service_tasks_desired{mode!~".*-job"}) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: Service {{ $labels.service }} has no running task
          description: '"weft service ps {{ $labels.service }}" shows why.'
      - alert: WeftUpdatePaused
        expr: max by (service, stack) (weft_service_update_paused) == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The update of service {{ $labels.service }} is paused
          description: New tasks failed. "weft service ps {{ $labels.service }}" shows why.
      - alert: WeftTasksFail
        expr: sum by (service) (increase(weft_task_ends_total{state="failed"}[15m])) > 5
        labels: {severity: warning}
        annotations:
          summary: Tasks of service {{ $labels.service }} fail repeatedly
      - alert: WeftTaskNearMemoryLimit
        expr: weft_task_memory_bytes / weft_task_memory_limit_bytes > 0.9
        for: 10m
        labels: {severity: warning}
        annotations:
          summary: Task {{ $labels.task }} uses {{ $value | humanizePercentage }} of its memory limit

  # The managers know each schedule, so these rules need no maximum age.
  - name: weft-backups
    rules:
      - alert: WeftVolumeBackupFailing
        # A failed backup is tried again after ten minutes.
        expr: max by (volume, stack) (weft_volume_backup_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The backup of volume {{ $labels.volume }} fails or is overdue
          description: '"weft volume ls" shows why.'
      - alert: WeftVolumeBackupOld
        expr: >-
          time() - max by (volume, stack) (weft_volume_backup_timestamp_seconds) > 2 * 86400
          and max by (volume, stack) (weft_volume_backup_failing) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Backups of volume {{ $labels.volume }} fail, and the last one is {{ $value | humanizeDuration }} old
      - alert: WeftStandbyFailing
        expr: max by (volume, stack) (weft_volume_standby_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The standby of volume {{ $labels.volume }} is not being updated
          description: '"weft volume ls" shows why.'
      - alert: WeftStandbyOld
        expr: >-
          time() - max by (volume, stack) (weft_volume_standby_timestamp_seconds) > 86400
          and max by (volume, stack) (weft_volume_standby_failing) == 1
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: Promoting the standby of volume {{ $labels.volume }} would lose {{ $value | humanizeDuration }}
      - alert: WeftClusterBackupFailing
        expr: max by (target) (weft_cluster_backup_failing) == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The backup of the cluster's state to {{ $labels.target }} fails, is paused or is overdue
          description: '"weft backup target ls" shows why.'
      - alert: WeftClusterBackupOld
        # One target that works is enough.
        expr: time() - max(weft_cluster_backup_timestamp_seconds) > 86400
        for: 15m
        labels: {severity: critical}
        annotations:
          summary: The newest backup of the cluster's state is {{ $value | humanizeDuration }} old

  - name: weft-http
    rules:
      - alert: WeftRouteWithoutTasks
        # A service that was scaled to zero is expected to have no tasks.
        expr: >-
          max by (service) (weft_http_ready_tasks) == 0
          and on (service) max by (service) (weft_service_tasks_desired) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: The HTTP routes of service {{ $labels.service }} have no ready task
          description: 'Requests get status 503. "weft service ps {{ $labels.service }}" shows why.'
      - alert: WeftRouteErrors
        expr: >-
          sum by (service) (rate(weft_http_requests_total{service!="",status="5xx"}[5m]))
          / sum by (service) (rate(weft_http_requests_total{service!=""}[5m])) > 0.05
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: '{{ $value | humanizePercentage }} of the HTTP requests to service {{ $labels.service }} fail'
          description: >-
            In the access log of the nodes, "error" shows why the router generated the response; without
            that field, the response came from the task.
      - alert: WeftRouteCertificateExpires
        # Two weeks before expiry, unless it was renewed in the last week, as short-lived certificates are.
        expr: >-
          (min by (host) (weft_http_certificate_expiry_timestamp_seconds) - time() < 14 * 86400
          and min by (host) (weft_http_certificate_expiry_timestamp_seconds)
          == min by (host) (weft_http_certificate_expiry_timestamp_seconds offset 7d))
          or min by (host) (weft_http_certificate_expiry_timestamp_seconds) - time() < 86400
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: The certificate for {{ $labels.host }} expires in {{ $value | humanizeDuration }}
          description: '"weft route ls" shows why it was not renewed, if the cluster orders it.'
