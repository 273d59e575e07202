// One side of a pair of regions: a cluster or a single server, whose owner of slot 0 takes the orders of the tool.

internal import ApusCluster
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem
internal import Glibc
internal import Synchronization

package final class Region: Sendable {
    /// The answer to an order.
    struct State: Sendable {
        fileprivate let fields: [String: Reply]

        subscript(name: String) -> String { fields[name]?.text ?? "" }
        func number(_ name: String) -> Int64 { Int64(self[name]) ?? 0 }

        var leads: Bool { ["absent", "leading"].contains(self["role"]) }
        var hasYielded: Bool { ["yielding", "yielded"].contains(self["role"]) }
    }

    /// A part of the refusal of a copy that may succeed a moment later.
    package static let noLaterTime = "There is no later time to copy yet."

    package let cluster: RemoteCluster
    private let keeper = Mutex<NodeAddress?>(nil)

    package init(_ entrance: RemoteCluster) throws {
        var access = entrance.access
        access.acceptsSingleServer = true
        cluster = try RemoteCluster(entry: entrance.entry, access).behindGateway(onlyReads: false)
    }

    var name: String { cluster.entry.description }

    /// Waits for the end of an order. After a failover, the next owner of slot 0 gets it again.
    @discardableResult
    func order(_ words: any RequestWord...) throws -> State { try order(words) }

    @discardableResult
    func order(_ words: [any RequestWord], _ reporter: (any Reporter)? = nil) throws -> State {
        let request = Request(["CLUSTER", "STANDBY", "\(UInt64.random(in: 0 ... .max))"] + words)
        var reply = Reply.null
        while !(try poll(forSeconds: 10) {
            reply = try askKeeper(request)
            return reply != .null
        }) {
            reporter?.note("\(name) is still at work. If the store of its source hangs, that takes about a minute.")
        }
        if let error = reply.error {
            let isOld = error.lowercased().hasPrefix("err unknown subcommand")
            throw AdminError(
                "\(name): \(isOld ? "This needs Apus 1.3 or later." : error.hasPrefix("ERR ") ? error.dropFirst(4) : error[...])"
            )
        }
        return State(fields: reply.fields)
    }

    func info() throws -> InfoFields { InfoFields(try askKeeper(["INFO", "standby", "archive"])) }

    /// Asks the primaries for their memory and their settings.
    func side(describedAs state: State? = nil) throws -> RoleCosts.Side {
        let survey = try cluster.survey()
        let request = Request(words: (["CONFIG", "GET"] + RoleCosts.directives).map(\.requestBytes))
        let shards = try survey.owners.filter(\.isUp).map { node in
            var fields = node.info
            fields.values.merge(try cluster.connection(to: node).pipeline([request])[0].fields.mapValues(\.text)) { $1 }
            return (name: "\(node.address)", slots: node.line.slots, fields: fields)
        }
        let databaseCount = state.flatMap { Int($0["databases"]) }
        return RoleCosts.Side(name: name, shards: shards, placement: survey.placement, databaseCount: databaseCount)
    }

    /// As `info`, but a source first looks whether its standby was promoted.
    func freshInfo() throws -> InfoFields {
        if try info()["standby_role"] == "none" { try order("DESCRIBE") }
        return try info()
    }

    /// Waits until `isReached`. Throws if the standby has reported a failure for the time of `--timeout`.
    func wait(_ reporter: any Reporter, until isReached: (InfoFields) throws -> Bool) throws {
        var (healthyAt, appliedTime, shown) = (Clock.steadyMilliseconds(), "", "")
        var notedAt = healthyAt
        while case let info = try info(), try !isReached(info) {
            let (failure, now) = (info["standby_error"], Clock.steadyMilliseconds())
            // A standby that catches up reports its lag.
            let isCatchingUp =
                exchange(&appliedTime, with: info["standby_applied_time"]) != info["standby_applied_time"]
                && info["standby_role"] == "following"
            if failure.isEmpty || isCatchingUp { healthyAt = now }
            guard now - healthyAt < cluster.access.timeoutMilliseconds else {
                throw AdminError("\(name) does not follow. \(failure)")
            }
            if !failure.isEmpty, exchange(&shown, with: String(failure.prefix(6))) != failure.prefix(6) {
                reporter.note("\(name) reports: \(failure)")
            }
            if now - notedAt > 10_000 {
                notedAt = now
                reporter.note(
                    "\(name) is \(info["standby_role"])"
                        + (Int(info["standby_lag_ms"]).map { ", with a lag of \($0) ms." } ?? ".")
                )
            }
            usleep(50_000)
        }
    }

    private func askKeeper(_ request: Request) throws -> Reply {
        var outcome = Result<Reply, any Error>.success(.null)
        _ = poll(forSeconds: cluster.access.timeoutMilliseconds / 1000) {
            outcome = Result {
                guard
                    let address = try keeper.withLock({ $0.take() })
                        ?? cluster.survey().owners.filter({ $0.line.slots.contains(0) }).max(by: { !$0.isUp && $1.isUp }
                        )?.address
                else {
                    throw AdminError("Slot 0 of \(name) has no owner.")
                }
                let reply = try cluster.connection(to: address).pipeline([request])[0]
                guard reply.errorKind != .loading, reply.error?.hasSuffix("does not serve slot 0.") != true else {
                    throw AdminError("\(address) refuses: \(reply.error ?? "")", cause: .connection)
                }
                keeper.withLock { $0 = address }
                return reply
            }
            guard case .failure(let error as AdminError) = outcome else { return true }
            return error.cause != .connection
        }
        return try outcome.get()
    }
}
