# Alert rules for Prometheus. Add this file to `rule_files`, and adjust the times to your service.
groups:
  - name: devts
    rules:
      # A server that is down reports nothing. A job that you retire fires this for a day.
      - alert: DevtsNoServer
        expr: max by (job, namespace) (max_over_time(devts_ready[1d])) unless max by (job, namespace) (devts_ready) == 1
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "No server of {{ $labels.job }} is ready"
          description: Start the servers, or read in their logs what the start waits for. Check that Prometheus reaches them.
      - alert: DevtsDatabaseDown
        expr: devts_database_up == 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.instance }} cannot use the database"
          description: Calls and jobs wait. The log of the server has the cause.
      - alert: DevtsDatabaseLostCommits
        expr: increase(devts_database_losses_total[15m]) > 0
        labels: { severity: critical }
        annotations:
          summary: "The database of {{ $labels.instance }} has gone back in time"
          description: Acknowledged writes and jobs may be lost. Compare recent work with other systems.
      - alert: DevtsFileDamaged
        expr: devts_damaged_file == 1
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.file }} on {{ $labels.instance }} is damaged"
          description: If other servers have replicas, stop this one, move its files away, and start it again. Otherwise restore a backup.
      - alert: DevtsStorageErrors
        expr: sum without (behaviour) (increase(devts_storage_errors_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} keeps failing to read or write its storage"
          description: The log of the server has the cause, such as a full or failing disk.
      - alert: DevtsPartitionsUnavailable
        expr: devts_partitions_without_owner > 0 or devts_partitions_without_quorum > 0
        for: 1m
        labels: { severity: critical }
        annotations:
          summary: "Keys of {{ $labels.behaviour }} are unavailable on {{ $labels.instance }}"
          description: Start the missing servers or workers, or repair the network between them.
      - alert: DevtsFrozen
        expr: devts_frozen == 1
        for: 30m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.behaviour }} refuses calls"
          description: Finish the move or the restore, or run `devts unfreeze`.
      - alert: DevtsUnderReplicated
        expr: devts_under_replicated_partitions > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $value }} partitions of {{ $labels.behaviour }} on {{ $labels.instance }} lack replicas"
          description: Start the missing server, or retire it with `devts remove`.
      - alert: DevtsVotersMissing
        expr: max without (behaviour) (devts_missing_voters) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $value }} voters"
          description: Another failure may stop the cluster. Start them, or check the network.
      # The owner of a queue changes with each deploy, which must not reset `for`.
      - alert: DevtsJobsWaiting
        expr: max by (job, namespace, queue) (devts_jobs_oldest_wait_seconds unless devts_jobs_paused == 1) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of {{ $labels.queue }} has waited for {{ $value | humanizeDuration }}"
          description: Check that workers run, and add some if they are all busy.
      - alert: DevtsJobsFailed
        expr: max by (job, namespace, queue) (devts_jobs{state="failed"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.queue }} has {{ $value }} failed jobs"
          description: "`devts jobs list {{ $labels.queue }} failed` shows them. Retry or remove each."
      # Every server reports all runs. With PostgreSQL, so do those that execute none.
      - alert: DevtsRunsBlocked
        expr: max by (job, namespace, workflow) (devts_workflow_runs{state="blocked"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.workflow }} has {{ $value }} blocked runs"
          description: "Its code no longer matches their steps. `devts workflows list {{ $labels.workflow }} blocked` shows them. Roll the deploy back, or fix it."
      - alert: DevtsRunsOverdue
        expr: max by (job, namespace, workflow) (devts_workflow_runs{state="overdue"}) > 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $value }} runs of {{ $labels.workflow }} wait for a server"
          description: Start servers that have this workflow and execute runs, or add some if they are all busy.
      - alert: DevtsRunsFailed
        expr: max by (job, namespace, workflow) (devts_workflow_runs{state="failed"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.workflow }} has {{ $value }} failed runs"
          description: "`devts workflows list {{ $labels.workflow }} failed` shows them. Retry or remove each."
      - alert: DevtsWorkflowDown
        expr: max by (job, namespace, workflow) (devts_workflow_up) == 0
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "The runs of {{ $labels.workflow }} cannot be read"
          description: Start the servers that store them, or the database.
      - alert: DevtsConsumerBehind
        expr: max by (job, namespace, topic, consumer) (devts_consumer_oldest_wait_seconds) > 600
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumer }} is {{ $value | humanizeDuration }} behind on {{ $labels.topic }}"
          description: "`devts topics list` shows whether a message keeps failing. Otherwise start or add workers, or remove the consumer."
      - alert: DevtsTopicFilling
        expr: max by (job, namespace, topic, consumer) (devts_consumer_retention_ratio) > 0.5
        for: 5m
        labels: { severity: critical }
        annotations:
          summary: "{{ $labels.consumer }} needs {{ $value | humanizePercentage }} of maxBytes of {{ $labels.topic }}"
          description: Publishing fails at 100 %. Repair, move or remove the consumer, or raise `maxBytes`.
      - alert: DevtsDeadLetters
        expr: max by (job, namespace, topic, consumer) (devts_consumer_dead_letters) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.consumer }} has given up {{ $value }} messages of {{ $labels.topic }}"
          description: "`devts topics failed {{ $labels.topic }} {{ $labels.consumer }}` shows them. Retry or discard each."
      # A failed alarm is retried at least once a minute, unless it crashes servers.
      - alert: DevtsAlarmsFailing
        expr: sum by (job, namespace, behaviour) (increase(devts_alarm_errors_total[5m])) > 0
        for: 10m
        labels: { severity: warning }
        annotations:
          summary: "Alarms of {{ $labels.behaviour }} keep failing"
          description: The logs of the servers have the keys and the errors of `onAlarm`.
      - alert: DevtsLabelsFailing
        expr: sum by (job, namespace, behaviour) (increase(devts_label_errors_total[30m]) + increase(devts_blocked_searches_total[30m])) > 0
        labels: { severity: warning }
        annotations:
          summary: "Labels of {{ $labels.behaviour }} have failed, so searches may reject or be partial"
          description: "`find({ $error: true })` lists the keys, and the log line `cannot label` has the cause. Fix their data, or the function `labels`."
      # An object retries at least each minute.
      - alert: DevtsPublishFailing
        expr: sum by (job, namespace, behaviour) (increase(devts_publish_errors_total[2m])) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "Objects of {{ $labels.behaviour }} cannot publish"
          description: Their jobs, messages and calls wait. `devts stuck list` has the target and the reason.
      # Every server reports the whole SQL outbox.
      - alert: DevtsOutboxWaiting
        expr: max by (job, namespace, queue) (devts_outbox_oldest_wait_seconds) > 60
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "A job of {{ $labels.queue }} has waited in the SQL outbox for {{ $value | humanizeDuration }}"
          description: The log line `the outbox has held` names the cause and the remedy.
      - alert: DevtsOutboxRefused
        expr: max by (job, namespace, queue) (devts_outbox_jobs{state="refused"}) > 0
        for: 5m
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.queue }} has refused {{ $value }} jobs of the SQL outbox"
          description: The view `devts.jobs` has their errors. After a fix, call `devts.retry_refused`.
      - alert: DevtsEventsLost
        expr: increase(devts_dropped_total[10m]) > 0 or increase(devts_missed_total[10m]) > 0 or increase(devts_deliveries_failed_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "{{ $labels.instance }} has lost events"
          description: Look for a slow node or a broken link on the dashboard.
      - alert: DevtsHandlerErrors
        expr: increase(devts_handler_errors_total[10m]) > 0
        labels: { severity: warning }
        annotations:
          summary: "Handlers throw on {{ $labels.instance }}"
          description: The log of the server has the errors.
