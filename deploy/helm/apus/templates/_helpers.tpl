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

{{/* The guard watches one namespace. If the objects name it, kubectl refuses to put them into another. */}}
{{- define "apus.namespace" -}}
{{- if (.Values.guard).enabled }}
  namespace: {{ quote .Release.Namespace }}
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
{{- include "apus.recommended" (list . true) }}
{{- end }}
{{- end }}

{{/*
The settings of recommended.yaml that fit the values, as JSON. Takes the context, and whether to give those that only a new cluster
gets, or the others. As with `apus init`, a cache is no database for queues. Neither is a database that the nodes lack.
*/}}
{{- define "apus.recommended" -}}
{{- $top := first . }}
{{- $values := $top.Values }}
{{- $holds := dict "always" true "twoReplicas" (ge (int $values.replicasPerShard) 2) "severalShards" (not $values.singleShard) "tls" $values.tls.secret }}
{{- $config := $values.config | default dict }}
{{- $caches := include "apus.databases" (get $config "cache-databases") | mustFromJson }}
{{- $settings := dict }}
{{- range $top.Files.Get "recommended.yaml" | required "The chart lacks its file recommended.yaml." | fromYamlArray }}
{{- if and (get $holds .condition) (eq .isForNewClusters (last $)) }}
{{- $value := .value }}
{{- if hasSuffix "-databases" .name }}
{{- $all := include "apus.databases" $value | mustFromJson }}
{{- $queues := list }}
{{- range $all }}
{{- if and (not (has . $caches)) (lt (int .) (int (get $config "cluster-databases") | default 16)) }}{{ $queues = append $queues . }}{{ end }}
{{- end }}
{{- if ne (len $queues) (len $all) }}{{ $value = join " " $queues }}{{ end }}
{{- end }}
{{- if $value }}{{ $_ := set $settings .name $value }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $settings }}
{{- end }}

{{/* The numbers below 64 in a list of databases such as `1 8-15`, as JSON. */}}
{{- define "apus.databases" -}}
{{- $numbers := list }}
{{- range regexFindAll "[0-9]+(-[0-9]+)?" (toString .) -1 }}
{{- $ends := splitList "-" . }}
{{- $numbers = concat $numbers (untilStep (atoi (first $ends)) (int (min 64 (add1 (atoi (last $ends))))) 1) }}
{{- end }}
{{- toJson $numbers }}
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
