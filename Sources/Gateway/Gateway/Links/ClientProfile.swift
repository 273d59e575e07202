// The state of a client that its remote sessions need. The entry node sends it when it opens a stream, and after each
// change.

internal import ApusLink
internal import ApusProtocol
package import ApusSystem

package struct ClientProfile: Equatable {
    /// A list of HIMPORT: its name, and then its fields.
    package typealias Fieldset = [[UInt8]]

    package var peer: SocketAddress
    package var local: SocketAddress
    package var name: [UInt8] = []
    package var user: [UInt8] = []
    /// The rules of the user on the entry node; empty if they allow everything.
    package var rules: [UInt8] = []
    package var database = 0
    package var version: UInt8 = 2
    package var isNoTouch = false
    package var isNoEvict = false
    package var fieldsets: [Fieldset] = []

    // The next ones need `LinkVersion.third`.

    /// Whether the session only gets messages. It has no user, and runs no command.
    package var onlyListens = false
    /// The id of the client on the entry node; 0 if that has version 1.1.
    package var clientID: Int64 = 0
    package var usesTLS = false
    /// See `Session.isApplier`. This field needs `ClusterFeature.standby`.
    package var isApplier = false

    package init(peer: SocketAddress, local: SocketAddress) {
        self.peer = peer
        self.local = local
    }

    /// The profile for the steps that a node takes by itself. They need no rights.
    static var ofNode: ClientProfile {
        var profile = ClientProfile(peer: .inProcess, local: .inProcess)
        profile.name = Array("transaction-recovery".utf8)
        profile.user = Array("default".utf8)
        profile.isNoEvict = true
        return profile
    }

    static var ofSubscriptions: ClientProfile {
        var profile = ClientProfile(peer: .inProcess, local: .inProcess)
        profile.name = Array("gateway-subscriptions".utf8)
        profile.onlyListens = true
        return profile
    }

    /// An array in RESP. Later versions may add elements at its end.
    var encoded: [UInt8] {
        let buffer = ReplyBuffer(capacity: 256)
        func write(_ words: [[UInt8]]) { for word in words { word.withBytes(buffer.bulk) } }
        var later = onlyListens || clientID != 0 ? [onlyListens ? 1 : 0, clientID, usesTLS ? 1 : 0] : []
        if isApplier { later = [0, clientID, 0, 1] }
        buffer.array(12 + later.count)
        write([Array(peer.host.utf8), Array(local.host.utf8), name, user, rules])
        for number in [peer.port, local.port, database, Int(version), isNoTouch ? 1 : 0, isNoEvict ? 1 : 0] {
            buffer.integer(number)
        }
        buffer.array(fieldsets.count)
        for fieldset in fieldsets {
            buffer.array(fieldset.count)
            write(fieldset)
        }
        for number in later { buffer.integer(number) }
        return buffer.unsent.array
    }

    init?(_ payload: Bytes) {
        guard let reply = Reply(parsing: payload), reply.elements.count >= 12 else { return nil }
        let numbers = reply.elements[5..<11].compactMap(\.integer)
        guard numbers.count == 6, numbers[2] >= 0, numbers[3] == 2 || numbers[3] == 3 else { return nil }
        peer = SocketAddress(host: reply[0].text, port: numbers[0])
        local = SocketAddress(host: reply[1].text, port: numbers[1])
        name = reply[2].bytes ?? []
        user = reply[3].bytes ?? []
        rules = reply[4].bytes ?? []
        database = numbers[2]
        version = UInt8(numbers[3])
        isNoTouch = numbers[4] != 0
        isNoEvict = numbers[5] != 0
        fieldsets = reply[11].elements.map { $0.elements.compactMap(\.bytes) }.filter { !$0.isEmpty }
        onlyListens = reply[12].integer == 1
        clientID = Int64(reply[13].integer ?? 0)
        usesTLS = reply[14].integer == 1
        isApplier = reply[15].integer == 1
    }
}
