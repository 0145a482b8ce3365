# Alerting rules for Prometheus. The Helm chart has the same ones. Each runbook_url names a page of Gantry's manual: put
# the address of your copy before it.
groups:
  - name: gantry
    rules:
      - alert: GantryServerDown
        expr: up{job="gantry"} == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} does not answer. This rule expects the job to be called gantry."
          runbook_url: docs/operate/runbooks.md#broker-down
      - alert: GantryError
        expr: gantry_findings{severity="error"} > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node_id }} reports {{ $labels.id }}, which stops messages. Run gantry doctor."
          runbook_url: docs/operate/runbooks.md#find-the-runbook
      - alert: GantryWarning
        expr: gantry_findings{severity="warning", id!~"messages-lost|transactions-parked|dead-letters-growing"} > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node_id }} reports {{ $labels.id }}, which delays or endangers messages. Run gantry doctor."
          runbook_url: docs/operate/runbooks.md#find-the-runbook
      - alert: GantryDeadLetters
        expr: gantry_findings{id="dead-letters-growing"} > 0
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "A group on {{ $labels.node_id }} keeps giving up on messages. Run gantry doctor."
          runbook_url: docs/operate/runbooks.md#consumer-lag
      - alert: GantryMessagesLost
        expr: gantry_unacknowledged_losses > 0
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node_id }} has lost messages ({{ $labels.kind }}). Run gantry events --unacknowledged."
          runbook_url: docs/operate/runbooks.md#lost-messages
      - alert: GantrySendsRefused
        expr: rate(gantry_refused_sends_total[2m]) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node_id }} refuses sends: {{ $labels.cause }}."
          runbook_url: docs/operate/runbooks.md#sends-refused
      - alert: GantryDiskFilling
        expr: gantry_disk_used_ratio > 0.8
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "The disk of {{ $labels.node_id }} is {{ $value | humanizePercentage }} full."
          runbook_url: docs/operate/runbooks.md#disk-full
      - alert: GantryLogHeld
        expr: gantry_log_held_bytes > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.node_id }} keeps {{ $value | humanize1024 }}B of its log for the waiting messages of {{ $labels.topic }} {{ $labels.consumer_group }}. Run gantry doctor."
          runbook_url: docs/operate/runbooks.md#disk-full
      - alert: GantryHeldLogFillsDisk
        expr: gantry_disk_full_in_milliseconds / 1000 < 86400
        for: 10m
        labels: { severity: critical }
        annotations:
          summary: "Waiting messages will fill the disk of {{ $labels.node_id }} in {{ $value | humanizeDuration }}. Run gantry doctor."
          runbook_url: docs/operate/runbooks.md#disk-full
      - alert: GantryDataCorrupt
        expr: gantry_damaged_places > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.node_id }} has corrupt data in its {{ $labels.part }} that it could not repair."
          runbook_url: docs/operate/runbooks.md#corrupt-store
      - alert: GantryBackupBehind
        expr: gantry_bucket_lag_milliseconds > 300000
        for: 1m
        labels: { severity: warning }
        annotations:
          summary: "The backup of {{ $labels.node_id }} is more than five minutes behind."
          runbook_url: docs/operate/runbooks.md#backup-failing
      - alert: GantryConsumersBehind
        expr: max by (cluster, consumer_group, topic) (rocketmq_consumer_lag_latency_milliseconds) > 600000
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumer_group }} is more than ten minutes behind in {{ $labels.topic }}."
          runbook_url: docs/operate/runbooks.md#consumer-lag
      - alert: GantryMemberDown
        expr: gantry_member_up == 0
        for: 2m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.member }} on {{ $labels.instance }} hangs, or does not start."
          runbook_url: docs/operate/runbooks.md#hung-broker
      - alert: GantryMemberRestarted
        expr: increase(gantry_member_restarts_total[15m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.member }} on {{ $labels.instance }} has crashed or hung, and was restarted. The log says why."
          runbook_url: docs/operate/runbooks.md#hung-broker
      - alert: GantryEventLoopStalled
        expr: max_over_time(nodejs_eventloop_lag_max_seconds{job="gantry"}[10m]) > 5
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} served nobody for {{ $value | humanizeDuration }}. The log says why."
          runbook_url: docs/operate/runbooks.md#stalls
      - alert: GantryDescriptorsRunningOut
        expr: process_open_fds{job="gantry"} / process_max_fds > 0.8
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} uses {{ $value | humanizePercentage }} of its file descriptors."
          runbook_url: docs/operate/runbooks.md#out-of-file-descriptors
      - alert: GantryCertificateExpires
        expr: gantry_certificate_expiry_timestamp_seconds - time() < 30 * 86400
        labels: { severity: warning }
        annotations:
          summary: "The certificate {{ $labels.file }} on {{ $labels.instance }} expires in {{ $value | humanizeDuration }}."
          runbook_url: docs/operate/runbooks.md#unprotected-access
