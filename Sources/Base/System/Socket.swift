// TCP and Unix sockets: system calls with Swift errors.

package import ApusProtocol
internal import CApusSystem
internal import Glibc

/// A failed system call, with its error code.
package struct SystemError: Error, CustomStringConvertible {
    package let operation: String
    package let code: Int32

    package init(_ operation: String, code: Int32 = errno) {
        self.operation = operation
        self.code = code
    }

    package var reason: String { unsafe String(cString: strerror(code)) }
    package var description: String { "\(operation): \(reason)" }
}

/// The host and the port of one end of a connection.
package struct SocketAddress: Equatable, Sendable {
    package var host: String
    package var port: Int

    package init(host: String, port: Int) { (self.host, self.port) = (host, port) }

    /// The address of both ends of a connection within the process.
    package static let inProcess = SocketAddress(host: "in-process", port: 0)

    /// For example `127.0.0.1:6379` or `[::1]:6379`. For a Unix socket it is `path:0`.
    package var description: String {
        (host.utf8.contains(UInt8(ascii: ":")) ? "[\(host)]:" : host + ":") + port.description
    }

    package var isLoopback: Bool { host.hasPrefix("127.") || host == "::1" || host.hasPrefix("::ffff:127.") }
}

/// The settings of a listening TCP socket.
package struct ListeningOptions {
    let backlog: Int
    let usesMultipath: Bool
    /// The mark for routing and filtering, which accepted connections inherit; 0: none.
    let mark: UInt32

    package init(backlog: Int, usesMultipath: Bool = false, mark: UInt32 = 0) {
        self.backlog = backlog
        self.usesMultipath = usesMultipath
        self.mark = mark
    }
}

package enum Socket {
    /// Listens on `port` of `host`, which is an address, a name, `*` (all IPv4 addresses) or `::*` (all IPv6
    /// addresses).
    package static func listen(host: String, port: Int, _ options: ListeningOptions) throws(SystemError) -> Int32 {
        let node = host == "*" ? "0.0.0.0" : host == "::*" ? "::" : host
        let (file, address, length) = try resolved(node, port, passive: true, multipath: options.usesMultipath)
        var mark = options.mark
        if mark != 0, unsafe setsockopt(file, SOL_SOCKET, SO_MARK, &mark, 4) != 0 {
            defer { close(file) }
            throw SystemError("socket-mark-id")
        }
        var (one, storage): (Int32, sockaddr_storage) = (1, address)
        unsafe setsockopt(file, SOL_SOCKET, SO_REUSEADDR, &one, 4)
        if storage.ss_family == UInt16(AF_INET6) {
            unsafe setsockopt(file, Int32(IPPROTO_IPV6), IPV6_V6ONLY, &one, 4)
        }
        let bound = unsafe withUnsafePointer(to: &storage) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { unsafe bind(file, $0, length) }
        }
        guard bound == 0, Glibc.listen(file, Int32(clamping: options.backlog)) == 0 else {
            defer { close(file) }
            throw SystemError("bind")
        }
        return file
    }

    /// Listens on a Unix socket. Removes an earlier file at `path`.
    package static func listen(path: String, permissions: UInt32, backlog: Int) throws(SystemError) -> Int32 {
        let file = socket(AF_UNIX, Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue), 0)
        guard file >= 0 else { throw SystemError("creating socket") }
        unsafe unlink(path)
        var address = sockaddr_un()
        address.sun_family = UInt16(AF_UNIX)
        let fits = unsafe withUnsafeMutableBytes(of: &address.sun_path) { room in
            guard path.utf8.count < room.count else { return false }
            unsafe room.copyBytes(from: path.utf8)
            return true
        }
        guard fits else {
            close(file)
            let limit = MemoryLayout.size(ofValue: address.sun_path) - 1
            throw SystemError("the Unix socket's path is longer than \(limit) bytes", code: ENAMETOOLONG)
        }
        let bound = unsafe withUnsafePointer(to: &address) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) {
                unsafe bind(file, $0, UInt32(MemoryLayout<sockaddr_un>.size))
            }
        }
        guard bound == 0, Glibc.listen(file, Int32(clamping: backlog)) == 0 else {
            defer { close(file) }
            throw SystemError("bind")
        }
        if permissions != 0 { unsafe chmod(path, permissions) }
        return file
    }

    /// Starts to connect to the address `host`. The descriptor becomes writable when the attempt has succeeded or
    /// failed.
    static func connect(host: String, port: Int, from source: String, multipath: Bool) throws(SystemError) -> Int32 {
        try requireSpareDescriptors(for: "creating socket")
        let (file, address, length) = try resolved(host, port, passive: false, multipath: multipath)
        var storage = address
        if !source.isEmpty { bindSource(file, source) }
        let status = unsafe withUnsafePointer(to: &storage) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { unsafe Glibc.connect(file, $0, length) }
        }
        guard status == 0 || errno == EINPROGRESS else {
            defer { close(file) }
            throw SystemError("connect")
        }
        return file
    }

    /// Accepts the next connection as a non-blocking socket; nil if none waits.
    package static func accept(_ listener: Int32) throws(SystemError) -> Int32? {
        try requireSpareDescriptors(for: "accept")
        while true {
            let file = apus_accept(listener)
            if file >= 0 { return file }
            switch errno {
            case EINTR, ECONNABORTED: continue
            case EAGAIN: return nil
            default: throw SystemError("accept")
            }
        }
    }

    /// Throws EMFILE if a new connection would get one of the last eight descriptors. They are kept for files: anybody
    /// can open connections, and a node that cannot save nodes.conf must end.
    private static func requireSpareDescriptors(for operation: String) throws(SystemError) {
        let highestAllowed = sysconf(Int32(_SC_OPEN_MAX)) - 9
        if highestAllowed >= 0, fcntl(Int32(clamping: highestAllowed), F_GETFD) < 0 { return }  // That one is free.
        let lowestFree = fcntl(STDERR_FILENO, F_DUPFD_CLOEXEC, 0)
        guard lowestFree >= 0 else { return }  // The operation reports the error.
        close(lowestFree)
        guard lowestFree <= highestAllowed else { throw SystemError(operation, code: EMFILE) }
    }

    /// Sets TCP_NODELAY, and enables keepalive probes after `keepAlive` idle seconds (0: no probes).
    package static func tune(_ file: Int32, keepAlive: Int) {
        sendSmallPackets(file)
        var probes: Int32 = keepAlive > 0 ? 1 : 0
        unsafe setsockopt(file, SOL_SOCKET, SO_KEEPALIVE, &probes, 4)
        guard keepAlive > 0 else { return }
        var idle = Int32(min(keepAlive, 32_767))  // Linux refuses a longer time.
        var (interval, count) = (max(1, idle / 3), Int32(3))
        unsafe setsockopt(file, Int32(IPPROTO_TCP), TCP_KEEPIDLE, &idle, 4)
        unsafe setsockopt(file, Int32(IPPROTO_TCP), TCP_KEEPINTVL, &interval, 4)
        unsafe setsockopt(file, Int32(IPPROTO_TCP), TCP_KEEPCNT, &count, 4)
    }

    /// Like `send`, for bytes in several places.
    package static func send(_ parts: [Bytes], to file: Int32) -> Int {
        var vectors = unsafe parts.map {
            unsafe iovec(iov_base: UnsafeMutableRawPointer(mutating: $0.base), iov_len: $0.count)
        }
        return unsafe vectors.withUnsafeMutableBufferPointer { vectors in
            var message = unsafe msghdr()
            unsafe (message.msg_iov, message.msg_iovlen) = (vectors.baseAddress, vectors.count)
            return unsafe sendmsg(file, &message, Int32(MSG_NOSIGNAL))
        }
    }

    /// Disables Nagle's algorithm.
    package static func sendSmallPackets(_ file: Int32) {
        var one: Int32 = 1
        unsafe setsockopt(file, Int32(IPPROTO_TCP), TCP_NODELAY, &one, 4)
    }

    /// Enables Nagle's algorithm, which saves bandwidth and adds a delay.
    package static func joinSmallPackets(_ file: Int32) {
        var zero: Int32 = 0
        unsafe setsockopt(file, Int32(IPPROTO_TCP), TCP_NODELAY, &zero, 4)
    }

    /// Selects the simplest congestion control. There is no congestion between two processes of one machine, and the
    /// system's default may cost time for every packet (BBR uses a pacing timer).
    package static func expectNoCongestion(_ file: Int32) {
        let name: StaticString = "reno"  // Every kernel has it, and allows it to all users.
        unsafe setsockopt(file, Int32(IPPROTO_TCP), TCP_CONGESTION, name.utf8Start, UInt32(name.utf8CodeUnitCount))
    }

    /// The age of the last bytes that a TCP socket has received, to a few milliseconds. Nil for other sockets.
    package static func millisecondsSinceInput(_ file: Int32) -> Int64? {
        var (info, length) = (tcp_info(), socklen_t(MemoryLayout<tcp_info>.size))
        guard unsafe getsockopt(file, Int32(IPPROTO_TCP), TCP_INFO, &info, &length) == 0 else { return nil }
        return Int64(info.tcpi_last_data_recv)
    }

    /// Blocks until `event`, an error or a hang-up occurs. Fails with ETIMEDOUT after `milliseconds`, and with
    /// ECANCELED if the node ends. A negative time means no limit.
    package static func wait(for event: Int32, of file: Int32, milliseconds: Int32) throws(SystemError) {
        var request = pollfd(fd: file, events: Int16(event), revents: 0)
        var left = milliseconds < 0 ? Int64.max : Int64(milliseconds)
        while !Lifecycle.hasEndedForThisThread {
            let count = unsafe poll(&request, 1, Int32(min(left, 100)))
            if count > 0 { return }
            if count < 0, errno != EINTR { throw SystemError("poll") }
            if count == 0 { left -= 100 }
            if left <= 0 { throw SystemError("poll", code: ETIMEDOUT) }
        }
        throw SystemError("poll", code: ECANCELED)
    }

    /// Returns two non-blocking sockets that are connected to each other.
    package static func pair() throws(SystemError) -> (Int32, Int32) {
        try requireSpareDescriptors(for: "socketpair")
        var files: [Int32] = [-1, -1]
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        guard unsafe socketpair(AF_UNIX, kind, 0, &files) == 0 else { throw SystemError("socketpair") }
        return (files[0], files[1])
    }

    /// Makes `close` reset the connection, so that the kernel does not send the remaining bytes later.
    package static func dropUnsentBytesAtClose(_ file: Int32) {
        var option = linger(l_onoff: 1, l_linger: 0)
        unsafe setsockopt(file, SOL_SOCKET, SO_LINGER, &option, socklen_t(MemoryLayout<linger>.size))
    }

    /// Returns and clears the socket's pending error code; 0 if there is none.
    package static func pendingError(_ file: Int32) -> Int32 {
        var (code, length): (Int32, UInt32) = (0, 4)
        unsafe getsockopt(file, SOL_SOCKET, SO_ERROR, &code, &length)
        return code
    }

    package static func peer(of file: Int32) -> SocketAddress? { unsafe address { unsafe getpeername(file, $0, $1) } }
    package static func local(of file: Int32) -> SocketAddress? { unsafe address { unsafe getsockname(file, $0, $1) } }

    // MARK: Addresses

    private static func address(
        _ ask: (UnsafeMutablePointer<sockaddr>, UnsafeMutablePointer<socklen_t>) -> Int32
    ) -> SocketAddress? {
        var storage = sockaddr_storage()
        var length = UInt32(MemoryLayout<sockaddr_storage>.size)
        var host = [CChar](repeating: 0, count: 64)
        let port: Int? = unsafe withUnsafeMutablePointer(to: &storage) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { address in
                guard unsafe ask(address, &length) == 0 else { return nil }
                switch unsafe Int32(address.pointee.sa_family) {
                case AF_INET, AF_INET6:
                    var service = [CChar](repeating: 0, count: 16)
                    let flags = NI_NUMERICHOST | NI_NUMERICSERV
                    guard unsafe getnameinfo(address, length, &host, 64, &service, 16, flags) == 0 else { return nil }
                    return Int(text(service))
                default: return 0
                }
            }
        }
        return port.map { SocketAddress(host: text(host), port: $0) }
    }

    /// Returns the addresses of a host name, in the resolver's order. Blocks until the resolver has answered.
    package static func addresses(of name: String) -> [String] {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        var found: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(name, nil, &hints, &found) == 0, let first = unsafe found else { return [] }
        defer { unsafe freeaddrinfo(first) }
        var addresses: [String] = []
        var next: UnsafeMutablePointer<addrinfo>? = unsafe first
        while let info = unsafe next?.pointee {
            var host = [CChar](repeating: 0, count: 64)
            if unsafe getnameinfo(info.ai_addr, info.ai_addrlen, &host, 64, nil, 0, NI_NUMERICHOST) == 0 {
                addresses.append(text(host))
            }
            unsafe next = info.ai_next
        }
        return addresses
    }

    private static func text(_ characters: [CChar]) -> String {
        String(decoding: characters.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }

    /// Returns a non-blocking socket of the address family of `host`, and the address for `bind` or `connect`.
    private static func resolved(
        _ host: String,
        _ port: Int,
        passive: Bool,
        multipath: Bool = false
    ) throws(SystemError) -> (file: Int32, address: sockaddr_storage, length: socklen_t) {
        var hints = unsafe addrinfo()
        unsafe hints.ai_socktype = Int32(SOCK_STREAM.rawValue)
        unsafe hints.ai_flags = AI_NUMERICSERV | (passive ? AI_PASSIVE : 0)
        var found: UnsafeMutablePointer<addrinfo>?
        guard unsafe getaddrinfo(host, String(port), &hints, &found) == 0, let first = unsafe found else {
            throw SystemError("Name or service not known", code: ENOENT)
        }
        defer { unsafe freeaddrinfo(first) }
        var info = unsafe first.pointee
        // A server listens on the IPv4 address of a name that has both kinds.
        while passive, unsafe info.ai_family != AF_INET, let next = unsafe info.ai_next { unsafe info = next.pointee }
        if unsafe info.ai_family != AF_INET { unsafe info = first.pointee }
        var storage = sockaddr_storage()
        unsafe withUnsafeMutableBytes(of: &storage) { room in
            unsafe room.copyMemory(from: UnsafeRawBufferPointer(start: info.ai_addr, count: Int(info.ai_addrlen)))
        }
        let kind = Int32(SOCK_STREAM.rawValue | SOCK_NONBLOCK.rawValue | SOCK_CLOEXEC.rawValue)
        var file = unsafe socket(info.ai_family, kind, multipath ? Int32(IPPROTO_MPTCP) : 0)
        // Falls back to plain TCP, because the kernel may lack Multipath TCP.
        if file < 0, multipath { file = unsafe socket(info.ai_family, kind, 0) }
        guard file >= 0 else { throw SystemError("creating socket") }
        return unsafe (file, storage, info.ai_addrlen)
    }

    private static func bindSource(_ file: Int32, _ source: String) {
        guard let (other, address, length) = try? resolved(source, 0, passive: true) else { return }
        close(other)
        var storage = address
        _ = unsafe withUnsafePointer(to: &storage) { pointer in
            unsafe pointer.withMemoryRebound(to: sockaddr.self, capacity: 1) { unsafe bind(file, $0, length) }
        }
    }
}

extension SystemError {
    /// Whether the error means that this machine lacks the address or its whole family.
    package var isAboutMissingAddress: Bool {
        [ENOENT, EADDRNOTAVAIL, EPROTONOSUPPORT, EAFNOSUPPORT, EPFNOSUPPORT, ENOPROTOOPT].contains(code)
    }
}
