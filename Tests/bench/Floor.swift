// A minimal server for comparison. It counts requests and answers each with +OK, so its CPU time estimates the kernel's
// cost of serving them with epoll: the floor. `./bench floor` and `./bench workers` measure it.

import CSystem
import Glibc

private let chunkByteCount = 1 << 16

@main
struct Floor {
    static func main() {
        let numbers = CommandLine.arguments.dropFirst().compactMap { UInt16($0) }
        guard numbers.count == 2, numbers[1] > 0 else { return print("usage: floor PORT THREADS") }
        let listener = listen(on: numbers[0])
        let pollers = (0..<numbers[1]).map { _ in startThread() }
        // As in Apus, the threads take turns at getting a new client.
        for count in 0... { adopt(accept(listener, nil, nil), with: pollers[count % pollers.count]) }
    }
}

private func listen(on port: UInt16) -> Int32 {
    let listener = socket(AF_INET, Int32(SOCK_STREAM.rawValue), 0)
    var yes: Int32 = 1
    setsockopt(listener, SOL_SOCKET, SO_REUSEADDR, &yes, socklen_t(MemoryLayout<Int32>.size))
    var address = sockaddr_in()
    address.sin_family = sa_family_t(AF_INET)
    address.sin_port = port.bigEndian
    address.sin_addr.s_addr = UInt32(0x7F00_0001).bigEndian
    let isBound = withUnsafePointer(to: &address) {
        $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
            bind(listener, $0, socklen_t(MemoryLayout<sockaddr_in>.size))
        }
    }
    precondition(isBound == 0 && Glibc.listen(listener, 511) == 0, "the port is taken")
    return listener
}

/// Starts a thread that serves the clients of a new poller, and returns the poller.
private func startThread() -> Int32 {
    let poller = epoll_create1(0)
    var thread = pthread_t()
    let argument = UnsafeMutableRawPointer(bitPattern: Int(poller))
    pthread_create(&thread, nil, { serve(with: Int32(Int(bitPattern: $0))) }, argument)
    return poller
}

private func serve(with poller: Int32) -> Never {
    var events = [epoll_event](repeating: epoll_event(), count: 1024)
    var input = [UInt8](repeating: 0, count: chunkByteCount)
    let replies = Array(repeatElement("+OK\r\n".utf8, count: chunkByteCount / 8).joined())
    while true {
        let count = epoll_wait(poller, &events, Int32(events.count), -1)
        for index in 0..<Int(max(0, count)) {
            let file = events[index].data.fd
            let received = recv(file, &input, chunkByteCount, 0)
            guard received > 0 else {
                close(file)
                continue
            }
            let requests = countRequests(in: input, upTo: received)
            _ = send(file, replies, requests * 5, Int32(MSG_NOSIGNAL))
        }
    }
}

private func adopt(_ client: Int32, with poller: Int32) {
    var yes: Int32 = 1
    setsockopt(client, Int32(IPPROTO_TCP), TCP_NODELAY, &yes, socklen_t(MemoryLayout<Int32>.size))
    setsockopt(client, Int32(IPPROTO_TCP), TCP_CONGESTION, "reno", 4)
    var event = epoll_event(events: EPOLLIN.rawValue | EPOLLET.rawValue, data: epoll_data_t(fd: client))
    epoll_ctl(poller, EPOLL_CTL_ADD, client, &event)
}

/// Counts the asterisks. This assumes that each request has exactly one, at its start.
private func countRequests(in bytes: [UInt8], upTo end: Int) -> Int {
    bytes.withUnsafeBufferPointer { bytes in
        var count = 0
        for index in 0..<end where bytes[index] == UInt8(ascii: "*") { count += 1 }
        return count
    }
}
