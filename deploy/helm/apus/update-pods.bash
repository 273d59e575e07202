#!/usr/bin/env bash
# Replaces the outdated pods of a cluster one by one, and ends when all pods are up to date and ready.
# It evicts them, so the API server refuses to stop a pod while another is down (the PodDisruptionBudget).
# It keeps no state: you can interrupt it and run it again.
set -euo pipefail

fail() {
    echo "$*" >&2
    exit 1
}

[[ ${1:-} == [a-z]* ]] || fail "usage: [WAIT_SECONDS=1800] bash update-pods.bash RELEASE [OPTION OF KUBECTL ...]"
release=$1
kubectl=(kubectl "${@:2}")
wait_seconds=${WAIT_SECONDS:-1800}
deadline=$((SECONDS + wait_seconds))
last_reason=

wait_because() {
    [ "$SECONDS" -lt "$deadline" ] || fail "no progress for $wait_seconds seconds: $1"
    [ "$1" = "$last_reason" ] || echo "waiting: $1"
    last_reason=$1
    sleep 1
}

read_stateful_set() {
    local line fields='{.metadata.namespace},{.metadata.generation},{.status.observedGeneration}'
    fields+=',{.spec.replicas},{.status.availableReplicas},{.status.updateRevision}'
    line=$("${kubectl[@]}" get statefulset "$release" -o "jsonpath=$fields")
    IFS=, read -r namespace generation observed_generation wanted_count available_count revision <<<"$line"
}

# Counts the ready pods, and chooses the next pod to replace. An outdated pod that is down comes first, because
# the update may be its remedy.
read_pods() {
    local lines name uid hash deletion ready fields='{.metadata.name},{.metadata.uid}'
    fields+=',{.metadata.labels.controller-revision-hash},{.metadata.deletionTimestamp}'
    fields+=',{.status.conditions[?(@.type=="Ready")].status}'
    lines=$("${kubectl[@]}" get pods -l "app.kubernetes.io/name=$release" -o "jsonpath={range .items[*]}$fields{'\n'}{end}")
    ready_count=0 down='' next='' next_uid='' next_is_ready=True
    while IFS=, read -r name uid hash deletion ready; do
        [[ $name =~ ^$release-[0-9]+$ ]] || continue
        if [[ $ready == True && -z $deletion ]]; then ready_count=$((ready_count + 1)); else down+=" $name"; fi
        if [[ $hash != "$revision" && -z $deletion && $next_is_ready == True ]]; then
            next=$name next_uid=$uid next_is_ready=$ready
        fi
    done <<<"$lines"
}

evict_next() {
    local reply request='{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$next'"},
        "deleteOptions": {"preconditions": {"uid": "'$next_uid'"}}}'
    if reply=$("${kubectl[@]}" create --raw "/api/v1/namespaces/$namespace/pods/$next/eviction" -f - <<<"$request" 2>&1); then
        echo "replacing $next"
        deadline=$((SECONDS + wait_seconds))
    else
        [[ $reply != *Forbidden* ]] || fail "$reply"
        wait_because "$next cannot stop yet. $reply"
    fi
}

"${kubectl[@]}" get poddisruptionbudget "$release" >/dev/null
while true; do
    read_stateful_set
    read_pods
    if [ "$generation" != "$observed_generation" ]; then
        wait_because "Kubernetes has not processed the change yet"
    elif [ "$next_is_ready" != True ]; then
        evict_next
    elif [[ -n $down || $ready_count != "$wanted_count" ]]; then
        wait_because "$ready_count of $wanted_count pods are ready${down:+, but not$down}"
    elif [ "$available_count" != "$wanted_count" ]; then
        wait_because "a pod has only just become ready"
    elif [ -n "$next" ]; then
        evict_next
    else
        echo "all $wanted_count pods are up to date and ready"
        exit
    fi
done
