{{- if .Values.networkPolicy.enabled -}}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "apus.name" . }}
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
spec:
  podSelector:
    matchLabels: {{ include "apus.selector" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "apus.selector" . }}
    {{- with .Values.networkPolicy.clients }}
    - from: {{ toJson . }}
      ports: [{port: 6379}, {port: 6380}]
    {{- end }}
    {{- with .Values.networkPolicy.monitors }}
    - from: {{ toJson . }}
      ports: [{port: 8080}]
    {{- end }}
{{- end }}
