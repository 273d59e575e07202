# The image of ./package in your registry, such as registry.example.com/apus:VERSION. It is required.
image: ""
imagePullPolicy: ""
imagePullSecrets: []
# The name of the cluster and its objects. It is RELEASE by default, and RELEASE-apus in a dependency.
# Another name makes a new, empty cluster.
fullnameOverride: ""
# An existing Secret with the keys `password` and `cluster-secret`. By default, it has the name of the cluster.
secret: ""

# The number of pods, which must be enough for three shards. Further pods become new shards.
# Before you lower it, remove the last pods with `apus cluster remove`, and label them `apus/removed=true`.
nodes: 6
# Keeps the cluster at one shard (docs/single-shard.md). With `replicasPerShard: 2`, it needs three pods.
singleShard: false
# The replicas of each primary. With 2 or more, a write waits for one replica, so a failover loses no acknowledged write.
# To change this later, first set cluster-autopilot-replicas on the running nodes.
replicasPerShard: 1
# Keep this well below the memory that the pod requests.
maxmemory: 700mb
resources:
  requests: {cpu: 250m, memory: 1Gi}
# The volume of each pod. Kubernetes refuses to change these values after the installation.
storage:
  size: 4Gi
  className: ""
# Further directives of docs/configuration.md, such as `maxmemory-policy: allkeys-lru`. They override those of the chart.
# A list repeats a directive whose lines add up, as in `user: ["app on #SHA256_OF_THE_PASSWORD ~* &* +@all -@admin", …]`.
# It becomes one line for a directive with several words, as in `noeviction-databases: [3, 8-15]`. Other lists are refused.
# A value replaces the recommended one, so keep 8-15 in that list.
# $(NAME) stands for a variable of `extraEnv`.
# The chart has the settings of recommended.yaml. Only a new release gets those with `isForNewClusters`, and `helm upgrade` does
# not change them. For an existing cluster under Argo CD or `helm template`, set its present values here (docs/kubernetes.md).
config: {}
# Refuses an unknown directive, and a `maxmemory` that does not fit into `resources`.
checkSettings: true

# Admission policies hold an update while a pod is down, and refuse to lower `nodes` by accident. They need Kubernetes 1.30
# and rights outside the namespace. Without them, only update-pods.bash updates the pods, and a rollback can delete a shard.
guard:
  enabled: true

# The Service behind which the cluster looks like one server.
gateway:
  type: ClusterIP
  port: 6379
  annotations: {}
  loadBalancerSourceRanges: []

# Only the nodes reach the cluster bus. The lists have the form of `from` in a NetworkPolicy, but an empty one admits nobody.
networkPolicy:
  enabled: false
  # These reach the gateway and the cluster port. The default is all pods of the namespace.
  clients: [{podSelector: {}}]
  # These reach the metrics and the console.
  monitors: [{podSelector: {}}]

zones:
  # The label that names the zone of a machine. The pods are spread by it.
  label: topology.kubernetes.io/zone
  # A node reads its zone from a label of its pod, to which Kubernetes copies only the standard zone and region.
  # If a webhook copies a label of your own, name it here. Otherwise the node reads the standard label.
  podLabel: ""
  # With true, a pod stays pending if it would make the zones uneven.
  required: false
nodeSelector: {}
tolerations: []
# A `podAntiAffinity` here replaces that of the chart, which prefers different machines.
affinity: {}
priorityClassName: ""
podAnnotations: {}
podLabels: {}
# Labels for all objects.
commonLabels: {}
# Further variables, in the form of a container's `env`.
extraEnv: []

serviceAccount:
  create: false
  # Without `create`, this names an existing account.
  name: ""
  # For example, `eks.amazonaws.com/role-arn` gives the archive a workload identity.
  annotations: {}
# Set the three ids to null if the platform chooses them.
podSecurityContext:
  runAsNonRoot: true
  runAsUser: 999
  runAsGroup: 999
  fsGroup: 999
  seccompProfile: {type: RuntimeDefault}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}

tls:
  # A Secret with `tls.crt`, `tls.key` and `ca.crt`, which turns TLS on for all ports. Choose it at the installation.
  # The certificate must be valid for servers and clients. The nodes load a renewed one by themselves.
  secret: ""
  # With true, clients need a certificate of the same authority. The PodMonitor then uses that of the nodes.
  clientCertificates: false

metrics:
  # A Secret with `username` and `password`. The nodes get this user, who may only read the metrics.
  secret: ""
  # A PodMonitor for the Prometheus Operator. It needs the Secret above.
  podMonitor:
    enabled: false
    labels: {}

archive:
  # s3://bucket/prefix turns the continuous backup on. Each cluster needs a URL of its own.
  url: ""
  endpoint: ""
  region: ""
  retention: 7d
  # A Secret whose key `credentials` has the lines `aws_access_key_id = …` and `aws_secret_access_key = …`.
  # Leave it empty if `serviceAccount` or `extraEnv` provides the credentials.
  credentialsSecret: ""
  # A Secret whose key `key` encrypts the archive.
  encryptionSecret: ""
  # A Secret with `ca.crt`, if a private authority has signed the certificate of the store.
  authoritySecret: ""

# Rarely used values move to a second volume, which is deleted with its pod. `storage.size` must still hold all data.
tier:
  enabled: false
  # The directive `tier-size`. Keep it below the size of the volume.
  size: 7gb
  storage:
    size: 8Gi
    className: ""
