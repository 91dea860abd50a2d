# Alert rules for Prometheus. Only the first needs the scrape job to be named "pathmesh".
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
          summary: "The agent at {{ $labels.instance }} does not answer"
          description: "Nobody watches that host's paths. There: systemctl status pathmesh"

      - alert: PathmeshMetricsOld
        expr: time() - pathmesh_report_timestamp_seconds > 300
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "The metrics of {{ $labels.node }} are old"
          description: "Look at the job that runs pathmesh metrics there, and at that host's clock."

      - alert: PathmeshLunCritical
        expr: pathmesh_lun_status == 2
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.alias }} on {{ $labels.node }}: access or data is at risk"
          description: "Why, and what to do: pathmesh lun show {{ $labels.wwid }}"

      - alert: PathmeshLunLastPath
        expr: pathmesh_lun_paths_usable == 1 and (pathmesh_lun_paths_expected > 1 or pathmesh_lun_paths_failed > 0) and pathmesh_lun_status == 1
        for: 5m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.alias }} on {{ $labels.node }} is on its last path"
          description: "Bring the others back. They are named by: pathmesh lun show {{ $labels.wwid }}"

      - alert: PathmeshLunWarning
        expr: pathmesh_lun_status == 1
        for: 1m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.alias }} on {{ $labels.node }} works, but not as it should"
          description: "Why, and what to do: pathmesh lun show {{ $labels.wwid }}"

      - alert: PathmeshNodeUnknown
        expr: pathmesh_node_status == 3
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "It is not known how the LUNs of {{ $labels.node }} are"
          description: "There: pathmesh doctor"

      # multipathd, apply, storages, NVMe subsystems, membership.
      - alert: PathmeshNodeError
        expr: sum by (cluster, node, code) (pathmesh_node_findings{severity="error", about!="lun"})
        for: 1m
        labels: {severity: critical}
        annotations:
          summary: "{{ $labels.node }}: {{ $labels.code }}"
          description: "There: pathmesh doctor"

      - alert: PathmeshNodeWarning
        expr: sum by (cluster, node, code) (pathmesh_node_findings{severity="warning", about!="lun"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "{{ $labels.node }}: {{ $labels.code }}"
          description: "There: pathmesh doctor"

      - alert: PathmeshNodesSilent
        expr: max by (cluster) (pathmesh_cluster_nodes_silent) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Not all nodes of {{ $labels.cluster }} hear each other"
          description: "Start them, or look at the network. They are named by: pathmesh node ls"

      - alert: PathmeshConfiguration
        expr: max by (cluster, code) (pathmesh_cluster_findings{severity!="info"})
        for: 5m
        labels: {severity: warning}
        annotations:
          summary: "The configuration of {{ $labels.cluster }}: {{ $labels.code }}"
          description: "What to do: pathmesh status"
