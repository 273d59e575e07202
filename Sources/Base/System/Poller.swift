// Waits for events of descriptors: epoll, edge-triggered, with one registration per descriptor.
//
// The only file that calls epoll. Another engine (io_uring, kqueue) must offer the same: watch, renew, unwatch, wait, wake.

internal import CApusSystem
internal import Glibc

/// Waits until descriptors become ready, or until another thread calls `wake`.
///
/// Memory: owns its descriptors and its buffer of events. Thread: one, except for `wake`.
@safe
package final class Poller: @unchecked Sendable {
    package struct Readiness: OptionSet {
        package let rawValue: UInt32
        package init(rawValue: UInt32) { self.rawValue = rawValue }

        package static let readable = Readiness(rawValue: EPOLLIN.rawValue)
        package static let writable = Readiness(rawValue: EPOLLOUT.rawValue)
        /// The peer will send no more data.
        package static let peerClosed = Readiness(rawValue: EPOLLRDHUP.rawValue)
        /// The peer has sent urgent data.
        package static let urgent = Readiness(rawValue: EPOLLPRI.rawValue)
        package static let failed = Readiness(rawValue: EPOLLERR.rawValue | EPOLLHUP.rawValue)
        package static let all: Readiness = [.readable, .writable, .peerClosed, .urgent]
    }

    /// The number that a descriptor was registered with. 0 is reserved for the poller.
    package typealias Token = UInt64

    private static let batch = 256
    private let descriptor: Int32
    private let wakeDescriptor: Int32
    private let events: UnsafeMutablePointer<epoll_event>

    /// Returns nil and sets errno if the system refuses, as when the process has no free descriptors.
    package init?() {
        unsafe events = UnsafeMutablePointer<epoll_event>.allocate(capacity: Self.batch)
        descriptor = epoll_create1(Int32(EPOLL_CLOEXEC))
        wakeDescriptor = eventfd(0, Int32(EFD_NONBLOCK | EFD_CLOEXEC))
        guard descriptor >= 0, wakeDescriptor >= 0 else { return nil }
        guard watch(wakeDescriptor, token: 0, for: .readable) else { return nil }
    }

    /// Returns a new poller that the node cannot start without.
    package static func needed() throws(StartFailure) -> Poller {
        guard let poller = Poller() else {
            throw StartFailure("Cannot create an event loop: \(SystemError("epoll").reason).", isForTerminal: true)
        }
        return poller
    }

    deinit {
        for file in [descriptor, wakeDescriptor] where file >= 0 { close(file) }
        unsafe events.deallocate()
    }

    /// Registers `file` for the events in `interest`, edge-triggered. Readiness is reported once, so the caller must
    /// remember if it has left data unread.
    ///
    /// - Returns: false if the kernel refuses to watch the descriptor.
    package func watch(_ file: Int32, token: Token, for interest: Readiness = .all)
        -> Bool
    {
        control(EPOLL_CTL_ADD, file, token, interest)
    }

    /// Makes the next `wait` report again what a descriptor is ready for. It must be watched for all events.
    ///
    /// - Returns: false if the kernel refuses.
    package func renew(_ file: Int32, token: Token) -> Bool { control(EPOLL_CTL_MOD, file, token, .all) }

    private func control(_ operation: Int32, _ file: Int32, _ token: Token, _ interest: Readiness) -> Bool {
        var event = unsafe epoll_event()
        unsafe event.events = interest.rawValue | EPOLLET.rawValue
        unsafe event.data.u64 = token
        return unsafe epoll_ctl(descriptor, operation, file, &event) == 0
    }

    package func unwatch(_ file: Int32) {
        var event = unsafe epoll_event()
        _ = unsafe epoll_ctl(descriptor, EPOLL_CTL_DEL, file, &event)
    }

    /// Ends the current or next `wait`. Thread: any.
    package func wake() {
        var one: UInt64 = 1
        _ = unsafe write(wakeDescriptor, &one, 8)
    }

    /// Waits until an event or a signal arrives, or the time has passed. A negative time means no limit.
    ///
    /// - Returns: the number of events, for `event(at:)`.
    package func wait(milliseconds: Int32) -> Int {
        let count = unsafe epoll_wait(descriptor, events, Int32(Self.batch), milliseconds)
        // After SIGSTOP and SIGCONT, the caller must see the data that arrived meanwhile before it checks its timeouts.
        return unsafe Int(count >= 0 ? count : max(0, epoll_wait(descriptor, events, Int32(Self.batch), 0)))
    }

    /// Waits until `wake` is called, a signal arrives, or the time has passed. Nil means no limit. Use this only on a
    /// poller that watches no descriptors, because their events would be lost.
    package func waitForWake(nanoseconds: Int64?) {
        guard let nanoseconds else { return _ = wait(milliseconds: -1) }
        var time = timespec(tv_sec: Int(nanoseconds / 1_000_000_000), tv_nsec: Int(nanoseconds % 1_000_000_000))
        guard unsafe epoll_pwait2(descriptor, events, Int32(Self.batch), &time, nil) < 0, errno != EINTR else { return }
        // Kernels before Linux 5.11 lack this call, and older filters of containers refuse it.
        _ = wait(milliseconds: Int32(clamping: (nanoseconds + 999_999) / 1_000_000))
    }

    /// Returns an event of the last `wait`; nil if it came from `wake`.
    @inline(__always)
    package func event(at index: Int) -> (token: Token, readiness: Readiness)? {
        precondition(index >= 0 && index < Self.batch, "the index of an event is out of range")
        let event = unsafe events[index]
        let token = unsafe event.data.u64
        guard token == 0 else { return (token, unsafe Readiness(rawValue: event.events)) }
        var wakeups: UInt64 = 0
        _ = unsafe read(wakeDescriptor, &wakeups, 8)
        return nil
    }
}
