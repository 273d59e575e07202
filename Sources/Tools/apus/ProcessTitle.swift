// Changes the title that `ps` shows, by overwriting the program's arguments in memory.

internal import ApusConfiguration
internal import ApusSystem
internal import CApusProcess
internal import Glibc

/// The memory that /proc/PID/cmdline shows: the arguments, followed by the original environment.
///
/// Memory: a part of the main thread's stack that is never freed. The environment is copied elsewhere before it is
/// overwritten. Thread: one at a time.
@safe
struct ProcessTitle: @unchecked Sendable {
    private let base: UnsafeMutablePointer<UInt8>
    private let capacity: Int

    /// Call this before the server starts its own threads, because it moves the environment. Returns nil if the kernel
    /// does not report the addresses, or if the environment does not directly follow the arguments.
    init?() {
        // Fields 48 to 51 of /proc/self/stat, counted from 1, are the start and the end of the arguments and of the
        // environment. The second field is a name in parentheses that may contain any character.
        guard let bytes = Files.read("/proc/self/stat"), let end = bytes.lastIndex(of: UInt8(ascii: ")")) else {
            return nil
        }
        let fields = String(decoding: bytes[(end + 1)...], as: UTF8.self).split(whereSeparator: \.isWhitespace)
        guard fields.count > 48, let start = UInt(fields[45]), let middle = UInt(fields[46]),
            let environment = UInt(fields[47]), let last = UInt(fields[48]), start > 0, middle == environment,
            last > start, let base = unsafe UnsafeMutablePointer<UInt8>(bitPattern: start)
        else { return nil }
        unsafe self.base = base
        capacity = Int(last - start)
        apus_move_environment()
    }

    /// Sets the title to `text`, truncated to fit into `capacity`.
    func show(_ text: String) {
        let bytes = text.utf8.prefix(capacity - 1)
        for (index, byte) in bytes.enumerated() { unsafe base[index] = byte }
        for index in bytes.count..<capacity { unsafe base[index] = 0 }
    }
}

/// The values of the directives from which the title is made.
struct TitleSource: Equatable {
    private let template: String
    private let port, tlsPort, shownPort: Int
    private let address: String?
    private let unixSocket: String
    private let isCluster: Bool

    init(_ configuration: borrowing Configuration) {
        template = configuration.processTitleTemplate
        isCluster = configuration.isClusterEnabled
        port = configuration.port
        tlsPort = configuration.tls.port
        shownPort = configuration.shownPort
        address = configuration.binds.first
        unixSocket = configuration.unixSocket
    }

    /// The title according to `proc-title-template`. `{{` stands for a brace.
    ///
    /// - Parameter program: the name that the server was started with.
    func title(program: String, configurationPath: String?) -> String {
        func value(of variable: String) -> String {
            switch variable {
            case "title": program
            case "config-file": configurationPath ?? ""
            case "port": String(port)
            case "tls-port": String(tlsPort)
            case "unixsocket": unixSocket
            case "listen-addr":
                shownPort == 0 && !unixSocket.isEmpty ? unixSocket : "\(address ?? "*"):\(shownPort)"
            case "server-mode": isCluster ? "[cluster]" : ""
            default: "{\(variable)}"
            }
        }
        var (bytes, rest) = ([UInt8](), ArraySlice(template.utf8))
        while let byte = rest.popFirst() {
            guard byte == UInt8(ascii: "{") else {
                bytes.append(byte)
                continue
            }
            if rest.first == byte {
                bytes.append(rest.removeFirst())
            } else if let end = rest.firstIndex(of: UInt8(ascii: "}")) {
                bytes += value(of: String(decoding: rest[..<end], as: UTF8.self)).utf8
                rest = rest[(end + 1)...]
            }
        }
        var title = String(decoding: bytes, as: UTF8.self)
        while title.last?.isWhitespace == true { title.removeLast() }
        return title
    }
}
