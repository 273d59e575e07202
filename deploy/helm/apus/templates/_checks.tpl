{{/* The rules that concern several values or need an explanation. values.schema.json has the others. */}}
{{- define "apus.check" -}}
{{- if not .Values.guard }}
{{- fail "The defaults of this chart are missing. Use --reset-then-reuse-values instead of --reuse-values." }}
{{- end }}
{{- $_ := required "Set image to the image of Apus in your registry, such as registry.example.com/apus:VERSION." .Values.image }}
{{- if not (regexMatch "^[a-z][a-z0-9-]{0,51}$" (include "apus.name" .)) }}
{{- fail "The name of the cluster must begin with a letter, and have at most 52 letters, digits and hyphens. Set fullnameOverride." }}
{{- end }}
{{- $least := include "apus.leastNodes" . }}
{{- if lt (int .Values.nodes) (int $least) }}
{{- $subject := ternary "One shard needs" "Three shards need" .Values.singleShard }}
{{- fail (printf "%s %s nodes. Raise nodes, or lower replicasPerShard. For three pods, set singleShard=true and replicasPerShard=2." $subject $least) }}
{{- end }}
{{- range $name, $size := dict "maxmemory" .Values.maxmemory "tier.size" .Values.tier.size }}
{{- if not (regexMatch "^[0-9]+[kmgKMG]?[bB]?$" $size) }}
{{- fail (printf "%s is %s, but needs a whole number with a unit of Redis, such as 700mb or 4gb." $name $size) }}
{{- end }}
{{- end }}
{{- if and .Values.archive.url (not (or .Values.archive.credentialsSecret (include "apus.serviceAccount" .) .Values.extraEnv)) }}
{{- fail "archive.url needs archive.credentialsSecret, a serviceAccount with a workload identity, or keys in extraEnv." }}
{{- end }}
{{- if and .Values.serviceAccount.annotations (not .Values.serviceAccount.create) }}
{{- fail "serviceAccount.annotations needs serviceAccount.create." }}
{{- end }}
{{- if and .Values.metrics.podMonitor.enabled (not .Values.metrics.secret) }}
{{- fail "metrics.podMonitor needs metrics.secret." }}
{{- end }}
{{- if .Values.checkSettings }}{{ include "apus.checkSettings" . }}{{ end }}
{{- if .Values.guard.enabled }}{{ include "apus.checkGuard" . }}{{ include "apus.checkFirstGuardedUpdate" . }}{{ end }}
{{- end }}

{{/* In these cases, updates would be automatic, and nothing would hold them. */}}
{{- define "apus.checkGuard" -}}
{{- if semverCompare "<1.30.0-0" .Capabilities.KubeVersion.Version }}
{{- fail (printf "The guard needs Kubernetes 1.30, not %s. Set guard.enabled=false, or give `helm template` the right --kube-version." .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- range $name := list "podLabels" "commonLabels" }}
{{- if hasKey (get $.Values $name | default dict) "apus/removed" }}
{{- fail (printf "%s must not have apus/removed, because the guard does not protect such pods. Label single pods with kubectl." $name) }}
{{- end }}
{{- end }}
{{- end }}

{{- define "apus.checkSettings" -}}
{{- range $name, $_ := .Values.config }}
{{- if not (has $name ($.Files.Lines "directives.txt")) }}
{{- fail (printf "config has the unknown directive %s. Correct it, or set checkSettings=false if your image knows it." $name) }}
{{- end }}
{{- end }}
{{- with ((.Values.resources).limits).memory | default ((.Values.resources).requests).memory }}
{{- if ge (float64 (include "apus.bytes" $.Values.maxmemory)) (float64 (include "apus.bytes" .)) }}
{{- fail (printf "maxmemory %s does not fit into a pod with %v. Raise the memory in resources, or set checkSettings=false." $.Values.maxmemory .) }}
{{- end }}
{{- end }}
{{- end }}

{{/* Helm creates the policies after it changes the StatefulSet, so they cannot hold the very first step. */}}
{{- define "apus.checkFirstGuardedUpdate" -}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace (include "apus.name" .) }}
{{- $wanted := max .spec.replicas $.Values.nodes }}
{{- if and (eq .spec.updateStrategy.type "OnDelete") (or (lt (int64 .status.readyReplicas) $wanted) (ne (int64 $.Values.nodes) $wanted)) }}
{{- fail (printf "This upgrade turns automatic updates on, so it needs nodes=%v and all pods ready. Until then, set guard.enabled=false." .spec.replicas) }}
{{- end }}
{{- end }}
{{- end }}

{{/* The bytes of a size with a unit of Redis or Kubernetes. */}}
{{- define "apus.bytes" -}}
{{- $text := lower (toString .) }}
{{- $unit := regexFind "[a-z]*$" $text }}
{{- $bytes := float64 (trimSuffix $unit $text) }}
{{- range until (int (get (dict "k" 1 "m" 2 "g" 3 "t" 4) (trunc 1 $unit))) }}
{{- $bytes = mulf $bytes (ternary 1024 1000 (eq (len $unit) 2)) }}
{{- end }}
{{- $bytes }}
{{- end }}
