{{- $name := include "apus.name" . -}}
# Behind this Service, the cluster looks like one stand-alone server. It has only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-gateway
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
  {{- with .Values.gateway.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.gateway.type }}
  {{- with .Values.gateway.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector: {{ include "apus.selector" . }}
  ports:
    - {name: gateway, port: {{ .Values.gateway.port }}, targetPort: gateway}
---
# Cluster clients connect to this Service, which has only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-client
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
spec:
  selector: {{ include "apus.selector" . }}
  ports:
    - {name: client, port: 6379}
---
# This Service gives each pod its name.
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
  annotations:
    # `helm upgrade` reads this, so that the cluster keeps the settings that it got when it was new.
    apus/installed-defaults: {{ include "apus.installedDefaults" . | quote }}
spec:
  clusterIP: None
  # Nodes must find each other by name before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "apus.selector" . }}
  ports:
    - {name: client, port: 6379}
    - {name: bus, port: 16379}
    - {name: http, port: 8080}
