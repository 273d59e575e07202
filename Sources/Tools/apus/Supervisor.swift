// Tells the service manager when the server is ready and when it ends (`supervised`).

internal import ApusConfiguration
internal import ApusSystem
internal import Glibc

struct Supervisor {
    /// The service manager that was asked for and is present. Never `auto`.
    let kind: Supervision
    private let wanted: Supervision

    init(_ wanted: Supervision) {
        self.wanted = wanted
        if wanted == .upstart || wanted == .auto, Self.variable("UPSTART_JOB") != nil {
            kind = .upstart
        } else if wanted == .systemd || wanted == .auto, Self.variable("NOTIFY_SOCKET") != nil {
            kind = .systemd
        } else {
            kind = .no
        }
    }

    func reportStart(_ log: Log) {
        if kind != .no {
            log.notice("Supervised by \(kind.rawValue).")
        } else if wanted == .upstart || wanted == .systemd {
            let variable = wanted == .upstart ? "UPSTART_JOB" : "NOTIFY_SOCKET"
            log.warning("\(wanted.rawValue) supervision requested, but \(variable) not found!")
        }
        // Upstart waits until the process stops itself, and then continues it.
        if kind == .upstart { raise(SIGSTOP) }
        notify("STATUS=\(Product.name) is loading...\n", log)
    }

    func reportReadiness(_ log: Log) { notify("STATUS=Ready to accept connections\nREADY=1\n", log) }
    func reportEnd(_ log: Log) { notify("STOPPING=1\n", log) }

    private static func variable(_ name: String) -> String? { unsafe getenv(name).map { unsafe String(cString: $0) } }

    /// Sends `message` to systemd as sd_notify(3) describes. A socket name that begins with `@` is in the abstract
    /// namespace.
    private func notify(_ message: String, _ log: Log) {
        guard kind == .systemd, let name = Self.variable("NOTIFY_SOCKET") else { return }
        var address = sockaddr_un()
        var path = Array(name.utf8.prefix(MemoryLayout.size(ofValue: address.sun_path)))
        if path.first == UInt8(ascii: "@") { path[0] = 0 }
        address.sun_family = sa_family_t(AF_UNIX)
        unsafe withUnsafeMutableBytes(of: &address.sun_path) { unsafe $0.copyBytes(from: path) }
        let byteCount = socklen_t(MemoryLayout<sa_family_t>.size + path.count)

        let file = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue), 0)
        defer { close(file) }
        let sent = unsafe withUnsafePointer(to: &address) {
            unsafe $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe sendto(file, message, message.utf8.count, 0, $0, byteCount)
            }
        }
        if sent < 0 { log.warning("Can't notify systemd: \(SystemError(name))") }
    }
}
