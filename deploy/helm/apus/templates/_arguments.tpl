{{/* The options of a node. None depends on `nodes`, so a cluster grows without restarts. */}}
{{- define "apus.arguments" -}}
{{- $cluster := include "apus.name" . -}}
{{- /* The recommended settings. `config` overrides them below, or takes the place of those that the release has recorded. */}}
{{- range $name, $value := include "apus.recommended" (list . false) | mustFromJson }}
- --{{ $name }}
- {{ quote $value }}
{{- end }}
{{- range $name, $value := include "apus.installedDefaults" . | mustFromJson }}
{{- $isSetBelow := or (hasKey $.Values.config $name) (and $.Values.singleShard (eq $name "cluster-voters")) }}
{{- if not $isSetBelow }}
- --{{ $name }}
- {{ quote $value }}
{{- end }}
{{- end }}
- --cluster-autopilot-nodes
- {{ include "apus.leastNodes" . | quote }}
- --cluster-autopilot-replicas
- {{ quote .Values.replicasPerShard }}
{{- if .Values.singleShard }}
- --cluster-allow-cross-slot
- "yes"
- --cluster-voters
- all
- --cluster-databases
- "16"
{{- end }}
- --cluster-seeds
-{{ range until (int (min 6 (include "apus.leastNodes" .))) }} {{ $cluster }}-{{ . }}.{{ $cluster }}:6379{{ end }}
- --cluster-secret
- $(CLUSTER_SECRET)
# The autopilot puts a primary and its replica into different zones.
- --availability-zone
- $(ZONE)
# An empty pod takes the place of the dead node with the same name.
- --cluster-announce-hostname
- $(POD_NAME).{{ $cluster }}.$(NAMESPACE).svc
- --cluster-preferred-endpoint-type
- hostname
- --requirepass
- $(REDISCLI_AUTH)
- --masterauth
- $(REDISCLI_AUTH)
- --gateway{{ if .Values.tls.secret }}-tls{{ end }}-port
- "6380"
# The console, /metrics and the probes.
- --http-port
- "8080"
- --http-bind
- "* -::*"
# Keep this well below the memory that the pod requests.
- --maxmemory
- {{ quote .Values.maxmemory }}
{{- if .Values.tls.secret }}
- --port
- "0"
- --tls-port
- "6379"
- --tls-cert-file
- /etc/apus/tls/tls.crt
- --tls-key-file
- /etc/apus/tls/tls.key
- --tls-ca-cert-file
- /etc/apus/tls/ca.crt
- --tls-auth-clients
- {{ ternary "yes" "no" .Values.tls.clientCertificates | quote }}
{{- end }}
{{- if .Values.metrics.secret }}
- --user
- $(METRICS_USER)
- "on"
- ">$(METRICS_PASSWORD)"
- +metrics
{{- end }}
{{- if .Values.archive.url }}
{{- range $name := list "url" "endpoint" "region" "retention" }}
{{- with get $.Values.archive $name }}
- --archive-{{ $name }}
- {{ quote . }}
{{- end }}
{{- end }}
{{- if .Values.archive.credentialsSecret }}
- --archive-credentials-file
- /etc/apus/archive-credentials/credentials
{{- end }}
{{- if .Values.archive.encryptionSecret }}
- --archive-encryption-key-file
- /etc/apus/archive-encryption/key
{{- end }}
{{- end }}
{{- if .Values.tier.enabled }}
- --tier-dir
- /tier
- --tier-size
- {{ quote .Values.tier.size }}
{{- end }}
{{- range $name, $values := .Values.config }}
{{- $lines := ternary $values (list $values) (kindIs "slice" $values) }}
{{- if and (gt (len $lines) 1) (not (has $name (include "apus.repeatedDirectives" $ | splitList " "))) }}
{{- if not (has $name (include "apus.joinedDirectives" $ | splitList " ")) }}
{{- fail (printf "config.%s has a list, but the directive takes one value, so only the last item would count. Write one value." $name) }}
{{- end }}
{{- $lines = list (join " " $lines | trim) }}
{{- end }}
{{- range $value := $lines }}
- --{{ $name }}
{{- /* YAML reads `yes` as true, and Helm would print a million as 1e+06. */}}
{{- if kindIs "bool" $value }}
- {{ ternary "yes" "no" $value | quote }}
{{- else if has $name (list "user" "role" "rename-command") }}
{{- /* The server splits the values of other directives into words by itself. */}}
{{- range regexFindAll `"[^"]*"|\S+` $value -1 }}
- {{ regexReplaceAll `^"(.*)"$` . "${1}" | include "apus.argument" }}
{{- end }}
{{- else if kindIs "string" $value }}
- {{ include "apus.argument" $value }}
{{- else }}
- {{ toJson $value | quote }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The directives whose lines add up. A second line of any other replaces the first. */}}
{{- define "apus.repeatedDirectives" -}}
user role rename-command include loadmodule save database-maxmemory client-output-buffer-limit
{{- end }}

{{/* The directives whose one line has several words. */}}
{{- define "apus.joinedDirectives" -}}
noeviction-databases cache-databases single-shard-databases bind http-bind http-hosts cluster-seeds priority-subnets {{ "" -}}
tls-cluster-names tls-protocols latency-tracking-info-percentiles oom-score-adj-values shutdown-on-sigterm shutdown-on-sigint
{{- end }}

{{/* Kubernetes turns $$ into $. It still replaces $(NAME) with a variable of the pod. */}}
{{- define "apus.argument" -}}
{{ replace "$$" "$$$$" . | quote }}
{{- end }}
