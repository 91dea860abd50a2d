# Alert rules for Prometheus, by symptom. Only the first needs the scrape job to be named "pathmesh".
# Load either this file or pathmesh.problems.yml, not both. That file has one alert for each problem, with its ID and its guests.
groups:
  - name: pathmesh
    rules:
      - alert: PathmeshAgentDown
        expr: >-
          (up{job="pathmesh"} == 0 or pathmesh_up == 0)
          unless on (job, instance) last_over_time(pathmesh_node_maintenance[1d]) == 1
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The agent at {{ $labels.instance }} is not responding"
          description: "The paths of this host are not being monitored. On the host, run: systemctl status pathmesh"

      - alert: PathmeshMetricsOld
        expr: time() - pathmesh_report_timestamp_seconds > 300
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The metrics of {{ $labels.node }} are out of date"
          description: "On this node, check the clock and the job that runs 'pathmesh metrics'."

      - alert: PathmeshLunCritical
        expr: pathmesh_lun_status == 2
        labels: {severity: critical}
        annotations:
          summary: "Access or data is at risk: {{ $labels.alias }} on {{ $labels.node }}"
          description: "For the cause and the next steps, run: pathmesh lun show {{ $labels.wwid }}"

      # One alert for a port, an adapter, a controller or a fabric. The rules below skip the problems that it explains.
      - alert: PathmeshSanPartDown
        expr: min by (cluster, cause, name) (pathmesh_cause_paths_left unless pathmesh_cause_maintenance == 1) > 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "The paths through {{ $labels.name }} are down"
          description: "Every LUN still has at least {{ $value }} paths. For the affected LUNs and guests, run: pathmesh status"

      - alert: PathmeshSanLastPath
        expr: min by (cluster, cause, name) (pathmesh_cause_paths_left unless pathmesh_cause_maintenance == 1) <= 1
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "LUNs have {{ if eq $value 0.0 }}no{{ else }}one{{ end }} path left. The paths through {{ $labels.name }} are down"
          description: "For the affected LUNs and guests, run: pathmesh status"

      - alert: PathmeshSanPartSick
        expr: max by (cluster, cause, name) (pathmesh_cause_paths_sick) > 0
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "Paths through {{ $labels.name }} are slow, have errors or are flapping"
          description: "{{ $value }} paths are affected. For the LUNs and guests, run: pathmesh status"

      # These errors can concern a disk without a map, which has no pathmesh_lun_status.
      - alert: PathmeshDirectPathDown
        expr: sum by (cluster, node) (pathmesh_node_findings{code="direct-path-down"})
        labels: {severity: critical}
        annotations:
          summary: "A disk that {{ $labels.node }} uses without a map has lost its path"
          description: "For the affected disks and guests, run: pathmesh status"

      - alert: PathmeshLastPathInMaintenance
        expr: sum by (cluster, node) (pathmesh_node_findings{code="last-path-in-maintenance", about="lun"})
        labels: {severity: critical}
        annotations:
          summary: "LUNs on {{ $labels.node }} depend on parts of the SAN that are in maintenance"
          description: "Do not stop these parts. For the affected LUNs and guests, run: pathmesh status"

      - alert: PathmeshLunLastPath
        expr: >-
          pathmesh_lun_paths_usable == 1 and (pathmesh_lun_paths_expected > 1 or pathmesh_lun_paths_failed > 0) and pathmesh_lun_status == 1
          unless pathmesh_lun_explained == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "One path left: {{ $labels.alias }} on {{ $labels.node }}"
          description: "Restore the failed or lost paths. To list them, run: pathmesh lun show {{ $labels.wwid }}"

      - alert: PathmeshLunWarning
        expr: pathmesh_lun_status == 1 unless pathmesh_lun_explained == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.alias }} on {{ $labels.node }} is usable but has a problem"
          description: "For the cause and the next steps, run: pathmesh lun show {{ $labels.wwid }}"

      - alert: PathmeshNodeUnknown
        expr: pathmesh_node_status == 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The status of the LUNs on {{ $labels.node }} is unknown"
          description: "On {{ $labels.node }}, run: pathmesh doctor"

      # multipathd, apply, storages, NVMe subsystems, membership, and the LUNs whose status does not show a problem.
      - alert: PathmeshNodeError
        expr: >-
          sum by (cluster, node, code) (pathmesh_node_findings{severity="error", about!="lun"})
          or sum by (cluster, node, code) (pathmesh_node_findings_other{severity="error", code!~"direct-path-down|last-path-in-maintenance"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }}: {{ $labels.code }}"
          description: "On {{ $labels.node }}, run: pathmesh doctor"

      - alert: PathmeshNodeWarning
        expr: >-
          sum by (cluster, node, code) (pathmesh_node_findings{severity="warning", about!="lun"})
          unless on (cluster, node, code) pathmesh_node_findings_explained
          or sum by (cluster, node, code) (pathmesh_node_findings_other{severity="warning"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }}: {{ $labels.code }}"
          description: "On {{ $labels.node }}, run: pathmesh doctor"

      - alert: PathmeshNodesSilent
        expr: max by (cluster) (pathmesh_cluster_nodes_silent) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Some nodes of {{ $labels.cluster }} are offline or unreachable"
          description: "Start the affected nodes or check the network. To list them, run: pathmesh node ls"

      - alert: PathmeshConfiguration
        expr: max by (cluster, code) (pathmesh_cluster_findings{severity!="info"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "Configuration problem in {{ $labels.cluster }}: {{ $labels.code }}"
          description: "For the next steps, run: pathmesh status"
