# A cluster of three primaries and three replicas. docs/kubernetes.md has the steps: create the Secret `apus` with the
# keys `password` and `cluster-secret`, and replace APUS_IMAGE by the image in your registry.
# packaging/render-manifest generates this file from the chart in helm/apus, without the guard, which needs a namespace.
---
# Neither update-pods.bash nor `kubectl drain` can stop a pod while another is down.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: apus
  labels: {"app.kubernetes.io/component":"apus","app.kubernetes.io/instance":"apus","app.kubernetes.io/name":"apus"}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: apus}
---
# Behind this Service, the cluster looks like one stand-alone server. It has only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: apus-gateway
  labels: {"app.kubernetes.io/component":"apus","app.kubernetes.io/instance":"apus","app.kubernetes.io/name":"apus"}
spec:
  type: ClusterIP
  selector: {app.kubernetes.io/name: apus}
  ports:
    - {name: gateway, port: 6379, targetPort: gateway}
---
# Cluster clients connect to this Service, which has only the pods that are ready.
apiVersion: v1
kind: Service
metadata:
  name: apus-client
  labels: {"app.kubernetes.io/component":"apus","app.kubernetes.io/instance":"apus","app.kubernetes.io/name":"apus"}
spec:
  selector: {app.kubernetes.io/name: apus}
  ports:
    - {name: client, port: 6379}
---
# This Service gives each pod its name.
apiVersion: v1
kind: Service
metadata:
  name: apus
  labels: {"app.kubernetes.io/component":"apus","app.kubernetes.io/instance":"apus","app.kubernetes.io/name":"apus"}
  annotations:
    # `helm upgrade` reads this, so that the cluster keeps the settings that it got when it was new.
    apus/installed-defaults: "{\"cluster-node-timeout\":\"3000\",\"compatible-version\":\"8.8\",\"noeviction-databases\":\"8-15\",\"rdb-min-version\":\"10\",\"single-shard-databases\":\"8-15\"}"
spec:
  clusterIP: None
  # Nodes must find each other by name before they are ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: apus}
  ports:
    - {name: client, port: 6379}
    - {name: bus, port: 16379}
    - {name: http, port: 8080}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: apus
  labels: {"app.kubernetes.io/component":"apus","app.kubernetes.io/instance":"apus","app.kubernetes.io/name":"apus"}
spec:
  serviceName: apus
  # Further pods become new shards. Before you lower this, remove the last pods with `apus cluster remove`.
  replicas: 6
  # No pod is ready before the cluster is up, so the pods must not wait for each other.
  podManagementPolicy: Parallel
  # A rolling update would stop a pod while another is down, which may leave a shard without a node.
  # So after a change, run update-pods.bash of the chart.
  updateStrategy: {type: OnDelete}
  minReadySeconds: 10
  selector:
    matchLabels: {app.kubernetes.io/name: apus}
  template:
    metadata:
      labels: {"app.kubernetes.io/component":"apus","app.kubernetes.io/instance":"apus","app.kubernetes.io/name":"apus"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      # The final save must end within this time.
      terminationGracePeriodSeconds: 600
      securityContext: {"fsGroup":999,"runAsGroup":999,"runAsNonRoot":true,"runAsUser":999,"seccompProfile":{"type":"RuntimeDefault"}}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {app.kubernetes.io/name: apus}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {app.kubernetes.io/name: apus}
      containers:
        - name: apus
          image: APUS_IMAGE
          args:
            - --appendonly
            - "yes"
            - --cluster-autopilot
            - "yes"
            - --cluster-enabled
            - "yes"
            - --cluster-require-full-coverage
            - "no"
            - --shutdown-on-sigterm
            - "failover"
            - --cluster-node-timeout
            - "3000"
            - --compatible-version
            - "8.8"
            - --noeviction-databases
            - "8-15"
            - --rdb-min-version
            - "10"
            - --single-shard-databases
            - "8-15"
            - --cluster-autopilot-nodes
            - "6"
            - --cluster-autopilot-replicas
            - "1"
            - --cluster-seeds
            - apus-0.apus:6379 apus-1.apus:6379 apus-2.apus:6379 apus-3.apus:6379 apus-4.apus:6379 apus-5.apus:6379
            - --cluster-secret
            - $(CLUSTER_SECRET)
            # The autopilot puts a primary and its replica into different zones.
            - --availability-zone
            - $(ZONE)
            # An empty pod takes the place of the dead node with the same name.
            - --cluster-announce-hostname
            - $(POD_NAME).apus.$(NAMESPACE).svc
            - --cluster-preferred-endpoint-type
            - hostname
            - --requirepass
            - $(REDISCLI_AUTH)
            - --masterauth
            - $(REDISCLI_AUTH)
            - --gateway-port
            - "6380"
            # The console, /metrics and the probes.
            - --http-port
            - "8080"
            - --http-bind
            - "* -::*"
            # Keep this well below the memory that the pod requests.
            - --maxmemory
            - "700mb"
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            # Kubernetes 1.35 copies this label from the machine to the pod. Without the label, the zone is empty.
            - name: ZONE
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            - name: CLUSTER_SECRET
              valueFrom: {secretKeyRef: {name: "apus", key: cluster-secret}}
            - name: REDISCLI_AUTH
              valueFrom: {secretKeyRef: {name: "apus", key: password}}
          ports:
            - {name: client, containerPort: 6379}
            - {name: gateway, containerPort: 6380}
            - {name: bus, containerPort: 16379}
            - {name: http, containerPort: 8080}
          resources:
            requests:
              cpu: 250m
              memory: 1Gi
          # Ready means that the node serves clients and has taken its place, so the next pod may be stopped.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 5
            timeoutSeconds: 5
          # A node is alive while it loads. It is restarted when a worker has been stuck for two minutes.
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 12
          securityContext: {"allowPrivilegeEscalation":false,"capabilities":{"drop":["ALL"]},"readOnlyRootFilesystem":true}
          volumeMounts:
            - {name: data, mountPath: /data}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 4Gi}
