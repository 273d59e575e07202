// The owner's end of a gateway link: keeps a guest for each circuit, and passes its bytes on.

internal import ApusCluster
internal import ApusEngine
internal import ApusLink
internal import ApusProtocol
internal import ApusSystem

/// Thread: the worker's.
final class IncomingLink {
    /// The entry node sends a ping each second. Without them, its guests must not stay forever.
    private static let silenceMilliseconds: Int64 = 60_000
    /// After a change of the secret, the entry node has so long to finish its requests and to connect again.
    private static let graceMilliseconds: Int64 = 3000

    let entry: NodeID
    let multiplexer: Multiplexer
    /// Whether the entry node runs on this machine.
    let isLocal: Bool
    private(set) var isClosed = false

    @safe private unowned(unsafe) let gateway: Gateway
    private let isTrusted: () -> Bool
    private var guests: [UInt32: Guest] = [:]
    private var (heardAt, trustedAt): (Int64, Int64)

    /// - Parameter isTrusted: whether the secret that the entry node has proved is still valid.
    init(from entry: NodeID, _ multiplexer: Multiplexer, _ gateway: Gateway, isTrusted: @escaping () -> Bool) {
        (self.entry, self.multiplexer, self.gateway, self.isTrusted) = (entry, multiplexer, gateway, isTrusted)
        isLocal = multiplexer.link.map { Socket.peer(of: $0.transport.file)?.isLoopback == true } ?? true
        (heardAt, trustedAt) = (gateway.now, gateway.now)
        multiplexer.send(.pong)
    }

    var guestCount: Int { guests.count }

    func receive() {
        guard !isClosed else { return }
        do { try multiplexer.receive(handle) } catch { return close() }
        if multiplexer.link?.isClosed == true { close() }
    }

    func flush() {
        multiplexer.flush()
        if multiplexer.link?.isClosed == true { close() }
    }

    /// Called about ten times per second.
    func tick() {
        guard multiplexer.link != nil else { return }
        if isTrusted() { trustedAt = gateway.now }
        if gateway.now - heardAt > Self.silenceMilliseconds {
            // This worker may have been the one that stood still.
            multiplexer.note(.readable)
            receive()
        }
        if gateway.now - heardAt > Self.silenceMilliseconds || gateway.now - trustedAt > Self.graceMilliseconds {
            close()
        }
    }

    func close() {
        guard !exchange(&isClosed, with: true) else { return }
        if let file = multiplexer.link?.transport.file { gateway.host.unwatch(file) }
        for guest in exchange(&guests, with: [:]).values { guest.detach().map(gateway.host.close) }
        multiplexer.close()
    }

    /// Tells the entry node that a guest has ended.
    func remove(_ guest: Guest, _ ending: CircuitEnding) {
        guests[guest.number] = nil
        multiplexer.send(.close, on: guest.number, ending.encoded)
    }

    private func handle(_ frame: Frame) {
        heardAt = gateway.now
        // The frames of a circuit that this node has ended may still arrive.
        let guest = guests[frame.circuit]
        switch frame.kind {
        case .data:
            if let guest, guest.receive(frame.payload), let session = guest.session {
                gateway.host.guestIsReadable(session)
            }
        case .profile: adopt(ClientProfile(frame.payload), for: guest ?? Guest(frame.circuit, on: self, gateway.host))
        case .options: guest?.session?.gateway.options = GuestOptions(frame.payload)
        case .resume: guest?.resume()
        case .unwatch: guest?.session.map(gateway.executor.unwatch)
        case .script: if guest != nil { gateway.executor.core.scripts.remember(frame.payload) }
        case .close: guests.removeValue(forKey: frame.circuit)?.detach().map(gateway.host.close)
        case .ping: if !multiplexer.isFull { multiplexer.send(.pong) }
        case .pong: break
        }
    }

    private func adopt(_ profile: ClientProfile?, for guest: Guest) {
        guard let profile else { return refuse(guest, "ERR A node has not understood the gateway") }
        do throws(GuestRefusal) {
            guest.attach(try gateway.host.admit(guest, profile))
            guests[guest.number] = guest
        } catch {
            refuse(guest, error.text)
        }
    }

    private func refuse(_ guest: Guest, _ error: String) {
        remove(guest, .refused(error: error))
        guest.detach().map(gateway.host.close)
    }
}
