// Explains why some directives have no effect. The log and docs/configuration.md show these reasons.

extension Directive {
    /// Returns the warning for the log when a directive without an effect is set.
    public static func warning(withoutEffect name: String) -> String {
        "The directive '\(name)' has no effect" + (reasonForNoEffect(name).map { ": " + $0 } ?? "")
    }

    package static func reasonForNoEffect(_ name: String) -> String? {
        switch name {
        case "active-defrag-max-scan-fields": "active-defrag-cycle-us limits each slice of defragmentation"
        case "aof-rewrite-incremental-fsync", "rdb-save-incremental-fsync":
            "files are always synced while they are written"
        case "aof-load-corrupt-tail-max-size": "a damaged append-only file is only cut off by `apus check aof --fix`"
        case "array-slice-size", "array-sparse-kmax", "array-sparse-kmin":
            "arrays have one encoding, with slices of 4096 indexes"
        case "backupdirname", "backup-sealed-ttl": "`apus cluster backup` takes the place of BACKUP"
        case "bgsave-default-method", "forkless-infrastructure-enabled", "forkless-policy": "a snapshot never forks"
        case "bitmap-default-roaring": "a bitmap is always a string"
        case "client-default-resp", "debug-context", "enable-debug-assert", "use-exit-on-panic":
            "it only serves the tests of other servers"
        case "cluster-compatibility-sample-ratio": "Apus does not count the commands that a cluster would refuse"
        case "cluster-config-save-behavior": "a node that cannot save nodes.conf gives no votes until it can"
        case "cluster-message-gossip-perc": "gossip is chosen by its news, and cluster-heartbeat-bandwidth limits it"
        case "cluster-replica-priority": "the replica with the most data asks for votes first"
        case "crash-memcheck-enabled": "a crash report does not test the memory, which other threads still use"
        case "dual-channel-replication-enabled", "repl-rdb-channel", "replica-full-sync-buffer-limit":
            "a replica gets the snapshot and the changes over one connection"
        case "dynamic-hz": "clients are checked once per second, whatever their number is"
        case "enable-module-command", "loadmodule": "Apus cannot load modules"
        case "events-per-io-thread", "io-threads-always-active", "io-threads-do-reads":
            "each worker always reads, runs and answers the commands of its clients"
        case "wakeup-gathering-usec": "a request is always served as soon as it arrives"
        case "extended-redis-compatibility": "replies always name Redis where clients expect it"
        case "hash-max-template-entries", "hash-min-template-entries", "hash-rdb-load-max-template-entries",
            "hash-rdb-load-min-template-entries", "hash-rdb-load-template-disassembly-threshold":
            "each hash stores the names of its fields"
        case "ignore-warnings": "Apus does not fork, so no check of the kernel prevents its start"
        case "json-auto-create-deep-paths": "JSON.SET never creates the missing parents of a path"
        case "json-legacy-rdb-depth-limit": "all stored documents have the same limit of depth"
        case "key-memory-histograms": "INFO has no histograms of the memory of keys"
        case "lazyexpire-nested-arbitrary-keys":
            "SCAN and RANDOMKEY treat expired keys alike in and outside transactions"
        case "list-max-ziplist-entries", "list-max-ziplist-value", "lua-replicate-commands": "Redis has removed it, too"
        case "loading-process-events-interval-bytes": "clients are served at any time while data are loaded"
        case "locale-collate": "texts are always compared by their bytes, so all nodes sort in the same way"
        case "lua-enable-deprecated-api", "lua-enable-insecure-api":
            "scripts never get getfenv, setfenv and newproxy, which can open the sandbox"
        case "min-io-threads-avoid-copy-reply", "min-string-size-avoid-copy-reply",
            "min-string-size-avoid-copy-reply-threaded":
            "values are always copied into replies, because other workers may change them"
        case "lookahead", "prefetch-batch-max-size": "the keys of up to 32 requests are always prefetched"
        case "preload-file": "it must be empty. Put the files into `dir`, where a start loads them"
        case "priority-preemptive-poll-interval-us": "the bus of the cluster has a thread of its own"
        case "rdma-bind", "rdma-completion-vector", "rdma-port", "rdma-rx-size": "Apus does not support RDMA"
        case "repl-compression", "repl-compression-io-thread", "repl-compression-max-latency":
            "the replication stream is never compressed"
        case "repl-throttling-enabled": "only replica-write-quorum makes writers wait for replicas"
        case "sanitize-dump-payload": "each value is always checked completely"
        case "stream-stats": "INFO has no histograms of streams"
        case "tls-expected-peer-name":
            "it must be empty. tls-cluster-names checks the certificates on the bus, but not those of replication and MIGRATE"
        case "vset-force-single-threaded-execution": "only long commands on vector sets get a thread of their own"
        default: module(ofSetting: name).map { "it is a setting of the module \($0) that Apus does not implement" }
        }
    }
}
