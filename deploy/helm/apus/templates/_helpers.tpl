{{/* The name of the objects. A dependency leaves the name of the release to its parent, unless it has that name already. */}}
{{- define "apus.name" -}}
{{- if or .Values.fullnameOverride .Chart.IsRoot }}
{{- .Values.fullnameOverride | default .Release.Name }}
{{- else }}
{{- $live := lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- $component := dig "metadata" "labels" "app.kubernetes.io/component" .Chart.Name $live }}
{{- $isOurs := and (contains "--cluster-autopilot" (toJson $live)) (eq $component .Chart.Name) }}
{{- .Release.Name }}{{ if not $isOurs }}-{{ kebabcase .Chart.Name }}{{ end }}
{{- end }}
{{- end }}

{{/* Kubernetes refuses to change the selector of an existing StatefulSet. */}}
{{- define "apus.selector" -}}
{app.kubernetes.io/name: {{ include "apus.name" . }}}
{{- end }}

{{/* Takes the context and further labels. No value overrides the selector. */}}
{{- define "apus.labels" -}}
{{- $top := first . }}
{{- $fixed := dict "app.kubernetes.io/name" (include "apus.name" $top) "app.kubernetes.io/component" $top.Chart.Name }}
{{- $instance := dict "app.kubernetes.io/instance" $top.Release.Name }}
{{- merge $fixed (last . | default dict) ($top.Values.commonLabels | default dict) $instance | toJson }}
{{- end }}

{{- define "apus.leastNodes" -}}
{{ mul (ternary 3 1 (not .Values.singleShard)) (add1 .Values.replicasPerShard) }}
{{- end }}

{{/*
The directives that a cluster gets at its installation and then keeps, as JSON. An annotation of the headless Service records them,
because users delete the StatefulSet to change `storage`. A Service without the annotation means the defaults of the server.
*/}}
{{- define "apus.installedDefaults" -}}
{{- with lookup "v1" "Service" .Release.Namespace (include "apus.name" .) }}
{{- dig "metadata" "annotations" "apus/installed-defaults" "{}" . }}
{{- else }}
{{- $defaults := dict "cluster-node-timeout" "3000" }}
{{- if ge (int .Values.replicasPerShard) 2 }}{{ $_ := set $defaults "cluster-voters" "all" }}{{ end }}
{{- toJson $defaults }}
{{- end }}
{{- end }}

{{- define "apus.serviceAccount" -}}
{{- with .Values.serviceAccount }}
{{- if .name }}{{ .name }}{{ else if .create }}{{ include "apus.name" $ }}{{ end }}
{{- end }}
{{- end }}

{{/* The label of a pod that names its zone. Kubernetes copies only the zone and the region from the machine. */}}
{{- define "apus.zoneLabel" -}}
{{- $isRegion := eq .Values.zones.label "topology.kubernetes.io/region" }}
{{- .Values.zones.podLabel | default (ternary .Values.zones.label "topology.kubernetes.io/zone" $isRegion) }}
{{- end }}

{{/* The Secrets that a pod mounts, by the names of their folders in /etc/apus. */}}
{{- define "apus.mountedSecrets" -}}
{{- with .Values.tls.secret }}
tls: {{ quote . }}
{{- end }}
{{- if .Values.archive.url }}
{{- range $kind := list "credentials" "encryption" "authority" }}
{{- with get $.Values.archive (print $kind "Secret") }}
archive-{{ $kind }}: {{ quote . }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{- define "apus.claim" -}}
accessModes: [ReadWriteOnce]
{{- with .className }}
storageClassName: {{ quote . }}
{{- end }}
resources:
  requests: {storage: {{ .size }}}
{{- end }}
