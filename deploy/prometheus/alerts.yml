# SPDX-License-Identifier: Apache-2.0
# Alerts for the job in prometheus.yml. After a change, run: promtool test rules alerts_test.yml
groups:
  - name: goferbroke
    rules:
      - alert: GoferBrokeNodeDown
        expr: up{job="goferbroke"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus cannot scrape {{ $labels.instance }}."
          description: Start the node or check its HTTP port. If it is gone for good, run gofer forget.

      - alert: GoferBrokeNoTargets
        expr: absent(up{job="goferbroke"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "Prometheus knows no GoferBroke nodes."
          description: Check the URL and the token in http_sd_configs, and that the nodes run with --http.

      # No `for`: the failure detector has already confirmed the death. A member that leaves cleanly is not dead.
      - alert: GoferBrokeMemberDead
        expr: max by (job, cluster) (goferbroke_members{job="goferbroke", status="dead"}) > 0
        labels:
          severity: warning
        annotations:
          summary: "Members declared dead in cluster {{ $labels.cluster }}: {{ $value }}."
          description: Find them with gofer members and read gofer explain. Restart them, or run gofer forget.

      - alert: GoferBrokeMembersDisagree
        expr: |
          max by (job, cluster) (goferbroke_members{job="goferbroke", status="alive"})
          != min by (job, cluster) (goferbroke_members{job="goferbroke", status="alive"})
        for: 5m
        labels:
          severity: critical
        annotations:
          summary: "The nodes of cluster {{ $labels.cluster }} count different numbers of live members."
          description: Run gofer doctor and gofer reachability to find the partition or the one-way link.

      # With `max`, one node that is cut off does not raise it. A service whose last instance was removed or has left has no series.
      - alert: GoferBrokeServiceDown
        expr: max by (job, cluster, service) (goferbroke_service_instances{job="goferbroke", health=~"healthy|warning"}) == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The service {{ $labels.service }} of cluster {{ $labels.cluster }} has no healthy instance."
          description: Run gofer services to see which instances are failing, draining or dead.

      - alert: GoferBrokeUnresponsive
        expr: goferbroke_responsive{job="goferbroke"} == 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "The event loop of {{ $labels.instance }} is not making progress."
          description: Check the host's CPU and memory, then restart the node.

      - alert: GoferBrokeNotReady
        expr: goferbroke_serving{job="goferbroke"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has not joined a cluster, or is still leaving."
          description: Run gofer info on the node, and check its seeds and TLS settings.

      - alert: GoferBrokeErrorProblem
        expr: goferbroke_problems{job="goferbroke", severity="error"} > 0
        for: 1m
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} has the error {{ $labels.code }}."
          description: Run gofer doctor, and look up the code in docs/reference/PROBLEM-CODES.md.

      # Sustained pacing has its own alert.
      - alert: GoferBrokeWarningProblem
        expr: goferbroke_problems{job="goferbroke", severity="warning", code!="sustained_pacing"} > 0
        for: 15m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} has the warning {{ $labels.code }}."
          description: Run gofer doctor, and look up the code in docs/reference/PROBLEM-CODES.md.

      # The last tenth of the lifetime, at most 7 days. The warning certificate_expiring begins at the last fifth.
      # "ca" is the CA of the chain that expires first. An outdated revocation list still applies, so it is only a warning problem.
      - alert: GoferBrokeCertificateExpiring
        expr: |
          goferbroke_certificate_expiry_timestamp_seconds{job="goferbroke"} - time()
          < clamp_max((goferbroke_certificate_expiry_timestamp_seconds - goferbroke_certificate_start_timestamp_seconds) / 10, 7 * 86400)
        labels:
          severity: critical
        annotations:
          summary: "The {{ $labels.certificate }} certificate of {{ $labels.instance }} is about to expire or has expired."
          description: Renew it and replace the files. The node reloads them without a restart.

      - alert: GoferBrokeDiskAlmostFull
        expr: goferbroke_storage_free_bytes{job="goferbroke"} / goferbroke_storage_size_bytes < 0.1
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "Less than 10% of the data directory's disk is free on {{ $labels.instance }}."
          description: Free space. When the disk is full, the node keeps its changes in memory only.

      - alert: GoferBrokeDiskUnreadable
        expr: goferbroke_storage_readable{job="goferbroke"} == 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "The data directory of {{ $labels.instance }} is missing or its disk does not answer."
          description: Check the directory and its file system before you stop the node.

      - alert: GoferBrokeSustainedPacing
        expr: goferbroke_problems{job="goferbroke", code="sustained_pacing"} > 0
        for: 5m
        labels:
          severity: warning
        annotations:
          summary: "{{ $labels.instance }} sets changes faster than the cluster can replicate them."
          description: Set fewer or smaller values, or look for a slow member or link with gofer reachability.

      - alert: GoferBrokeRestartLoop
        expr: changes(process_start_time_seconds{job="goferbroke"}[15m]) >= 3
        labels:
          severity: critical
        annotations:
          summary: "{{ $labels.instance }} restarted {{ $value }} times in 15 minutes."
          description: Read the end of the node's log, and check whether the system killed it for lack of memory.

      - alert: GoferBrokeMixedVersions
        expr: count by (job, cluster) (count by (job, cluster, version) (goferbroke_build_info{job="goferbroke"})) > 1
        for: 1h
        labels:
          severity: warning
        annotations:
          summary: "Cluster {{ $labels.cluster }} has run {{ $value }} versions for an hour."
          description: Finish the upgrade. gofer doctor lists the nodes of each version.
