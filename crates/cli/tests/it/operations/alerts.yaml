# Tests of deploy/prometheus-rules.yaml for `promtool test rules`. Each series has one value per minute.
rule_files: [prometheus-rules.yaml]
tests:
  - name: all agents die, and their targets stay
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x4 stale}
      - {series: 'roundelay_view_number{instance="web2"}', values: 3x4 stale}
      - {series: 'up{instance="web1"}', values: 1x4 0x60}
      - {series: 'up{instance="web2"}', values: 1x4 0x60}
    promql_expr_test: &fires_and_stays
      - {expr: &firing 'count by (alertname) (ALERTS{alertstate="firing"})', eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 8m, exp_samples: &all_down [{labels: '{alertname="RoundelayAllAgentsDown"}', value: 1}]}
      - {expr: *firing, eval_time: 1h, exp_samples: *all_down}

  - name: all targets vanish, as those of deleted pods do
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x4 stale}
      - {series: 'up{instance="web1"}', values: 1x4 stale}
      - {series: 'up{instance="database"}', values: 1x60}
    promql_expr_test: *fires_and_stays

  - name: one agent keeps running
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x4 stale}
      - {series: 'roundelay_view_number{instance="web2"}', values: 3x4 4x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 12m, exp_samples: []}

  - name: all agents restart within a minute
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x4 stale 4x4}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[10m])', eval_time: 10m, exp_samples: []}

  - name: observers without a majority raise one alert together
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x20}
      - {series: 'roundelay_view_number{instance="web8"}', values: 3x20}
      - {series: 'roundelay_view_number{instance="web9"}', values: 3x20}
      - {series: 'roundelay_observer{instance="web1"}', values: 0x20}
      - {series: 'roundelay_observer{instance="web8"}', values: 1x20}
      - {series: 'roundelay_observer{instance="web9"}', values: 1x20}
      - {series: 'roundelay_quorum{instance="web1"}', values: 1x20}
      - {series: 'roundelay_quorum{instance="web8"}', values: 1 0 1x2 0x4 1x10}
      - {series: 'roundelay_quorum{instance="web9"}', values: 1x4 0x4 1x10}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[10m])', eval_time: 4m, exp_samples: []}
      - {expr: *firing, eval_time: 7m, exp_samples: [{labels: '{alertname="RoundelayObserversCutOff"}', value: 1}]}
      - {expr: *firing, eval_time: 11m, exp_samples: []}

  - name: a member without a majority is no observer
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x10}
      - {series: 'roundelay_observer{instance="web1"}', values: 0x10}
      - {series: 'roundelay_quorum{instance="web1"}', values: 0x10}
    promql_expr_test:
      - {expr: *firing, eval_time: 5m, exp_samples: [{labels: '{alertname="RoundelayNoMajority"}', value: 1}]}

  - name: a place is filled soon, and another one stays free
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x30}
      - {series: 'roundelay_members_wanted{instance="web1"}', values: 7x30}
      - {series: 'roundelay_members_wanted{instance="web2"}', values: 7x30}
      - {series: 'roundelay_members{instance="web1"}', values: &members 7 6x2 7x5 6x9 7x10}
      - {series: 'roundelay_members{instance="web2"}', values: *members}
    promql_expr_test:
      - {expr: 'count_over_time(ALERTS{alertstate="firing"}[15m])', eval_time: 14m, exp_samples: []}
      - {expr: *firing, eval_time: 16m, exp_samples: [{labels: '{alertname="RoundelayTooFewMembers"}', value: 1}]}
      - {expr: *firing, eval_time: 21m, exp_samples: []}

  - name: a machine stays away, and then returns
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x60}
      - {series: 'roundelay_link_up{instance="web1", peer="web3"}', values: 1x4 0x24 1x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 19m, exp_samples: []}
      - {expr: *firing, eval_time: 21m, exp_samples: &unreachable [{labels: '{alertname="RoundelayMemberUnreachable"}', value: 1}]}
      - {expr: *firing, eval_time: 31m, exp_samples: []}

  - name: a machine is away most of the time until it is forgotten, and another one only now and then
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x70}
      - {series: 'roundelay_link_up{instance="web1", peer="web2"}', values: 1x8 0 1x8 0 1x8 0 1x8 0 1x8 0 1x20}
      - {series: 'roundelay_link_up{instance="web1", peer="web3"}', values: 0x8 1 0x8 1 0x8 1 0x8 1 0x8 1 0x4 stale}
    promql_expr_test:
      - {expr: *firing, eval_time: 39m, exp_samples: *unreachable}
      - {expr: *firing, eval_time: 49m, exp_samples: *unreachable}
      - {expr: *firing, eval_time: 56m, exp_samples: []}

  - name: only a waiter that calls no job is stuck
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x300}
      - {series: 'roundelay_lock_waiters{instance="web1"}', values: 1x180 2x120}
      - {series: 'roundelay_lock_standbys{instance="web1"}', values: 0x300}
      - {series: 'roundelay_job_waiters{instance="web1"}', values: 1x300}
      - {series: 'roundelay_lock_wait_seconds_count{instance="web1"}', values: 5x300}
      - {series: 'roundelay_lock_hold_seconds_count{instance="web1"}', values: 5x300}
    promql_expr_test:
      - {expr: *firing, eval_time: 170m, exp_samples: []}
      - {expr: *firing, eval_time: 270m, exp_samples: [{labels: '{alertname="RoundelayLocksWait"}', value: 1}]}

  - name: a standby is not stuck, but a further waiter is
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x300}
      - {series: 'roundelay_lock_waiters{instance="web1"}', values: 2x180 3x120}
      - {series: 'roundelay_job_waiters{instance="web1"}', values: 1x300}
      - {series: 'roundelay_lock_standbys{instance="web1"}', values: 1x300}
      - {series: 'roundelay_lock_wait_seconds_count{instance="web1"}', values: 5x300}
      - {series: 'roundelay_lock_hold_seconds_count{instance="web1"}', values: 5x300}
    promql_expr_test:
      - {expr: *firing, eval_time: 170m, exp_samples: []}
      - {expr: *firing, eval_time: 270m, exp_samples: [{labels: '{alertname="RoundelayLocksWait"}', value: 1}]}

  - name: a long drain is no problem, but another member is
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x100}
      - {series: 'roundelay_draining{instance="web1"}', values: 0x100}
      - {series: 'roundelay_draining{instance="web2"}', values: 1x100}
      - {series: 'roundelay_quorum{instance="web2"}', values: 1x100}
      - {series: 'roundelay_findings{instance="web1", check="member", severity="problem"}', values: 1x60 2x40}
      - {series: 'roundelay_findings{instance="web2", check="group", severity="problem"}', values: 1x100}
    promql_expr_test:
      - {expr: *firing, eval_time: 59m, exp_samples: []}
      - {expr: *firing, eval_time: 95m, exp_samples: [{labels: '{alertname="RoundelayProblem"}', value: 1}]}

  - name: a schedule is overdue by its own time
    interval: 1m
    input_series:
      - {series: 'roundelay_view_number{instance="web1"}', values: 3x30}
      - {series: 'roundelay_job_period_seconds{lock="backup"}', values: 60x30}
      - {series: 'roundelay_job_last_success_timestamp_seconds{lock="backup"}', values: 0x30}
      - {series: 'roundelay_job_overdue_timestamp_seconds{lock="backup"}', values: 600x30}
      - {series: 'roundelay_job_paused{lock="backup"}', values: 0x30}
    promql_expr_test:
      - {expr: *firing, eval_time: 9m, exp_samples: []}
      - {expr: *firing, eval_time: 15m, exp_samples: [{labels: '{alertname="RoundelayJobOverdue"}', value: 1}]}
