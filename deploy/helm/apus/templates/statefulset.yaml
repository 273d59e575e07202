{{- $name := include "apus.name" . -}}
{{- include "apus.check" . }}
{{- $secrets := include "apus.mountedSecrets" . | fromYaml -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  {{- include "apus.namespace" . }}
  labels: {{ include "apus.labels" (list . dict) }}
  {{- if .Values.guard.enabled }}
  annotations:
    # The guard refuses this StatefulSet under another name or in another namespace, where it would not watch it.
    apus/guarded-as: {{ $name }}.{{ .Release.Namespace }}
  {{- end }}
spec:
  serviceName: {{ $name }}
  # Further pods become new shards. Before you lower this, remove the last pods with `apus cluster remove`.
  replicas: {{ .Values.nodes }}
  # No pod is ready before the cluster is up, so the pods must not wait for each other.
  podManagementPolicy: Parallel
  {{- if .Values.guard.enabled }}
  # The policies of guard.yaml hold the update while a pod is down. With a partition, each new pod is up to date.
  updateStrategy: {type: RollingUpdate, rollingUpdate: {partition: 0}}
  {{- else }}
  # A rolling update would stop a pod while another is down, which may leave a shard without a node.
  # So after a change, run update-pods.bash of the chart.
  updateStrategy: {type: OnDelete}
  {{- end }}
  minReadySeconds: 10
  selector:
    matchLabels: {{ include "apus.selector" . }}
  template:
    metadata:
      labels: {{ include "apus.labels" (list . .Values.podLabels) }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- with .Values.imagePullSecrets }}
      imagePullSecrets: {{ toJson . }}
      {{- end }}
      {{- with .Values.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with .Values.tolerations }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with include "apus.serviceAccount" . }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The final save must end within this time.
      terminationGracePeriodSeconds: 600
      securityContext: {{ toJson .Values.podSecurityContext }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: {{ .Values.zones.label }}
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" .Values.zones.required }}
          labelSelector:
            matchLabels: {{ include "apus.selector" . }}
      affinity:
        {{- range $kind, $rules := .Values.affinity }}
        {{ $kind }}: {{ toJson $rules }}
        {{- end }}
        {{- if not (hasKey .Values.affinity "podAntiAffinity") }}
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ include "apus.selector" . }}
        {{- end }}
      containers:
        - name: apus
          image: {{ .Values.image }}
          {{- with .Values.imagePullPolicy }}
          imagePullPolicy: {{ . }}
          {{- end }}
          args:
            {{- include "apus.arguments" . | trim | nindent 12 }}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Kubernetes 1.35 copies this label from the machine to the pod. Without the label, the zone is empty.
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ include "apus.zoneLabel" . }}']"}}
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: {{ .Values.secret | default $name | quote }}, key: cluster-secret}}
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: {{ .Values.secret | default $name | quote }}, key: password}}
            {{- with .Values.metrics.secret }}
            - name: METRICS_USER
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: username}}
            - name: METRICS_PASSWORD
              valueFrom: {secretKeyRef: {name: {{ quote . }}, key: password}}
            {{- end }}
            {{- if hasKey $secrets "archive-authority" }}
            - {name: AWS_CA_BUNDLE, value: /etc/apus/archive-authority/ca.crt}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 6379}
            - {name: gateway, containerPort: 6380}
            - {name: bus, containerPort: 16379}
            - {name: http, containerPort: 8080}
          resources:
            {{- toYaml .Values.resources | nindent 12 }}
          # Ready means that the node serves clients and has taken its place, so the next pod may be stopped.
          readinessProbe:
            httpGet: {path: /readyz, port: http{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 5
            timeoutSeconds: 5
          # A node is alive while it loads. It is restarted when a worker has been stuck for two minutes.
          livenessProbe:
            httpGet: {path: /healthz, port: http{{ if .Values.tls.secret }}, scheme: HTTPS{{ end }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          securityContext: {{ toJson .Values.securityContext }}
          volumeMounts:
            - {name: data, mountPath: /data}
            {{- range $name, $_ := $secrets }}
            - {name: {{ $name }}, mountPath: /etc/apus/{{ $name }}, readOnly: true}
            {{- end }}
            {{- if .Values.tier.enabled }}
            - {name: tier, mountPath: /tier}
            {{- end }}
      {{- if or $secrets .Values.tier.enabled }}
      volumes:
        {{- range $name, $secret := $secrets }}
        - name: {{ $name }}
          # The mode is 0440.
          secret: {secretName: {{ quote $secret }}, defaultMode: 288}
        {{- end }}
        {{- if .Values.tier.enabled }}
        - name: tier
          ephemeral:
            volumeClaimTemplate:
              spec:
                {{- include "apus.claim" .Values.tier.storage | nindent 16 }}
        {{- end }}
      {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        {{- include "apus.claim" .Values.storage | nindent 8 }}
