// Prints the seed and the last requests when the command fuzzer crashes or hangs.

import ApusProtocol
import Glibc
import Synchronization

/// Stores the fuzzer's latest call for a signal handler. The handler prints with `write` and builds no strings, because
/// the signal may come at any instruction.
///
/// Use it only on the main thread.
enum CrashReport {
    private static let seed = Atomic<UInt64>(0)
    private static let call = Atomic<Int>(0)
    /// The latest requests. The memory is borrowed until the next call of `note`.
    private nonisolated(unsafe) static var requests = unsafe UnsafeRawBufferPointer(start: nil, count: 0)
    /// The options with which the run can be repeated. Never freed.
    private nonisolated(unsafe) static var options = unsafe UnsafeMutableBufferPointer<UInt8>(start: nil, count: 0)
    /// A buffer for formatting a number.
    private nonisolated(unsafe) static let digits = UnsafeMutableRawPointer.allocate(byteCount: 32, alignment: 1)

    /// The process aborts if 1000 calls take longer than this.
    private static let timeoutSeconds: UInt32 = 60
    private static let stackByteCount = 64 << 10

    /// Installs the signal handlers. Must be called before `note`.
    static func install(options text: String) {
        unsafe options = .allocate(capacity: text.utf8.count)
        _ = unsafe options.initialize(from: text.utf8)
        // The handler has a stack of its own, because the main one may be exhausted.
        var stack = unsafe stack_t()
        unsafe stack.ss_sp = .allocate(byteCount: stackByteCount, alignment: 16)
        unsafe stack.ss_size = stackByteCount
        _ = unsafe sigaltstack(&stack, nil)
        var action = sigaction()
        unsafe action.__sigaction_handler.sa_handler = { CrashReport.print($0) }
        action.sa_flags = Int32(SA_ONSTACK) | Int32(truncatingIfNeeded: SA_RESETHAND)
        for signal in [SIGILL, SIGTRAP, SIGSEGV, SIGBUS, SIGFPE, SIGABRT, SIGALRM] {
            _ = unsafe sigaction(signal, &action, nil)
        }
        alarm(timeoutSeconds)
        note(seed: 0, call: 0, [].withBytes { $0 })
    }

    /// Records the current call, and restarts the timeout every 1000 calls. `requests` must stay valid until the next
    /// `note`.
    static func note(seed: UInt64, call: Int, _ requests: Bytes) {
        if call / 1000 != Self.call.load(ordering: .relaxed) / 1000 { alarm(timeoutSeconds) }
        Self.seed.store(seed, ordering: .relaxed)
        Self.call.store(call, ordering: .relaxed)
        unsafe Self.requests = UnsafeRawBufferPointer(start: requests.base, count: requests.count)
    }

    /// The signal handler. It runs only once (`SA_RESETHAND`), so a faulting instruction ends the process when it is
    /// retried.
    private static func print(_ signal: Int32) {
        let (seed, call) = (seed.load(ordering: .relaxed), call.load(ordering: .relaxed))
        write(signal == SIGALRM ? "\na call takes too long: seed " : "\ncrashed: seed ")
        write(Int64(bitPattern: seed))
        write(", call ")
        write(Int64(call))
        write(". The last requests:\n")
        _ = unsafe Glibc.write(2, requests.baseAddress, min(requests.count, 4000))
        write("\nreplay: apus-simulate commands --seed ")
        write(Int64(bitPattern: seed))
        write(" --calls ")
        write(Int64(call + 1))
        _ = unsafe Glibc.write(2, options.baseAddress, options.count)
        write("\n")
        if signal == SIGALRM { abort() }
    }

    private static func write(_ text: StaticString) {
        _ = unsafe Glibc.write(2, text.utf8Start, text.utf8CodeUnitCount)
    }

    private static func write(_ number: Int64) {
        let count = unsafe writeInteger(number, to: digits)
        _ = unsafe Glibc.write(2, digits, count)
    }
}
