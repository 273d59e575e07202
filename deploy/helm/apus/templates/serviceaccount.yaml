{{- if .Values.serviceAccount.create -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "apus.serviceAccount" . | quote }}
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
  annotations: {{ toJson .Values.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}
