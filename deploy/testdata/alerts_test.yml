# Unit tests of alerts.yml, for promtool test rules.
rule_files: [../alerts.yml]
evaluation_interval: 1m
tests:
  - name: all replicas go down, and stay down for days
    interval: 1m
    input_series:
      - {series: 'up{job="kvd",instance="a"}', values: 1x4 0x3000}
      - {series: 'up{job="kvd",instance="b"}', values: 1x4 0x3000}
      - {series: 'seaworthy_term{job="kvd",instance="a"}', values: 1x4 stale}
      - {series: 'seaworthy_term{job="kvd",instance="b"}', values: 1x4 stale}
      - {series: 'up{job="printer",instance="c"}', values: 0x3000}
    promql_expr_test:
      - {eval_time: 4m, expr: ALERTS, exp_samples: []}
      - eval_time: 10m
        expr: &firing count by (alertname, job) (ALERTS{alertstate="firing"})
        exp_samples: &down [{labels: '{alertname="SeaworthyClusterDown",job="kvd"}', value: 1}]
      - {eval_time: 48h, expr: *firing, exp_samples: *down}

  - name: the targets of one of two clusters disappear from service discovery
    interval: 1m
    input_series:
      - {series: 'up{job="orders",instance="a"}', values: 1x4 stale}
      - {series: 'seaworthy_term{job="orders",instance="a"}', values: 1x4 stale}
      - {series: 'seaworthy_term{job="kvd",instance="b"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing, exp_samples: [{labels: '{alertname="SeaworthyClusterDown",job="orders"}', value: 1}]}

  - name: no scrape has ever succeeded, for example because the token is wrong
    interval: 1m
    input_series:
      - {series: 'up{job="orders",instance="a"}', values: 0x20}
    promql_expr_test:
      - {eval_time: 10m, expr: *firing, exp_samples: [{labels: '{alertname="SeaworthyNoMetrics"}', value: 1}]}

  - name: a certificate has 20 days left, a CA has 2, and a replacement is invalid
    interval: 1m
    input_series:
      - {series: 'seaworthy_term{job="kvd",instance="a"}', values: 1x20}
      - {series: 'seaworthy_certificate_expiry_timestamp_seconds{job="kvd",instance="a",certificate="replica"}', values: 1728000x20}
      - {series: 'seaworthy_certificate_expiry_timestamp_seconds{job="kvd",instance="a",certificate="ca"}', values: 172800x20}
      - {series: 'seaworthy_certificate_expiry_timestamp_seconds{job="kvd",instance="b",certificate="ca"}', values: 9000000x20}
      - {series: 'seaworthy_secrets_invalid{job="kvd",instance="a"}', values: 1x20}
      - {series: 'seaworthy_secrets_invalid{job="kvd",instance="b"}', values: 0x20}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, certificate) (ALERTS{alertstate="firing"})
        exp_samples:
          - {labels: '{alertname="SeaworthyCertificateExpiresSoon",certificate="replica"}', value: 1}
          - {labels: '{alertname="SeaworthyCertificateExpiresSoon",certificate="ca"}', value: 1}
          - {labels: '{alertname="SeaworthyCertificateAboutToExpire",certificate="ca"}', value: 1}
          - {labels: '{alertname="SeaworthySecretsInvalid"}', value: 1}

  - name: one store is at 95% of its quota, one at 50%, and one has no quota
    interval: 1m
    input_series:
      - {series: 'seaworthy_term{job="kvd",instance="a"}', values: 1x20}
      - {series: 'seaworthy_store_bytes{job="kvd",instance="a"}', values: 95x20}
      - {series: 'seaworthy_store_quota_bytes{job="kvd",instance="a"}', values: 100x20}
      - {series: 'seaworthy_store_bytes{job="kvd",instance="b"}', values: 95x20}
      - {series: 'seaworthy_store_quota_bytes{job="kvd",instance="b"}', values: 190x20}
      - {series: 'seaworthy_store_bytes{job="kvd",instance="c"}', values: 95x20}
      - {series: 'seaworthy_store_quota_bytes{job="kvd",instance="c"}', values: 0x20}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="SeaworthyStoreNearlyFull",instance="a"}', value: 1}]

  - name: one start has repaired corruption, one a torn write, and one has repaired corruption two days ago
    interval: 1m
    input_series:
      - {series: 'seaworthy_term{job="kvd",instance="a"}', values: 1x20}
      - {series: 'seaworthy_startup_repairs_total{job="kvd",instance="a",kind="corruption"}', values: 1x20}
      - {series: 'process_start_time_seconds{job="kvd",instance="a"}', values: 0x20}
      - {series: 'seaworthy_startup_repairs_total{job="kvd",instance="b",kind="corruption"}', values: 0x20}
      - {series: 'seaworthy_startup_repairs_total{job="kvd",instance="b",kind="torn_write"}', values: 1x20}
      - {series: 'seaworthy_startup_repairs_total{job="kvd",instance="c",kind="corruption"}', values: 1x20}
      - {series: 'process_start_time_seconds{job="kvd",instance="c"}', values: -172800x20}
    promql_expr_test:
      - eval_time: 10m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="SeaworthyCorruptionRepaired",instance="a"}', value: 1}]

  - name: voter 3 is dead beside learner 4, and the leader changes meanwhile
    interval: 1m
    input_series:
      - {series: 'seaworthy_term{job="kvd",instance="1"}', values: 1x20}
      - {series: 'seaworthy_term{job="kvd",instance="2"}', values: 1x20}
      - {series: 'seaworthy_term{job="kvd",instance="4"}', values: 1x20}
      - {series: 'seaworthy_voters{job="kvd",instance="1"}', values: 3x20}
      - {series: 'seaworthy_role{job="kvd",instance="1",role="leader"}', values: 1x3 0x16}
      - {series: 'seaworthy_role{job="kvd",instance="2",role="leader"}', values: 0x3 1x16}
      - {series: 'seaworthy_peer_connected{job="kvd",instance="1",peer="3"}', values: 0x20}
      - {series: 'seaworthy_peer_connected{job="kvd",instance="2",peer="3"}', values: 0x20}
      - {series: 'seaworthy_peer_connected{job="kvd",instance="2",peer="4"}', values: 1x20}
    promql_expr_test:
      - eval_time: 6m
        expr: &peers count by (alertname, peer) (ALERTS{alertstate="firing"})
        exp_samples: &lost [{labels: '{alertname="SeaworthyPeerUnreachable",peer="3"}', value: 1}]

  - name: voter 2 restarts, and then voter 3 is cut off but still scraped
    interval: 1m
    input_series:
      - {series: 'seaworthy_term{job="kvd",instance="1"}', values: 1x20}
      - {series: 'seaworthy_term{job="kvd",instance="2"}', values: 1x20}
      - {series: 'seaworthy_term{job="kvd",instance="3"}', values: 1x20}
      - {series: 'seaworthy_voters{job="kvd",instance="1"}', values: 3x20}
      - {series: 'seaworthy_role{job="kvd",instance="1",role="leader"}', values: 1x20}
      - {series: 'seaworthy_role{job="kvd",instance="3",role="leader"}', values: 0x20}
      - {series: 'seaworthy_peer_connected{job="kvd",instance="1",peer="2"}', values: 0x2 1x17}
      - {series: 'seaworthy_peer_connected{job="kvd",instance="1",peer="3"}', values: 1x5 0x14}
      - {series: 'seaworthy_peer_connected{job="kvd",instance="3",peer="1"}', values: 1x5 0x14}
    promql_expr_test:
      - {eval_time: 2m, expr: *peers, exp_samples: []}
      - {eval_time: 15m, expr: *peers, exp_samples: *lost}

  - name: one replica is repaired within minutes, and another stays excluded
    interval: 1m
    input_series:
      - {series: 'seaworthy_term{job="kvd",instance="a"}', values: 1x20}
      - {series: 'seaworthy_entries_missing{job="kvd",instance="a"}', values: 0x20}
      - {series: 'seaworthy_entries_missing{job="kvd",instance="b"}', values: 1x3 0x16}
      - {series: 'seaworthy_entries_missing{job="kvd",instance="c"}', values: 1x20}
    promql_expr_test:
      - {eval_time: 3m, expr: *firing, exp_samples: []}
      - eval_time: 10m
        expr: count by (alertname, instance) (ALERTS{alertstate="firing"})
        exp_samples: [{labels: '{alertname="SeaworthyReplicaCannotVote",instance="c"}', value: 1}]
