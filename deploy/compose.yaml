# A cluster of three primaries and three replicas on one machine. docs/install.md has the steps.
# The file .env beside this one sets APUS_IMAGE, APUS_PASSWORD and APUS_CLUSTER_SECRET.
#
# Any client can use the gateway: at apus:6380 in this file's network, and at 127.0.0.1:6380 on the machine.
# Cluster clients use port 6379. Nodes redirect them to each other by name, so they must be in this file's network.

x-node: &node
  image: ${APUS_IMAGE:?set it in .env}
  environment:
    REDISCLI_AUTH: ${APUS_PASSWORD:?set it in .env}
  # This name leads to all nodes.
  networks:
    default: {aliases: [apus]}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # The shell fills in the host name. `$$` is a `$` that Compose leaves alone.
  command:
    - sh
    - -c
    - exec entry-point "$$@" --cluster-announce-hostname "$$(hostname)"
    - sh
    # `swift run apus-reference` generates these settings from the list of `apus init`.
    - --cluster-enabled
    - "yes"
    - --cluster-autopilot
    - "yes"
    - --shutdown-on-sigterm
    - "failover"
    - --cluster-node-timeout
    - "3000"
    - --cluster-require-full-coverage
    - "no"
    - --appendonly
    - "yes"
    - --single-shard-databases
    - "8-15"
    - --noeviction-databases
    - "8-15"
    - --compatible-version
    - "8.8"
    - --rdb-min-version
    - "10"
    # The generated settings end here.
    - --cluster-seeds
    - apus-0:6379 apus-1:6379 apus-2:6379 apus-3:6379 apus-4:6379 apus-5:6379
    - --cluster-secret
    - ${APUS_CLUSTER_SECRET:?set it in .env}
    - --cluster-preferred-endpoint-type
    - hostname
    - --requirepass
    - ${APUS_PASSWORD:?set it in .env}
    - --masterauth
    - ${APUS_PASSWORD:?set it in .env}
    - --gateway-port
    - "6380"
    # The console, /metrics and the probes.
    - --http-port
    - "8080"
    - --http-bind
    - "* -::*"
  # A node is healthy only when the cluster is up.
  healthcheck:
    test: [CMD-SHELL, "wget -q -O /dev/null http://127.0.0.1:8080/readyz"]
    interval: 5s
    start_period: 10m
  restart: unless-stopped
  # The final save must end within this time.
  stop_grace_period: 10m

services:
  apus-0: {<<: *node, hostname: apus-0, volumes: ["apus-0:/data"], ports: ["127.0.0.1:6380:6380"]}
  apus-1: {<<: *node, hostname: apus-1, volumes: ["apus-1:/data"]}
  apus-2: {<<: *node, hostname: apus-2, volumes: ["apus-2:/data"]}
  apus-3: {<<: *node, hostname: apus-3, volumes: ["apus-3:/data"]}
  apus-4: {<<: *node, hostname: apus-4, volumes: ["apus-4:/data"]}
  apus-5: {<<: *node, hostname: apus-5, volumes: ["apus-5:/data"]}

volumes:
  apus-0:
  apus-1:
  apus-2:
  apus-3:
  apus-4:
  apus-5:
