{{- $name := include "apus.name" . -}}
# Neither update-pods.bash nor `kubectl drain` can stop a pod while another is down.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "apus.selector" . }}
