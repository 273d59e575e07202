{{- $name := include "apus.name" . -}}
{{- if .Values.metrics.podMonitor.enabled -}}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . .Values.metrics.podMonitor.labels) }}
spec:
  selector:
    matchLabels: {{ include "apus.selector" . }}
  podMetricsEndpoints:
    - port: http
      basicAuth:
        username: {name: {{ quote .Values.metrics.secret }}, key: username}
        password: {name: {{ quote .Values.metrics.secret }}, key: password}
      {{- if .Values.tls.secret }}
      scheme: https
      tlsConfig:
        serverName: {{ $name }}-gateway.{{ .Release.Namespace }}.svc
        ca: {secret: {name: {{ quote .Values.tls.secret }}, key: ca.crt}}
        {{- if .Values.tls.clientCertificates }}
        cert: {secret: {name: {{ quote .Values.tls.secret }}, key: tls.crt}}
        keySecret: {name: {{ quote .Values.tls.secret }}, key: tls.key}
        {{- end }}
      {{- end }}
      # alerts.yml and grafana.json use these labels.
      relabelings:
        - {targetLabel: job, replacement: apus}
        - {targetLabel: apus_cluster, replacement: {{ .Release.Namespace }}/{{ $name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
