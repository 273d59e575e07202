// The metrics of the time that clients wait.

internal import ApusCluster
internal import ApusEngine

extension Metric {
    static let requestDurations = family(
        "apus_request_duration_seconds",
        .histogram,
        in: .seconds,
        by: ["port", "database", "shard"],
        help:
            "The time from the arrival of a request to its reply. On the port `forwarded`, the client is a gateway. `shard` begins CLUSTER MYSHARDID."
    ) { reading in
        reading.requests.map { kind, shard, times in
            let steps = times.steps
            let points = (6...24).map { exponent in
                let count = steps.prefix { $0.microseconds <= 1 << exponent }.reduce(0) { $0 + $1.count }
                return (position: Double(1 << exponent) / 1e6, value: Double(count))
            }
            let value = MetricValue.Distribution(
                points: points,
                sum: times.parts.total / 1e6,
                count: UInt64(times.count)
            )
            return MetricSample(kind.portName, kind.databaseName, shard, value: MetricValue.distribution(value))
        }
    }

    static let requestParts = family(
        "apus_request_part_seconds_total",
        .counter,
        in: .microseconds,
        by: ["port", "database", "shard", "part"],
        help: "That time, split into `queue`, `forwarding`, `locks`, `execution`, `quorum` and `disk`."
    ) { reading in
        reading.requests.flatMap { kind, shard, times in
            RequestPart.allCases.map {
                MetricSample(kind.portName, kind.databaseName, shard, $0.name, value: times.parts[$0].rounded())
            }
        }
    }
}

extension NodeReading {
    /// The kinds that have requests. Those of the gateway concern all shards, and so name none.
    fileprivate var requests: [(kind: RequestKind, shard: String, times: RequestTimes)] {
        let shard = core.conditions.current.slotMap?.shard.map { String($0.description.prefix(8)) } ?? ""
        return RequestKind.all.compactMap { kind in
            let times = workers.reduce(into: RequestTimes()) { $0.add($1.requests[kind.index]) }
            return times.count == 0 ? nil : (kind, kind.port == .gateway ? "" : shard, times)
        }
    }
}
