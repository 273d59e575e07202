// The metrics about the process, its certificates, its clients and its processor time.

internal import ApusCluster
internal import ApusCommands
internal import ApusConfiguration
internal import ApusEngine
internal import ApusServer
internal import ApusSystem
internal import Glibc
internal import Synchronization

extension Metric {
    static let server = MetricSection("Server") {
        text("redis_version", "The version of Redis that the node claims.") { $0.configuration.compatibleVersion.text }
        text("redis_git_sha1", "Always zeros.") { _ in "00000000" }
        text("redis_git_dirty", "Always 0.") { _ in 0 }
        text("redis_build_id", "Always 0.") { _ in 0 }
        text("apus_version", "The version of Apus.") { _ in Product.version }
        text("redis_mode", "`cluster` or `standalone`.") { $0.mode }
        text("os", "The kernel, its release and the machine.") { _ in operatingSystem }
        text("arch_bits", "Always 64.") { _ in 64 }
        text("monotonic_clock", "The counter that times commands.") {
            "processor counter, \(Int($0.core.ticks.perMicrosecond)) per us"
        }
        text("multiplexing_api", "Always `epoll`.") { _ in "epoll" }
        gauge("process_id", "The id of the process.") { _ in processID }.exported()
        text("process_supervised", "The supervisor that the process reports to.") { $0.node.host.supervision.rawValue }
        text("run_id", "A random id that is new at each start.") { $0.node.runID }
        text("tcp_port", "The port for clients.") { $0.configuration.shownPort }
        gauge("server_time_usec", in: .microseconds, "The Unix time.") { _ in Clock.unixMicroseconds() }
        gauge("uptime_in_seconds", in: .seconds, "The time since the start.") { $0.uptimeSeconds }.exported()
        gauge("uptime_in_days", "The whole days since the start.") { $0.uptimeSeconds / 86_400 }
        gauge("hz", "The ticks of periodic work per second.") { $0.configuration.hz }
        gauge("configured_hz", "The directive `hz`.") { $0.configuration.hz }
        gauge("lru_clock", "The clock that records accesses.") { _ in (Clock.unixMilliseconds() / 1000) & 0xFF_FFFF }
        text("executable", "The path of the program.") { _ in executable }
        text("config_file", "The path of the configuration file.") { $0.node.configurationPath ?? "" }
        gauge("io_threads_active", "1 if there are several workers.") { $0.core.workerCount > 1 }.exported()
        gauge("shards", "The number of workers.") { $0.core.workerCount }.exported(as: "apus_workers")
        text("availability_zone", "The directive `availability-zone`.") { $0.configuration.availabilityZone }
        gauge("shutdown_in_milliseconds", in: .milliseconds, "During a shutdown, the time left for replicas.") {
            $0.shutdownMilliseconds
        }
        lines("listener", by: "number", "The addresses of a kind of listening sockets.") { $0.writeListeners(to: $1) }

        series("redis_up", help: "Always 1. A node that is down has 0 in the series `up`.") { _ in 1 }
        series("redis_start_time_seconds", help: "The Unix time of the start.") {
            Clock.unixMilliseconds(ofSteady: $0.node.startedAt) / 1000
        }
        family("redis_instance_info", by: instanceLabels, help: "Always 1. The labels describe the node.") {
            [$0.instance]
        }
        family("apus_build_info", by: ["version"], help: "Always 1. The label is the version of Apus.") { _ in
            [MetricSample(Product.version, value: 1)]
        }
        series("apus_slow_script_running", help: "1 while a script has exceeded `busy-reply-threshold`.") {
            $0.core.conditions.current.hasSlowScript
        }
        family("apus_disk_wait_seconds", in: .seconds, by: ["part"], help: "The age of the oldest open call to a disk.")
        {
            let waits = $0.node.lifecycle.diskWaits
            return DiskPart.allCases.map {
                MetricSample($0.rawValue, value: Double(waits.milliseconds(for: $0)) / 1000)
            }
        }
        family("apus_disk_failing", by: ["part"], help: "1 while the last write to a disk has failed.") { reading in
            let failing = reading.node.failingDiskParts
            return DiskPart.allCases.map { MetricSample($0.rawValue, value: failing.contains($0) ? 1 : 0) }
        }
        family("apus_finding", by: ["kind", "severity"], help: "1 for each finding of this node about itself.") {
            $0.findings.map { MetricSample($0.rawValue, $0.severity.rawValue, value: 1) }
        }
    }

    static let tls = MetricSection("TLS", isDefault: false) {
        text("tls_server_cert_serial", "The serial of the server's certificate.") { $0.certificates.server.serial }
        gauge("tls_server_cert_expires_in_seconds", in: .seconds, "The time until it expires.") {
            $0.certificates.server.secondsLeft
        }
        text("tls_client_cert_serial", "The serial of the certificate for other nodes.") {
            $0.certificates.client.serial
        }
        gauge("tls_client_cert_expires_in_seconds", in: .seconds, "The time until it expires.") {
            $0.certificates.client.secondsLeft
        }
        text("tls_ca_cert_serial", "The serial of the CA certificate.") { $0.certificates.authority.serial }
        gauge("tls_ca_cert_expires_in_seconds", in: .seconds, "The time until it expires.") {
            $0.certificates.authority.secondsLeft
        }

        family("apus_tls_certificate_expiry_seconds", by: ["role"], help: "The Unix time when a certificate expires.") {
            let (server, client, authority) = $0.certificates
            return [("server", server), ("client", client), ("ca", authority)].map {
                MetricSample($0, value: $1?.expiry)
            }
        }
    }

    static let clients = MetricSection("Clients", needs: [.partitions, .workers]) {
        gauge("connected_clients", "Clients, without replicas.") { $0.sum(\.clients.ordinary) }.exported()
        gauge("cluster_connections", "Links of the cluster bus.") { $0.node.cluster?.linkCount ?? 0 }.exported()
        gauge("maxclients", "The limit for clients.") { $0.configuration.maxClients }.exported(as: "redis_max_clients")
        gauge("client_recent_max_input_buffer", in: .bytes, "The largest input buffer of the last second.") {
            $0.greatest(\.largestInput)
        }
        .exported(as: "redis_client_recent_max_input_buffer_bytes")
        gauge("client_recent_max_output_buffer", in: .bytes, "The largest output buffer of the last second.") {
            $0.greatest(\.largestOutput)
        }
        .exported(as: "redis_client_recent_max_output_buffer_bytes")
        gauge("blocked_clients", "Clients that wait in a blocking command.") { $0.sum(\.clients.blocked) }.exported()
        gauge("tracking_clients", "Clients with CLIENT TRACKING.") { $0.sum(\.trackerCount) }.exported()
        gauge("pubsub_clients", "Clients with subscriptions.") { $0.sum(\.clients.subscribers) }.exported()
        gauge("clients_in_timeout_table", "Blocked clients with a timeout.") { $0.sum(\.deadlineCount) }.exported()
        gauge("watching_clients", "Clients that watch keys.") { $0.sum(\.clients.watchers) }.exported()
        gauge("total_watched_keys", "Keys that clients watch.") { $0.partitions.watchedKeyCount }.exported()
        gauge("total_blocking_keys", "Keys that clients wait for.") { $0.partitions.awaitedKeyCount }.exported()
        gauge("total_blocking_keys_on_nokey", "Keys whose deletion ends a wait.") { $0.partitions.deletionKeyCount }
            .exported()

        series("redis_config_maxclients", help: "The directive `maxclients`.") { $0.configuration.maxClients }
    }

    static let cpu = MetricSection("CPU", needs: .processorTimes) {
        counter("used_cpu_sys", in: .seconds, "Processor time in the kernel.") { $0.processTime.system }
            .exported(as: "redis_cpu_sys_seconds_total")
        counter("used_cpu_user", in: .seconds, "Processor time outside the kernel.") { $0.processTime.user }
            .exported(as: "redis_cpu_user_seconds_total")
        counter("used_cpu_sys_children", in: .seconds, "Kernel time of child processes.") { $0.childrenTime.system }
            .exported(as: "redis_cpu_sys_children_seconds_total")
        counter("used_cpu_user_children", in: .seconds, "Other time of child processes.") { $0.childrenTime.user }
            .exported(as: "redis_cpu_user_children_seconds_total")
        counter("used_cpu_sys_main_thread", in: .seconds, "Kernel time of the first worker.") {
            $0.workers[0].processorTime?.system
        }
        .exported(as: "redis_cpu_sys_main_thread_seconds_total")
        counter("used_cpu_user_main_thread", in: .seconds, "Other time of the first worker.") {
            $0.workers[0].processorTime?.user
        }
        .exported(as: "redis_cpu_user_main_thread_seconds_total")

        family("apus_worker_busy_seconds_total", .counter, in: .microseconds, by: ["worker"], help: "Time awake.") {
            reading in
            reading.workers.enumerated().map {
                MetricSample("\($0)", value: reading.core.ticks.microseconds(UInt64(clamping: $1.counters.busyTicks)))
            }
        }
    }

    static let modules = MetricSection("Modules") {
        lines("module", "The built-in modules; the vector sets only with `compatible-version 8.8`.") { reading, lines in
            for module in reading.core.table.modules where reading.followsRedis88 || module.isAlwaysListed {
                lines.line().with("name", module.name).with("ver", module.version)
                    .add(constant: "api=1,filters=0,usedby=[],using=[],options=[]")
            }
        }
    }

    static let search = MetricSection("Search", isDefault: false) {
        gauge("search_number_of_indexes", "The indexes of FT.CREATE.") {
            $0.core.featureStates.reduce(0) { $0 + $1.definitionCount }
        }
        .exported(as: "apus_search_indexes")
        gauge("search_used_memory_indexes", "The bytes that they take on this node.") { $0.core.memory.indexBytes }
            .exported(as: "apus_search_index_bytes")
        gauge("search_used_memory_queries", "The bytes of `query-memory-limit` that queries and cursors hold.") {
            $0.core.memory.queries.usedBytes
        }
        .exported(as: "apus_query_bytes")
    }

    private static let instanceLabels = [
        "maxmemory_policy", "os", "process_id", "redis_build_id", "redis_mode", "redis_version", "role", "run_id",
        "tcp_port",
    ]

    fileprivate static let processID = Int(getpid())
    private static let executable = Files.executable()

    fileprivate static let operatingSystem: String = {
        func text<Field>(of field: Field) -> String {
            unsafe withUnsafeBytes(of: field) { unsafe String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
        }
        var system = utsname()
        unsafe uname(&system)
        return "\(text(of: system.sysname)) \(text(of: system.release)) \(text(of: system.machine))"
    }()
}

extension NodeReading {
    fileprivate var mode: String { core.isClusterEnabled ? "cluster" : "standalone" }
    fileprivate var uptimeSeconds: Int64 { seconds(since: node.startedAt) }
    fileprivate var shutdownMilliseconds: Int64? { node.shutdown.withLock { $0?.deadline }.map { $0 - now } }

    fileprivate var instance: MetricSample {
        MetricSample(
            configuration.maxMemoryPolicy.rawValue,
            Metric.operatingSystem,
            "\(Metric.processID)",
            "0",
            mode,
            configuration.compatibleVersion.text,
            role,
            node.runID,
            "\(configuration.shownPort)",
            value: 1
        )
    }

    fileprivate func writeListeners(to lines: InfoLines) {
        func write(_ number: Int, _ name: String, port: Int) {
            guard port > 0 else { return }
            let line = lines.line(number).with("name", name)
            for address in configuration.binds { line.with("bind", address) }
            line.with("port", port)
        }
        write(0, "tcp", port: configuration.port)
        if !configuration.unixSocket.isEmpty {
            lines.line(1).with("name", "unix").with("bind", configuration.unixSocket)
        }
        write(2, "tls", port: configuration.tls.port)
    }

    fileprivate var certificates: (server: Certificate?, client: Certificate?, authority: Certificate?) {
        let current = configuration.tls.isUsed ? node.encryption.credentials.current : nil
        return (current?.server.certificate, current?.client?.certificate, current?.authority)
    }
}

extension Certificate? {
    fileprivate var serial: String { self?.serial ?? "none" }
    fileprivate var secondsLeft: Int { max(0, (self?.expiry ?? 0) - Int(Clock.unixMilliseconds() / 1000)) }
}

extension ProcessorTime {
    fileprivate var system: MetricValue { .decimal(systemSeconds, places: 6) }
    fileprivate var user: MetricValue { .decimal(userSeconds, places: 6) }
}
