// Moves the server into the background (`daemonize yes`), and gives the command that started it a true exit code.

internal import ApusSystem
internal import Glibc

/// The daemon's end of a pipe to its parent. The pipe carries a byte for each `Stage`, or the text of a failure.
///
/// Thread: any. The pipe is never closed, and reports have no effect after the parent has ended.
struct Daemon {
    /// The stages are reached in any order.
    enum Stage: UInt8 { case listening, loaded }

    /// The parent waits this long for the loading, so that the next command of a script gets no LOADING error from a
    /// server with few keys.
    private static let loadingMilliseconds: Int32 = 1000

    private let file: Int32

    /// Returns in a child process that has no terminal. Its standard input, output and error are /dev/null.
    static func detach() -> Daemon {
        // Closed standard streams are filled first, so that the pipe does not get their numbers.
        var null: Int32
        repeat { null = unsafe open("/dev/null", O_RDWR) } while (0...STDERR_FILENO).contains(null)
        var ends: [Int32] = [-1, -1]
        let child = unsafe pipe(&ends) == 0 ? fork() : -1
        guard child >= 0 else { Launch.fail("Can't daemonize: \(SystemError("fork").reason)\n") }
        guard child == 0 else {
            close(ends[1])
            exitAfterStart(reportedOn: ends[0])
        }
        close(ends[0])
        setsid()
        if null >= 0 {
            for file in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] { dup2(null, file) }
            close(null)
        }
        return Daemon(file: ends[1])
    }

    func report(_ stage: Stage) { send([stage.rawValue]) }

    /// The process must end after this.
    func report(failure: String) { send(Array(failure.utf8).filter { Stage(rawValue: $0) == nil }) }

    private func send(_ bytes: [UInt8]) { _ = unsafe write(file, bytes, bytes.count) }

    private static func exitAfterStart(reportedOn file: Int32) -> Never {
        var (stages, failure) = (Set<Stage>(), [UInt8]())
        while stages != [.listening, .loaded] || !failure.isEmpty {
            var request = pollfd(fd: file, events: Int16(POLLIN), revents: 0)
            if stages == [.listening], failure.isEmpty, unsafe poll(&request, 1, loadingMilliseconds) == 0 { break }
            var byte: UInt8 = 0
            guard unsafe read(file, &byte, 1) == 1 else {
                let reason = String(decoding: failure, as: UTF8.self)
                Launch.fail((reason.isEmpty ? "The server ended during its start. See its log." : reason) + "\n")
            }
            if let stage = Stage(rawValue: byte) { stages.insert(stage) } else { failure.append(byte) }
        }
        exit(0)
    }
}
