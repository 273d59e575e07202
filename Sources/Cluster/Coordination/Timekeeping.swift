// Keeps the logical clocks of all members together, also if no transaction or move connects their shards. A cut of the
// archive then shows all shards at nearly one moment, whatever their wall clocks say.

internal import ApusCluster
internal import ApusProtocol

/// It is silent until this node or another has an archive.
struct Timekeeping: ClusterService {
    private static let module = ModuleMessage.moduleID("apusclock")
    /// Times are rounded to milliseconds. Without this margin, two clocks could push each other ahead.
    private static let margin: Int64 = 1
    /// All members learn of a greater jump at once. Otherwise one member after the other gets the time.
    private static let jump: Int64 = 20

    /// The logical time less that of the state machine, in milliseconds.
    private var offset: Int64?
    /// The offset that each link has carried last.
    private var told: [LinkID: Int64] = [:]
    private var tickCount = 0

    func time(at now: Instant) -> Int64? { offset.map { now.milliseconds + $0 - Self.margin } }

    mutating func note(_ time: Int64, at now: Instant) {
        offset = max(offset ?? .min, time - now.milliseconds - Self.margin)
    }

    mutating func tick(_ state: inout ClusterState) {
        guard let offset, let time = time(at: state.core.now) else { return }
        tickCount += 1
        var writer = WireWriter()
        writer.varint(UInt64(clamping: time))
        let message = ModuleMessage(module: Self.module, type: 0, payload: writer.bytes)
        let members = state.nodes.indices.filter {
            state.nodes[$0].reported.featureLevel?.supports(.logicalClock) == true
        }
        let links = members.compactMap { state.core.answeredLink(to: $0) }
        told = Dictionary(
            uniqueKeysWithValues: links.enumerated().map { place, link in
                if let former = told[link], offset - former <= Self.jump, tickCount % (10 * links.count) != 10 * place {
                    return (link, former)
                }
                state.core.sendLight(message, on: link)
                return (link, offset)
            }
        )
    }

    mutating func receive(
        _ message: ModuleMessage,
        from sender: NodeIndex,
        on link: LinkID,
        _ state: inout ClusterState
    ) {
        guard message.module == Self.module,
            let time = try? WireReader.reading(message.payload, { try $0.number(below: 1 << 47) })
        else { return }
        note(Int64(time), at: state.core.now)
    }

    mutating func reset(_ state: inout ClusterState) {}
}
