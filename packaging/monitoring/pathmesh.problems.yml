# Alert rules for Prometheus: one alert for each warning and error of `pathmesh status`.
# PathmeshAgentDown needs the scrape job to be named "pathmesh".
groups:
  - name: pathmesh-problems
    rules:
      # Every node exports the problems of the whole cluster. The delays outlast a restart, and a cause that is still widening.
      - alert: PathmeshError
        expr: max by (cluster, id, code, subject) (pathmesh_problem{severity="error"})
        for: 30s
        labels: {severity: critical}
        annotations: &problem
          summary: >-
            {{ $of := printf "{cluster=%q,id=%q}" $labels.cluster $labels.id -}}
            {{ $without := printf "max(pathmesh_problem_guests_without_disk%s) > 0" $of | query -}}
            {{ $error := printf "pathmesh_problem{cluster=%q,id=%q,severity='error'}" $labels.cluster $labels.id | query -}}
            {{ range $without }}{{ .Value }} {{ if eq .Value 1.0 }}guest has{{ else }}guests have{{ end }} no disk. {{ end -}}
            {{ if and $error (not $without) (eq $labels.code "common-cause") }}Access to LUNs is lost or at risk. {{ end -}}
            {{ if not $error }}{{ range printf "max(pathmesh_problem_guests_with_fewer_paths%s) > 0" $of | query -}}
            {{ .Value }} {{ if eq .Value 1.0 }}guest has{{ else }}guests have{{ end }} fewer paths. {{ end }}{{ end -}}
            {{ $labels.subject }}: {{ if eq $labels.code "common-cause" }}paths are down or unreliable{{ else }}{{ $labels.code }}{{ end }}
            {{- range printf "max by (reason) (pathmesh_problem_reason%s)" $of | query }} ({{ .Labels.reason }}){{ end }}
          description: >-
            {{ $of := printf "{cluster=%q,id=%q}" $labels.cluster $labels.id -}}
            {{ range printf "max(pathmesh_problem_resources%s) > 1" $of | query }}LUNs and storages: {{ .Value }}. {{ end -}}
            {{ range printf "max(pathmesh_problem_nodes%s) > 1" $of | query }}Nodes: {{ .Value }}. {{ end -}}
            {{ range printf "max(pathmesh_problem_guests%s) > 0" $of | query }}Guests: {{ .Value }}
            {{- range printf "max(pathmesh_problem_guests_without_disk%s) > 0" $of | query }}, {{ .Value }} without a disk{{ end }}. {{ end -}}
            {{ range printf "max(pathmesh_problem_guests_unknown_nodes%s) > 0" $of | query }}Some guests may be unknown. {{ end -}}
            For the details and the next step, run: pathmesh status {{ $labels.id }}

      - alert: PathmeshWarning
        expr: >-
          max by (cluster, id, code, subject) (pathmesh_problem{severity="warning"})
          unless on (cluster, id) pathmesh_problem{severity="error"}
        for: 2m
        labels: {severity: warning}
        annotations: *problem

      - alert: PathmeshMoreProblems
        expr: sum by (cluster) (max by (cluster, severity) (pathmesh_problems_omitted{severity!="info"})) > 0
        for: 2m
        labels: {severity: warning}
        annotations:
          summary: "Problems of {{ $labels.cluster }} that have no alert of their own: {{ $value }}"
          description: "To list all problems, run: pathmesh status -v"

      - alert: PathmeshAuditWarnings
        expr: max by (cluster) (pathmesh_cluster_audit_warnings or pathmesh_audit_warnings) > 0
        for: 15m
        labels: {severity: info}
        annotations:
          summary: "The audit of {{ $labels.cluster }} has warnings"
          description: "To fix or accept them, run: pathmesh audit"

      # The remaining rules report that the list of problems may be incomplete.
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

      - alert: PathmeshStateUnknown
        expr: >-
          count by (cluster) (pathmesh_cluster_status == 3 or pathmesh_node_status == 3)
          unless on (cluster) pathmesh_problem{severity!="info"}
        for: 15m
        labels: {severity: warning}
        annotations:
          summary: "A part of {{ $labels.cluster }} has been in an unknown state for 15 minutes"
          description: "For the reason, run: pathmesh status"
