# Run with: promtool test rules alerts.test.yml
rule_files: [alerts.yml]
evaluation_interval: 1m
tests:
  # Any listed problem alerts, although all other series look good.
  - interval: 1m
    input_series:
      - { series: 'skein_problems{instance="a", severity="critical"}', values: 0x9 1x20 }
      - { series: 'skein_problems{instance="a", severity="warning"}', values: 1x30 }
    alert_rule_test:
      - { eval_time: 8m, alertname: SkeinCriticalProblem, exp_alerts: [] }
      - eval_time: 8m
        alertname: SkeinProblem
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "The cluster lists a problem that needs attention. See `skein status`." }
      - eval_time: 12m
        alertname: SkeinCriticalProblem
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "The cluster lists a critical problem. See `skein status`." }
  # A peer or a leader that is gone alerts. One manager that is cut off does not.
  - interval: 1m
    input_series:
      - { series: 'up{instance="a", job="skein"}', values: 0x30 }
      - { series: 'up{instance="b", job="skein"}', values: 1x30 }
      - { series: 'skein_raft_has_leader{instance="a"}', values: 0x30 }
      - { series: 'skein_raft_has_leader{instance="b"}', values: 1x9 0x20 }
      - { series: 'skein_serving{instance="b"}', values: 0x30 }
      - { series: 'skein_serving{instance="a"}', values: 1x30 }
      - { series: 'skein_recent_failovers{instance="a"}', values: 1x9 1+1x20 }
    alert_rule_test:
      - eval_time: 5m
        alertname: SkeinPeerDown
        exp_alerts:
          - exp_labels: { severity: warning, instance: a, job: skein }
            exp_annotations: { summary: "Prometheus cannot scrape the peer at a. See `skein node ls`." }
      - { eval_time: 5m, alertname: SkeinNoLeader, exp_alerts: [] }
      - eval_time: 12m
        alertname: SkeinNoLeader
        exp_alerts:
          - exp_labels: { severity: critical }
            exp_annotations: { summary: "No manager knows a leader, so nothing can be changed or replaced. See `skein status`." }
      - eval_time: 5m
        alertname: SkeinNodeNotServing
        exp_alerts:
          - exp_labels: { severity: warning, instance: b }
            exp_annotations: { summary: "The peer at b passes no clients to services. See `skein status`." }
      - { eval_time: 9m, alertname: SkeinLeaderUnstable, exp_alerts: [] }
      - eval_time: 20m
        alertname: SkeinLeaderUnstable
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "The cluster has lost its leader more than five times in an hour. See `skein doctor`." }
  # Lasting lag and slow crash loops alert. A busy minute, two crashes and orderly handovers do not.
  - interval: 1m
    input_series:
      - { series: 'skein_node_overloaded{instance="a", node="w1"}', values: 1x30 }
      - { series: 'skein_node_overloaded{instance="a", node="w2"}', values: 0x8 1 1 0x20 }
      - { series: 'skein_service_recent_crashes{instance="a", service="leaky"}', values: 3x30 }
      - { series: 'skein_service_recent_crashes{instance="a", service="web"}', values: 2x30 }
      - { series: 'skein_raft_leader_changes_total{instance="a"}', values: 1+1x30 }
      - { series: 'skein_recent_failovers{instance="a"}', values: 0x30 }
    alert_rule_test:
      - { eval_time: 10m, alertname: SkeinLeaderUnstable, exp_alerts: [] }
      - eval_time: 10m
        alertname: SkeinNodeOverloaded
        exp_alerts:
          - exp_labels: { severity: warning, node: w1 }
            exp_annotations: { summary: "The event loop of node w1 lags. See `skein doctor`." }
      - eval_time: 10m
        alertname: SkeinServiceCrashing
        exp_alerts:
          - exp_labels: { severity: warning, service: leaky }
            exp_annotations: { summary: "A task of leaky has crashed at least three times in a day. See `skein status`." }
  # An alert about a node goes on through an election.
  - interval: 1m
    input_series:
      - { series: 'skein_node_info{instance="a", node="w1", role="worker", state="down"}', values: 1x4 stale }
      - { series: 'skein_node_info{instance="b", node="w1", role="worker", state="down"}', values: _x5 1x20 }
      - { series: 'skein_node_info{instance="a", node="w2", role="worker", state="ready"}', values: 1x30 }
      - { series: 'skein_node_host_memory_bytes{instance="a", node="w2"}', values: 50x4 99x25 }
      - { series: 'skein_node_capacity_memory_bytes{instance="a", node="w2"}', values: 100x30 }
      - { series: 'skein_node_disk_free_bytes{instance="a", node="w2"}', values: 1000x30 }
      - { series: 'skein_node_disk_free_bytes{instance="a", node="w3"}', values: 9000000000x30 }
    alert_rule_test:
      - { eval_time: 1m, alertname: SkeinNodeDown, exp_alerts: [] }
      - eval_time: 5m
        alertname: SkeinNodeDown
        exp_alerts:
          - exp_labels: { severity: warning, node: w1, role: worker, state: down }
            exp_annotations: { summary: "Node w1 is down. See `skein node ls`." }
      - { eval_time: 12m, alertname: SkeinNodeMemoryLow, exp_alerts: [] }
      - eval_time: 16m
        alertname: SkeinNodeMemoryLow
        exp_alerts:
          - exp_labels: { severity: warning, node: w2 }
            exp_annotations: { summary: "Node w2 uses more than 95 % of its memory. See `skein top --sort memory`." }
      - eval_time: 12m
        alertname: SkeinNodeDiskLow
        exp_alerts:
          - exp_labels: { severity: warning, node: w2 }
            exp_annotations: { summary: "Node w2 has less than 1 GiB of free disk. See `skein doctor`." }
  # A service that sleeps and a job that has ended are not down.
  - interval: 1m
    input_series:
      - { series: 'skein_service_ready_tasks{instance="a", service="web", namespace="shop"}', values: 0x30 }
      - { series: 'skein_service_desired_tasks{instance="a", service="web", namespace="shop"}', values: 3x30 }
      - { series: 'skein_service_ready_tasks{instance="a", service="web"}', values: 2x30 }
      - { series: 'skein_service_desired_tasks{instance="a", service="web"}', values: 3x30 }
      - { series: 'skein_service_ready_tasks{instance="a", service="well"}', values: 3x30 }
      - { series: 'skein_service_desired_tasks{instance="a", service="well"}', values: 3x30 }
      - { series: 'skein_service_ready_tasks{instance="a", service="asleep"}', values: 0x30 }
      - { series: 'skein_service_desired_tasks{instance="a", service="asleep"}', values: 0x30 }
      - { series: 'skein_service_ready_tasks{instance="a", service="report"}', values: 0x30 }
      - { series: 'skein_service_desired_tasks{instance="a", service="report"}', values: 1x30 }
      - { series: 'skein_job_failed{instance="a", service="report"}', values: 0x30 }
    alert_rule_test:
      - eval_time: 5m
        alertname: SkeinServiceDown
        exp_alerts:
          - exp_labels: { severity: critical, namespace: shop, service: web }
            exp_annotations: { summary: "Service shop/web has no ready task. See `skein status`." }
      - { eval_time: 5m, alertname: SkeinServiceDegraded, exp_alerts: [] }
      - eval_time: 12m
        alertname: SkeinServiceDegraded
        exp_alerts:
          - exp_labels: { severity: warning, service: web }
            exp_annotations: { summary: "Service web has fewer ready tasks than it should. See `skein status`." }
  # Old restarts and a few errors do not alert.
  - interval: 1m
    input_series:
      - { series: 'skein_service_restarts_total{instance="a", service="loop"}', values: 0+1x30 }
      - { series: 'skein_service_restarts_total{instance="a", service="once"}', values: 50x30 }
      - { series: 'skein_service_requests_total{instance="a", service="web", status="200"}', values: 0+100x30 }
      - { series: 'skein_service_requests_total{instance="b", service="web", status="502"}', values: 0+20x30 }
      - { series: 'skein_service_requests_total{instance="a", service="api", status="200"}', values: 0+100x30 }
      - { series: 'skein_service_requests_total{instance="a", service="api", status="500"}', values: 0+1x30 }
    alert_rule_test:
      - eval_time: 15m
        alertname: SkeinServiceRestarting
        exp_alerts:
          - exp_labels: { severity: warning, service: loop }
            exp_annotations: { summary: "The tasks of loop keep restarting. See `skein events`." }
      - eval_time: 15m
        alertname: SkeinServiceErrors
        exp_alerts:
          - exp_labels: { severity: critical, service: web }
            exp_annotations: { summary: "More than 5 % of the requests for web fail. See `skein status`." }
  # Only the failed job, rollout and duty alert.
  - interval: 1m
    input_series:
      - { series: 'skein_job_failed{instance="a", service="bad"}', values: 1x30 }
      - { series: 'skein_job_failed{instance="a", service="good"}', values: 0x30 }
      - { series: 'skein_job_next_run_seconds{instance="a", service="bad"}', values: 60x30 }
      - { series: 'skein_job_next_run_seconds{instance="a", service="good"}', values: 60+60x30 }
      - { series: 'skein_service_rollout_failed{instance="a", service="bad"}', values: 1x30 }
      - { series: 'skein_service_rollout_failed{instance="a", service="good"}', values: 0x30 }
      - { series: 'skein_service_scaling_hindered{instance="a", service="bad"}', values: 1x30 }
      - { series: 'skein_service_scaling_hindered{instance="a", service="good"}', values: 1x4 0x25 }
      - { series: 'skein_duty_failed_runs{instance="a", duty="invoices"}', values: 3x30 }
      - { series: 'skein_duty_failed_runs{instance="a", duty="exporter"}', values: 1 0x29 }
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinJobFailed
        exp_alerts:
          - exp_labels: { severity: warning, service: bad }
            exp_annotations: { summary: "The last run of job bad has failed. See `skein job ls`." }
      - eval_time: 20m
        alertname: SkeinJobOverdue
        exp_alerts:
          - exp_labels: { severity: warning, service: bad }
            exp_annotations: { summary: "Job bad is more than ten minutes behind its schedule. See `skein job ls`." }
      - eval_time: 20m
        alertname: SkeinRolloutFailed
        exp_alerts:
          - exp_labels: { severity: warning, service: bad }
            exp_annotations: { summary: "The rollout of bad has failed. See `skein status`." }
      - eval_time: 20m
        alertname: SkeinScalingHindered
        exp_alerts:
          - exp_labels: { severity: warning, service: bad }
            exp_annotations: { summary: "Service bad cannot scale as its load asks. See `skein status`." }
      - eval_time: 20m
        alertname: SkeinDutyFailing
        exp_alerts:
          - exp_labels: { severity: warning, duty: invoices }
            exp_annotations: { summary: "Duty invoices has failed since it last worked. See `skein duty ls`." }
  - interval: 1m
    input_series:
      - { series: 'skein_network_unreachable{instance="a", network="db", node="h1", other_node="h2"}', values: 1x5 }
    alert_rule_test:
      - eval_time: 3m
        alertname: SkeinNodesUnreachable
        exp_alerts:
          - exp_labels: { severity: critical, network: db, node: h1, other_node: h2 }
            exp_annotations: { summary: "h1 and h2 cannot reach each other on db. See `skein status`." }
  # A certificate that is still being ordered has no end.
  - interval: 1m
    input_series:
      - { series: 'skein_route_certificate_end_seconds{instance="a", host="old.test"}', values: 86400x30 }
      - { series: 'skein_route_certificate_end_seconds{instance="a", host="new.test"}', values: 0x30 }
      - { series: 'skein_route_certificate_end_seconds{instance="a", host="good.test"}', values: 7000000x30 }
      - { series: 'skein_route_certificate_ok{instance="a", host="old.test"}', values: 0x30 }
      - { series: 'skein_route_certificate_ok{instance="a", host="new.test"}', values: 1x30 }
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinCertificateEnding
        exp_alerts:
          - exp_labels: { severity: critical, host: old.test }
            exp_annotations:
              { summary: "The certificate of old.test ends within two days, or has ended. See `skein certificate ls`." }
      - eval_time: 20m
        alertname: SkeinCertificateProblem
        exp_alerts:
          - exp_labels: { severity: warning, host: old.test }
            exp_annotations: { summary: "The certificate of old.test has a problem. See `skein certificate ls`." }
  - interval: 1m
    input_series:
      - { series: 'skein_volume_copy_overdue{instance="a", volume="rows"}', values: 1x30 }
      - { series: 'skein_volume_copy_overdue{instance="a", volume="fresh"}', values: 0x30 }
      - { series: 'skein_backup_failing{instance="a"}', values: 1x30 }
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinBackupFailing
        exp_alerts:
          - exp_labels: { severity: warning }
            exp_annotations: { summary: "The scheduled off-site backup is not working. See `skein status`." }
      - eval_time: 20m
        alertname: SkeinCopyOverdue
        exp_alerts:
          - exp_labels: { severity: warning, volume: rows }
            exp_annotations: { summary: "The copy of volume rows is overdue. See `skein status`." }
  # The jobs of a paused queue are meant to wait.
  - interval: 1m
    input_series:
      - { series: 'skein_queue_jobs{instance="a", queue="mail", state="dead"}', values: 2x30 }
      - { series: 'skein_queue_jobs{instance="a", queue="held", state="waiting"}', values: 9x30 }
      - { series: 'skein_queue_oldest_waiting_seconds{instance="a", queue="mail"}', values: 0+60x30 }
      - { series: 'skein_queue_oldest_waiting_seconds{instance="a", queue="held"}', values: 0+60x30 }
      - { series: 'skein_queue_oldest_waiting_seconds{instance="a", queue="hooks"}', values: 0x30 }
      - { series: 'skein_queue_oldest_blocked_seconds{instance="a", queue="hooks"}', values: 0+60x30 }
      - { series: 'skein_queue_oldest_blocked_seconds{instance="a", queue="held"}', values: 0+60x30 }
      - { series: 'skein_queue_paused{instance="a", queue="mail"}', values: 0x30 }
      - { series: 'skein_queue_paused{instance="a", queue="held"}', values: 1x30 }
    alert_rule_test:
      - eval_time: 20m
        alertname: SkeinQueueDeadJobs
        exp_alerts:
          - exp_labels: { severity: warning, queue: mail }
            exp_annotations: { summary: "Queue mail has dead jobs. See `skein queue ls`." }
      - eval_time: 20m
        alertname: SkeinQueueBehind
        exp_alerts:
          - exp_labels: { severity: warning, queue: mail }
            exp_annotations: { summary: "Queue mail has a job that has waited for ten minutes. See `skein queue ls`." }
          - exp_labels: { severity: warning, queue: hooks }
            exp_annotations: { summary: "Queue hooks has a job that has waited for ten minutes. See `skein queue ls`." }
