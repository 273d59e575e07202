// Clients for tests of the types that list them. Nothing is read from them or sent to them.

import ApusCluster
import ApusEngine
import Testing

@testable import ApusServer
@testable import ApusSystem

func makeClient(_ id: Int64 = 1, role: Client.Role = .ordinary) -> Client {
    let address = SocketAddress(host: "127.0.0.1", port: 1)
    let client = Client(
        id: id,
        worker: 0,
        transport: Transport(file: -1),
        peer: address,
        local: address,
        isUnixSocket: false,
        now: 0,
        isAuthenticated: true
    )
    client.role = role
    return client
}

func makeImport() throws -> SlotMigration {
    var random = SystemRandomNumberGenerator()
    let ranges = try #require(SlotRanges(["0-9"]))
    return SlotMigration(name: .random(using: &random), isExport: false, ranges, from: nil, to: nil, .waitsForSource)
}
