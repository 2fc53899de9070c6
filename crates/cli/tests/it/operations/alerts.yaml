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
