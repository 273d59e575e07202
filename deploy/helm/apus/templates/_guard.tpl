{{/* The rules of guard.yaml. Each takes the name of the cluster. The API server evaluates it once for each `params`. */}}

{{/* The controller stops no pod while another is down. Kubernetes itself only waits for pods with higher numbers. */}}
{{- define "apus.guard.pods-ready" -}}
paramKind: {apiVersion: v1, kind: Pod}
{{ include "apus.guard.stops" . }}
validations:
  - expression: >-
      params.metadata.name == oldObject.metadata.name || !params.metadata.name.matches('^{{ . }}-[0-9]+$') ||
      (!has(params.metadata.deletionTimestamp) && {{ include "apus.guard.isReady" "params" }})
    messageExpression: "'The update waits until ' + params.metadata.name + ' is ready.'"
{{- end }}

{{/* The rule above does not see a pod between its deletion and its creation. The count does, but it is less recent. */}}
{{- define "apus.guard.pods-present" -}}
paramKind: {apiVersion: apps/v1, kind: StatefulSet}
{{ include "apus.guard.stops" . }}
validations:
  - expression: >-
      params.metadata.name != '{{ . }}' ||
      params.status.?readyReplicas.orValue(0) + ({{ include "apus.guard.isReady" "oldObject" }} ? 0 : 1) >= params.spec.replicas
    message: The update waits until all other pods are ready.
{{- end }}

{{/* The StatefulSet only gives up pods that are labelled as removed. The label ends with its pod, so it permits one change. */}}
{{- define "apus.guard.shards-stay" -}}
paramKind: {apiVersion: v1, kind: Pod}
{{ include "apus.guard.shrinks" . }}
validations:
  - expression: >-
      !params.metadata.name.matches('^{{ . }}-[0-9]+$') || {{ include "apus.guard.isRemoved" "params" }} ||
      int(params.metadata.name.find('[0-9]+$')) < object.spec.?replicas.orValue(0)
    messageExpression: >-
      'This change would delete ' + params.metadata.name + ', which may have data. Keep nodes=' + string(oldObject.spec.replicas) +
      ', or take the node out with `apus cluster remove` and run: kubectl label pod ' + params.metadata.name +
      ' apus/removed=true --namespace ' + request.namespace
{{- end }}

{{/* The rule above does not see a missing pod, whose volume may have data. This rule has no `params`, so it always runs. */}}
{{- define "apus.guard.pods-exist" -}}
{{ include "apus.guard.shrinks" . }}
validations:
  - expression: oldObject.?status.?replicas.orValue(0) >= oldObject.spec.replicas
    messageExpression: >-
      'A pod is missing, and this change may give up its data. Keep nodes=' + string(oldObject.spec.replicas) +
      ' until all pods exist. If the missing pods have never run, lift this rule until the next upgrade with ' +
      '`kubectl delete validatingadmissionpolicybinding pods-exist.{{ . }}.' + request.namespace + '.apus`.'
{{- end }}

{{/* The other rules watch one name in one namespace. A tool such as Kustomize can change both. This rule takes both as a list. */}}
{{- define "apus.guard.in-place" -}}
matchConstraints:
  resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], operations: [CREATE, UPDATE], resources: [statefulsets]}
matchConditions:
  - name: of-this-release
    expression: object.metadata.?annotations[?'apus/guarded-as'].orValue('') == '{{ join "." . }}' && !has(object.metadata.deletionTimestamp)
validations:
  - expression: object.metadata.name == '{{ first . }}' && request.namespace == '{{ last . }}'
    messageExpression: >-
      'The guard watches {{ first . }} in the namespace {{ last . }}. Render the chart with: --namespace ' + request.namespace +
      ' --set fullnameOverride=' + object.metadata.name
{{- end }}

{{- define "apus.guard.shrinks" -}}
matchConstraints:
  resourceRules:
    - {apiGroups: [apps], apiVersions: [v1], operations: [UPDATE], resources: [statefulsets, statefulsets/scale], resourceNames: [{{ . }}]}
matchConditions:
  - name: shrinks
    expression: object.spec.?replicas.orValue(0) < oldObject.spec.?replicas.orValue(0)
{{- end }}

{{/* Matches when the controller deletes a running member. People may delete pods, and evictions obey the budget. */}}
{{- define "apus.guard.stops" -}}
matchConstraints:
  objectSelector:
    matchLabels: {app.kubernetes.io/name: {{ . }}}
  resourceRules:
    - {apiGroups: [""], apiVersions: [v1], operations: [DELETE], resources: [pods]}
matchConditions:
  - name: by-the-controller
    expression: >-
      request.userInfo.username.matches('(^|:)(statefulset-controller|kube-controller-manager)$')
  - name: running-member
    expression: >-
      oldObject.metadata.name.matches('^{{ . }}-[0-9]+$') && !({{ include "apus.guard.isRemoved" "oldObject" }}) &&
      oldObject.status.phase == 'Running' && !has(oldObject.metadata.deletionTimestamp) &&
      !oldObject.status.?containerStatuses.orValue([]).exists(each, each.name == 'apus' && has(each.state.waiting))
{{- end }}

{{- define "apus.guard.isReady" -}}
{{ . }}.status.?conditions.orValue([]).exists(each, each.type == 'Ready' && each.status == 'True')
{{- end }}

{{- define "apus.guard.isRemoved" -}}
{{ . }}.metadata.labels[?'apus/removed'].orValue('') == 'true'
{{- end }}
