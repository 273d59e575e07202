{{- /* The API server enforces the rules of _guard.tpl, so they hold for every tool that applies the chart. */}}
{{- if .Values.guard.enabled }}
{{- $name := include "apus.name" . }}
{{- range $rule := list "pods-ready" "pods-present" "shards-stay" "pods-exist" "in-place" }}
{{- $policy := printf "%s.%s.%s.apus" $rule $name $.Release.Namespace }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: {{ $policy }}
  labels: {{ include "apus.labels" (list $ dict) }}
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
    {{- if eq $rule "pods-present" }}
    # An API server may stop watching StatefulSets for good when the last policy that reads them is deleted.
    # The policy has no effect without its binding.
    helm.sh/resource-policy: keep
    {{- end }}
spec:
  {{- $spec := include (print "apus.guard." $rule) (ternary (list $name $.Release.Namespace) $name (eq $rule "in-place")) }}
  {{- $spec | nindent 2 }}
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: {{ $policy }}
  labels: {{ include "apus.labels" (list $ dict) }}
  annotations:
    argocd.argoproj.io/sync-wave: "-1"
spec:
  policyName: {{ $policy }}
  validationActions: [Deny]
  {{- if ne $rule "in-place" }}
  matchResources:
    namespaceSelector:
      matchLabels: {kubernetes.io/metadata.name: {{ quote $.Release.Namespace }}}
  {{- end }}
  {{- if hasPrefix "paramKind" $spec }}
  paramRef:
    selector:
      matchLabels: {{ include "apus.selector" $ }}
    # With Deny, nobody could repair a StatefulSet without pods, or delete its last pods. The rule pods-exist covers missing pods.
    parameterNotFoundAction: Allow
  {{- end }}
{{- end }}
{{- end }}
