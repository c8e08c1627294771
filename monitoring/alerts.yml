# Alert rules for skein. They assume that every peer is scraped, in a job named "skein".
# The leader reports the series of the cluster. The rules drop the label "instance", so that an election restarts no alert.
groups:
  - name: skein-cluster
    rules:
      - alert: SkeinPeerDown
        expr: up{job="skein"} == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Prometheus cannot scrape the peer at {{ $labels.instance }}. See `skein node ls`."
      - alert: SkeinNoLeader
        expr: max without (instance) (skein_raft_has_leader) == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "No manager knows a leader, so nothing can be changed or replaced. See `skein status`."
      # These two cover every entry of the problem list, including those without a rule of their own.
      - alert: SkeinCriticalProblem
        expr: max without (instance) (skein_problems{severity="critical"}) > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "The cluster lists a critical problem. See `skein status`."
      - alert: SkeinProblem
        expr: max without (instance) (skein_problems{severity="warning"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The cluster lists a problem that needs attention. See `skein status`."
      - alert: SkeinLeaderUnstable
        expr: max without (instance) (max_over_time(skein_recent_failovers[5m])) > 5
        labels: { severity: warning }
        annotations:
          summary: "The cluster has lost its leader more than five times in an hour. See `skein doctor`."
      - alert: SkeinNodeDown
        expr: max without (instance) (skein_node_info{state="down"})
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} is down. See `skein node ls`."
      - alert: SkeinNodeNotServing
        expr: skein_serving == 0
        for: 2m
        labels: { severity: warning }
        annotations:
          summary: "The peer at {{ $labels.instance }} passes no clients to services. See `skein status`."
      - alert: SkeinNodeOverloaded
        expr: max without (instance) (max_over_time(skein_node_overloaded[2m])) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The event loop of node {{ $labels.node }} lags. See `skein doctor`."
      - alert: SkeinNodeMemoryLow
        expr: max without (instance) (skein_node_host_memory_bytes / skein_node_capacity_memory_bytes) > 0.95
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} uses more than 95 % of its memory. See `skein top --sort memory`."
      - alert: SkeinNodeDiskLow
        expr: max without (instance) (skein_node_disk_free_bytes) < 2^30
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Node {{ $labels.node }} has less than 1 GiB of free disk. See `skein doctor`."
  - name: skein-workloads
    rules:
      - alert: SkeinServiceDown
        expr: max without (instance) (skein_service_ready_tasks == 0 and skein_service_desired_tasks > 0 unless skein_job_failed)
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "Service {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} has no ready task. See `skein status`."
      - alert: SkeinServiceDegraded
        expr: max without (instance) (0 < skein_service_ready_tasks < skein_service_desired_tasks unless skein_job_failed)
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Service {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} has fewer ready tasks than it should. See `skein status`."
      - alert: SkeinServiceRestarting
        expr: sum without (instance) (increase(skein_service_restarts_total[15m])) > 3
        labels: { severity: warning }
        annotations:
          summary: "The tasks of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} keep restarting. See `skein events`."
      - alert: SkeinServiceCrashing
        expr: max without (instance) (skein_service_recent_crashes) >= 3
        labels: { severity: warning }
        annotations:
          summary: "A task of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} has crashed at least three times in a day. See `skein status`."
      - alert: SkeinServiceErrors
        expr: >-
          sum without (instance, status) (rate(skein_service_requests_total{status=~"5.."}[5m]))
          / sum without (instance, status) (rate(skein_service_requests_total[5m])) > 0.05
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "More than 5 % of the requests for {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} fail. See `skein status`."
      - alert: SkeinRolloutFailed
        expr: max without (instance) (skein_service_rollout_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: "The rollout of {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} has failed. See `skein status`."
      - alert: SkeinScalingHindered
        expr: max without (instance) (skein_service_scaling_hindered) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "Service {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} cannot scale as its load asks. See `skein status`."
      - alert: SkeinJobFailed
        expr: max without (instance) (skein_job_failed) == 1
        labels: { severity: warning }
        annotations:
          summary: "The last run of job {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} has failed. See `skein job ls`."
      - alert: SkeinJobOverdue
        expr: time() - max without (instance) (skein_job_next_run_seconds) > 600
        labels: { severity: warning }
        annotations:
          summary: "Job {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.service }} is more than ten minutes behind its schedule. See `skein job ls`."
      - alert: SkeinDutyFailing
        expr: max without (instance) (skein_duty_failed_runs) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Duty {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.duty }} has failed since it last worked. See `skein duty ls`."
      - alert: SkeinQueueDeadJobs
        expr: max without (instance, state) (skein_queue_jobs{state="dead"}) > 0
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.queue }} has dead jobs. See `skein queue ls`."
      - alert: SkeinQueueBehind
        expr: max without (instance) ((skein_queue_oldest_waiting_seconds > 600 or skein_queue_oldest_blocked_seconds > 600) unless skein_queue_paused == 1)
        labels: { severity: warning }
        annotations:
          summary: "Queue {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.queue }} has a job that has waited for ten minutes. See `skein queue ls`."
      - alert: SkeinCopyOverdue
        expr: max without (instance) (skein_volume_copy_overdue) == 1
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "The copy of volume {{ with $labels.namespace }}{{ . }}/{{ end }}{{ $labels.volume }} is overdue. See `skein status`."
      - alert: SkeinBackupFailing
        expr: max without (instance) (skein_backup_failing) == 1
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The scheduled off-site backup is not working. See `skein status`."
      - alert: SkeinNodesUnreachable
        expr: max without (instance) (skein_network_unreachable) == 1
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node }} and {{ $labels.other_node }} cannot reach each other on {{ $labels.network }}. See `skein status`."
      - alert: SkeinCertificateProblem
        expr: max without (instance) (skein_route_certificate_ok) == 0
        for: 15m
        labels: { severity: warning }
        annotations:
          summary: "The certificate of {{ $labels.host }} has a problem. See `skein certificate ls`."
      - alert: SkeinCertificateEnding
        expr: max without (instance) (skein_route_certificate_end_seconds > 0) - time() < 2 * 86400
        labels: { severity: critical }
        annotations:
          summary: "The certificate of {{ $labels.host }} ends within two days, or has ended. See `skein certificate ls`."
