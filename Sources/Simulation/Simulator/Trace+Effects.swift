// Adds the effects of all nodes to the fingerprint of a run. A change that keeps the fingerprint keeps their behaviour.

import ApusCluster

extension Trace {
    mutating func mix(_ text: String) { mix(Array(text.utf8)) }

    /// The bytes of a packet are mixed when it arrives, and the text of nodes.conf when it is written.
    mutating func mix(_ effect: ClusterEffect) {
        switch effect {
        case .send(let bytes, let link): mix(link.rawValue << 32 ^ UInt64(bytes.count))
        case .openLink(let link, let ip, let port): mix("open \(link.rawValue) \(ip) \(port)")
        case .closeLink(let link): mix(link.rawValue)
        case .renewLease(let end): mix(UInt64(truncatingIfNeeded: end?.milliseconds ?? -1))
        case .log(_, let text): mix(text)
        case .record(let incident): mix("\(incident.kind.rawValue) \(incident.node) \(incident.address)")
        // The failures are a dictionary, whose order differs between processes.
        case .sharingDidEnd(let number, let report): mix("\(number) \(report.confirmed) \(report.pending)")
        default: mix("\(effect)")
        }
    }
}
