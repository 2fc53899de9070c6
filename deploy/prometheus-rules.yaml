# Alert rules for Prometheus, which must scrape /metrics on the port of each agent. Set public-metrics = true there.
groups:
  - name: roundelay
    rules:
      # The other rules need the metrics of a running agent. This one does not use `up`, which vanishes with its targets.
      - alert: RoundelayAllAgentsDown
        expr: absent(roundelay_view_number)
        for: 2m
        labels: {severity: critical}
        annotations:
          summary: No Roundelay agent answers Prometheus
          description: >-
            All agents are down, or Prometheus cannot find or reach them. Check its targets, and run `roundelay doctor` on
            the machines. If this Prometheus monitors several groups, copy the rule for each, with a label that selects it.
      - alert: RoundelayNoMajority
        expr: roundelay_quorum == 0 and roundelay_view_number > 0 unless roundelay_observer == 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} has lost contact with the majority of its group"
          description: >-
            It grants no locks and delivers no ordered messages until contact is restored. Run `roundelay doctor` on
            that machine. Only if the majority can never return, `roundelay force --dead NAMES` lets the others continue.
      # One alert stands for all observers, of which there may be thousands.
      - alert: RoundelayObserversCutOff
        expr: count(roundelay_quorum == 0 and roundelay_view_number > 0 and roundelay_observer == 1) > 0
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $value }} observers reach no member that has a majority"
          description: >-
            Their locks and ordered messages wait. `roundelay doctor` on one of them says what to run, and where.
      - alert: RoundelayTooFewMembers
        expr: max(roundelay_members_wanted - roundelay_members) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: The group lacks {{ $value }} members, and no observer takes their place
          description: >-
            The fleet survives fewer failures than it should. `roundelay doctor` shows why no observer is promoted.
      - alert: RoundelayOutside
        expr: roundelay_view_number == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.instance }} is in no group"
          description: Its log names the members it waits for, or the reason why it cannot join.
      - alert: RoundelayMemberUnreachable
        # The second part is for a machine that comes and goes, and is away most of the time.
        expr: >-
          (roundelay_link_up == 0
          or roundelay_link_up and avg_over_time(roundelay_link_up[30m]) < 0.5 and changes(roundelay_link_up[1h]) > 2)
          unless on (instance) roundelay_observer == 1
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot reach {{ $labels.peer }}"
          description: >-
            That machine has failed, has stopped, or is away most of the time, so the group survives fewer failures. Run
            `roundelay doctor`. The alert ends when it is back, or another agent takes its place. If it never returns, run
            `roundelay forget {{ $labels.peer }}`.
      - alert: RoundelayLinkSlow
        expr: roundelay_link_queue_bytes > 1048576
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.instance }} cannot send to {{ $labels.peer }} fast enough"
          description: >-
            More than 1 MiB has been waiting for five minutes, because that machine or the network to it is slow. If the
            queue is full, messages are dropped and sent again later.
      - alert: RoundelayDiskFull
        expr: roundelay_data_dir_free_bytes < 67108864
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: The data directory of {{ $labels.instance }} has less than 64 MiB left
          description: >-
            A full disk costs the machine its vote. If half of the members have full disks, ordered messages, changes of values
            and results of jobs fail. Free some space.
      # These findings concern one machine. RoundelayProblem covers all other checks.
      - alert: RoundelayFinding
        expr: sum without (severity) (roundelay_findings{check=~"disk|lock|network|subscriber|values"}) > 0
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: The check {{ $labels.check }} has a finding on {{ $labels.instance }}
          description: "`roundelay doctor` on that machine shows the cause and the remedy."
      # Many agents report the same problem of their group, so one alert stands for all. The specific rules fire sooner.
      - alert: RoundelayProblem
        # A drain can take hours. It is one finding of `group` on that agent, and one of `member` on the others.
        expr: >-
          count by (check)
          (roundelay_findings{severity="problem", check!~"disk|lock|network|subscriber|values"} > 0
          unless (roundelay_findings{check="group"} and on (instance) roundelay_draining + roundelay_quorum == 2)
          unless roundelay_findings{check="member"} <= scalar(sum(roundelay_draining unless roundelay_observer == 1)))
        for: 30m
        labels: {severity: warning}
        annotations:
          summary: The check {{ $labels.check }} fails on {{ $value }} agents
          description: "The metric `roundelay_findings` names them, and `roundelay doctor` there shows the cause and the remedy."
      - alert: RoundelayViewsApart
        expr: max(roundelay_view_number > 0) - min(roundelay_view_number > 0) > 0
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: Agents have been in different views for five minutes
          description: >-
            They are in different groups, or some of them cannot reach the others. If this Prometheus monitors several
            groups, aggregate the expression by a label that identifies the group.
      - alert: RoundelayLocksWait
        # Callers of a job wait for its whole run, and a standby for as long as the leader runs.
        expr: >-
          roundelay_lock_waiters > roundelay_job_waiters + roundelay_lock_standbys
          and increase(roundelay_lock_wait_seconds_count[1h]) == 0
          and increase(roundelay_lock_hold_seconds_count[1h]) == 0
        for: 1h
        labels: {severity: warning}
        annotations:
          summary: A command on {{ $labels.instance }} has waited for a lock for more than an hour
          description: >-
            The lock is detached, has no running holder, or several commands of one machine wait for it. `roundelay locks`
            shows the lock and its holder.
      - alert: RoundelayOrderStands
        expr: roundelay_order_queue_messages > 0 and changes(roundelay_order_position[5m]) == 0
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: Ordered messages are stuck on {{ $labels.instance }}
          description: >-
            A message is delivered once every member has acknowledged it. `roundelay status` names the member that is
            missing.
      - alert: RoundelayJobOverdue
        expr: time() > max by (lock) (roundelay_job_overdue_timestamp_seconds)
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: The job {{ $labels.lock }} is overdue
          description: >-
            `roundelay jobs {{ $labels.lock }}` shows its last runs. If the job is no longer needed, run
            `roundelay jobs {{ $labels.lock }} --forget`.
      - alert: RoundelayJobNeverSucceeded
        expr: >-
          max by (lock) (roundelay_job_period_seconds)
          unless max by (lock) (roundelay_job_last_success_timestamp_seconds)
        for: 12h
        labels: {severity: warning}
        annotations:
          summary: The job {{ $labels.lock }} has never succeeded
          description: "`roundelay jobs` shows whether it has failed, still runs, or did not report back."
      - alert: RoundelayJobPaused
        expr: max by (lock) (roundelay_job_paused) == 1
        for: 7d
        labels: {severity: warning}
        annotations:
          summary: The job {{ $labels.lock }} has been paused for a week
          description: "`roundelay jobs {{ $labels.lock }} --resume` ends the pause."
