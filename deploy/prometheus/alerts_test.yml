# SPDX-License-Identifier: Apache-2.0
# Each alert is quiet at first and then fires once. Run: promtool test rules alerts_test.yml
rule_files:
  - alerts.yml
evaluation_interval: 1m

tests:
  - interval: 1m
    input_series:
      - series: up{job="goferbroke", cluster="shop", instance="a"}
        values: 1 0x9
      - series: up{job="goferbroke", cluster="shop", instance="b"}
        values: 1 0 1x8
      - series: up{job="other", cluster="shop", instance="c"}
        values: 0x9
    alert_rule_test:
      - {alertname: GoferBrokeNodeDown, eval_time: 1m}
      - alertname: GoferBrokeNodeDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, severity: critical}
            exp_annotations:
              summary: "Prometheus cannot scrape a."
              description: Start the node or check its HTTP port. If it is gone for good, run gofer forget.

  - interval: 1m
    input_series:
      - series: up{job="goferbroke", cluster="shop", instance="a"}
        values: 1 1 stale
    alert_rule_test:
      - {alertname: GoferBrokeNoTargets, eval_time: 6m}
      - alertname: GoferBrokeNoTargets
        eval_time: 7m
        exp_alerts:
          - exp_labels: {job: goferbroke, severity: critical}
            exp_annotations:
              summary: "Prometheus knows no GoferBroke nodes."
              description: Check the URL and the token in http_sd_configs, and that the nodes run with --http.

  - interval: 1m
    input_series:
      - series: goferbroke_members{job="goferbroke", cluster="shop", instance="a", status="dead"}
        values: 0 1
      - series: goferbroke_members{job="goferbroke", cluster="shop", instance="b", status="dead"}
        values: 0 1
      - series: goferbroke_members{job="goferbroke", cluster="shop", instance="a", status="left"}
        values: 2 2
    alert_rule_test:
      - {alertname: GoferBrokeMemberDead, eval_time: 0m}
      - alertname: GoferBrokeMemberDead
        eval_time: 1m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, severity: warning}
            exp_annotations:
              summary: "Members declared dead in cluster shop: 1."
              description: Find them with gofer members and read gofer explain. Restart them, or run gofer forget.

  - interval: 1m
    input_series:
      - series: goferbroke_members{job="goferbroke", cluster="shop", instance="a", status="alive"}
        values: 3x9
      - series: goferbroke_members{job="goferbroke", cluster="shop", instance="b", status="alive"}
        values: 3 2x9
      - series: goferbroke_members{job="goferbroke", cluster="other", instance="c", status="alive"}
        values: 7x9
    alert_rule_test:
      - {alertname: GoferBrokeMembersDisagree, eval_time: 5m}
      - alertname: GoferBrokeMembersDisagree
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, severity: critical}
            exp_annotations:
              summary: "The nodes of cluster shop count different numbers of live members."
              description: Run gofer doctor and gofer reachability to find the partition or the one-way link.

  - interval: 1m
    input_series:
      - series: goferbroke_responsive{job="goferbroke", cluster="shop", instance="a"}
        values: 1 0x9
      - series: goferbroke_responsive{job="goferbroke", cluster="shop", instance="b"}
        values: 1x9
    alert_rule_test:
      - {alertname: GoferBrokeUnresponsive, eval_time: 1m}
      - alertname: GoferBrokeUnresponsive
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, severity: critical}
            exp_annotations:
              summary: "The event loop of a is not making progress."
              description: Check the host's CPU and memory, then restart the node.

  - interval: 1m
    input_series:
      - series: goferbroke_serving{job="goferbroke", cluster="shop", instance="a"}
        values: 0x9
      - series: goferbroke_serving{job="goferbroke", cluster="shop", instance="b"}
        values: 0 1x9
    alert_rule_test:
      - {alertname: GoferBrokeNotReady, eval_time: 4m}
      - alertname: GoferBrokeNotReady
        eval_time: 5m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, severity: warning}
            exp_annotations:
              summary: "a has not joined a cluster, or is still leaving."
              description: Run gofer info on the node, and check its seeds and TLS settings.

  - interval: 1m
    input_series:
      - series: goferbroke_problems{job="goferbroke", cluster="shop", instance="a", code="data_directory_full", severity="error"}
        values: 0 1x9
      - series: goferbroke_problems{job="goferbroke", cluster="shop", instance="a", code="link_stalls", severity="warning"}
        values: 1x9
    alert_rule_test:
      - {alertname: GoferBrokeErrorProblem, eval_time: 1m}
      - alertname: GoferBrokeErrorProblem
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, code: data_directory_full, severity: critical}
            exp_annotations:
              summary: "a has the error data_directory_full."
              description: Run gofer doctor, and look up the code in docs/reference/PROBLEM-CODES.md.

  - interval: 1m
    input_series:
      - series: goferbroke_problems{job="goferbroke", cluster="shop", instance="a", code="link_stalls", severity="warning"}
        values: 1x20
      - series: goferbroke_problems{job="goferbroke", cluster="shop", instance="a", code="sustained_pacing", severity="warning"}
        values: 1x20
    alert_rule_test:
      - {alertname: GoferBrokeWarningProblem, eval_time: 14m}
      - alertname: GoferBrokeWarningProblem
        eval_time: 15m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, code: link_stalls, severity: warning}
            exp_annotations:
              summary: "a has the warning link_stalls."
              description: Run gofer doctor, and look up the code in docs/reference/PROBLEM-CODES.md.

  - interval: 1m
    input_series:
      - series: goferbroke_certificate_start_timestamp_seconds{job="goferbroke", cluster="shop", instance="a", certificate="node"}
        values: 0x60
      - series: goferbroke_certificate_expiry_timestamp_seconds{job="goferbroke", cluster="shop", instance="a", certificate="node"}
        values: 3600x60
      - series: goferbroke_certificate_start_timestamp_seconds{job="goferbroke", cluster="shop", instance="a", certificate="ca"}
        values: -300000000x60
      - series: goferbroke_certificate_expiry_timestamp_seconds{job="goferbroke", cluster="shop", instance="a", certificate="ca"}
        values: 2592000x60
    alert_rule_test:
      - {alertname: GoferBrokeCertificateExpiring, eval_time: 53m}
      - alertname: GoferBrokeCertificateExpiring
        eval_time: 55m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, certificate: node, severity: critical}
            exp_annotations:
              summary: "The node certificate of a is about to expire or has expired."
              description: Renew it and replace the files. The node reloads them without a restart.

  - interval: 1m
    input_series:
      - series: goferbroke_storage_free_bytes{job="goferbroke", cluster="shop", instance="a"}
        values: 11 9x9
      - series: goferbroke_storage_size_bytes{job="goferbroke", cluster="shop", instance="a"}
        values: 100x9
    alert_rule_test:
      - {alertname: GoferBrokeDiskAlmostFull, eval_time: 5m}
      - alertname: GoferBrokeDiskAlmostFull
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, severity: warning}
            exp_annotations:
              summary: "Less than 10% of the data directory's disk is free on a."
              description: Free space. When the disk is full, the node keeps its changes in memory only.

  - interval: 1m
    input_series:
      - series: goferbroke_storage_readable{job="goferbroke", cluster="shop", instance="a"}
        values: 1 0x9
    alert_rule_test:
      - {alertname: GoferBrokeDiskUnreadable, eval_time: 5m}
      - alertname: GoferBrokeDiskUnreadable
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, severity: warning}
            exp_annotations:
              summary: "The data directory of a is missing or its disk does not answer."
              description: Check the directory and its file system before you stop the node.

  - interval: 1m
    input_series:
      - series: goferbroke_problems{job="goferbroke", cluster="shop", instance="a", code="sustained_pacing", severity="warning"}
        values: 0 1x9
    alert_rule_test:
      - {alertname: GoferBrokeSustainedPacing, eval_time: 5m}
      - alertname: GoferBrokeSustainedPacing
        eval_time: 6m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, code: sustained_pacing, severity: warning}
            exp_annotations:
              summary: "a sets changes faster than the cluster can replicate them."
              description: Set fewer or smaller values, or look for a slow member or link with gofer reachability.

  - interval: 1m
    input_series:
      - series: process_start_time_seconds{job="goferbroke", cluster="shop", instance="a"}
        values: 0 50 110 170
      - series: process_start_time_seconds{job="goferbroke", cluster="shop", instance="b"}
        values: 0 50 50 50
    alert_rule_test:
      - {alertname: GoferBrokeRestartLoop, eval_time: 2m}
      - alertname: GoferBrokeRestartLoop
        eval_time: 3m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, instance: a, severity: critical}
            exp_annotations:
              summary: "a restarted 3 times in 15 minutes."
              description: Read the end of the node's log, and check whether the system killed it for lack of memory.

  - interval: 1m
    input_series:
      - series: goferbroke_build_info{job="goferbroke", cluster="shop", instance="a", version="1.0.0"}
        values: 1x70
      - series: goferbroke_build_info{job="goferbroke", cluster="shop", instance="b", version="1.1.0"}
        values: 1x70
      - series: goferbroke_build_info{job="goferbroke", cluster="shop", instance="c", version="1.1.0"}
        values: 1x70
    alert_rule_test:
      - {alertname: GoferBrokeMixedVersions, eval_time: 59m}
      - alertname: GoferBrokeMixedVersions
        eval_time: 60m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, severity: warning}
            exp_annotations:
              summary: "Cluster shop has run 2 versions for an hour."
              description: Finish the upgrade. gofer doctor lists the nodes of each version.

  - interval: 1m
    input_series:
      - series: goferbroke_service_instances{job="goferbroke", cluster="shop", instance="a", service="web", health="healthy"}
        values: 1 0 0
      - series: goferbroke_service_instances{job="goferbroke", cluster="shop", instance="a", service="web", health="failing"}
        values: 0 1 1
      - series: goferbroke_service_instances{job="goferbroke", cluster="shop", instance="a", service="db", health="healthy"}
        values: 0 0 0
      - series: goferbroke_service_instances{job="goferbroke", cluster="shop", instance="b", service="db", health="healthy"}
        values: 1 1 1
      - series: goferbroke_service_instances{job="goferbroke", cluster="shop", instance="a", service="mail", health="healthy"}
        values: 0 0 0
      - series: goferbroke_service_instances{job="goferbroke", cluster="shop", instance="a", service="mail", health="warning"}
        values: 1 1 1
    alert_rule_test:
      - {alertname: GoferBrokeServiceDown, eval_time: 1m}
      - alertname: GoferBrokeServiceDown
        eval_time: 2m
        exp_alerts:
          - exp_labels: {job: goferbroke, cluster: shop, service: web, severity: critical}
            exp_annotations:
              summary: "The service web of cluster shop has no healthy instance."
              description: Run gofer services to see which instances are failing, draining or dead.
