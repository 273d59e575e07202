// All output of the tool. Texts of nodes and keys cannot send control sequences to the terminal.

internal import ApusAdmin
internal import ApusProtocol
internal import ApusSystem
internal import FoundationEssentials
internal import Glibc
internal import Synchronization

/// Thread: any.
final class Terminal: Reporter {
    /// The progress that is being shown.
    private struct Task {
        let title: String
        let startedAt: Int64
        let doneAtStart: Int
        var shownAt: Int64
    }

    private let isJSON: Bool
    /// With JSON, the standard output has only the result.
    private let messages: Int32
    private let isInteractive: Bool
    private let state = Mutex<(task: Task?, hasOpenLine: Bool)>((nil, false))

    private let lastAftermath = Mutex<Aftermath?>(nil)
    private let hasEndRequest = Atomic(false)

    /// That of this process; nil until its options were read.
    private static let invocation = Mutex<Invocation?>(nil)
    private static let eraseLine = "\r\u{1B}[K"

    init(isJSON: Bool) {
        self.isJSON = isJSON
        messages = isJSON ? STDERR_FILENO : STDOUT_FILENO
        isInteractive = isatty(messages) == 1 && environment("TERM") != "dumb"
    }

    // MARK: Advice

    static func adopt(_ new: Invocation?) { invocation.withLock { $0 = new } }

    /// Gives the calls of `apus cluster` in a text the node and the options of this one.
    static func completing(_ text: String) -> String { invocation.withLock { $0 }?.completing(text) ?? text }

    // MARK: Results

    /// Prints the result for people, unless JSON is wanted.
    func show(lines: [String]) { if !isJSON { write(lines, to: STDOUT_FILENO) } }

    /// Like `show(lines:)`, but replaces what a terminal shows.
    func show(screen lines: [String]) {
        guard !isJSON, isInteractive else { return show(lines: lines + [""]) }
        var size = winsize()
        let isKnown = unsafe ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_row > 1
        let visible = isKnown ? lines.prefix(Int(size.ws_row) - 1).map { String($0.prefix(Int(size.ws_col))) } : lines
        write(
            "\u{1B}[H" + visible.map { Self.eraseLine + Self.printable($0) + "\n" }.joined() + "\u{1B}[J",
            to: STDOUT_FILENO
        )
    }

    /// Prints the result in one line, if JSON is wanted.
    func show(json value: some Encodable) throws {
        guard isJSON else { return }
        let encoder = JSONEncoder()
        encoder.outputFormatting = [.sortedKeys, .withoutEscapingSlashes]
        write(String(decoding: try encoder.encode(value), as: UTF8.self) + "\n", to: STDOUT_FILENO)
    }

    func show(failure: String) {
        let failure = Self.completing(failure)
        write([failure], to: STDERR_FILENO)
        try? show(json: ["error": failure])
    }

    /// Returns nil at the end of the input.
    func ask(_ question: String) -> String? {
        write(question, to: messages)
        let answer = readLine()
        if answer == nil || isatty(STDIN_FILENO) != 1 { write("\n", to: messages) }
        return answer
    }

    // MARK: Reporter

    func note(_ text: String) { write([Self.completing(text)], to: messages) }

    var aftermath: Aftermath? { lastAftermath.withLock { $0 } }

    func expect(_ aftermath: Aftermath) { lastAftermath.withLock { $0 = aftermath } }

    var isEndRequested: Bool { hasEndRequest.load(ordering: .sequentiallyConsistent) }

    func requestEnd() { hasEndRequest.store(true, ordering: .sequentiallyConsistent) }

    func update(_ progress: ApusAdmin.Progress) {
        let now = Clock.coarseMonotonicMilliseconds()
        state.withLock { state in
            guard var task = state.task, task.title == progress.title else {
                return state.task = Task(
                    title: progress.title,
                    startedAt: now,
                    doneAtStart: progress.done,
                    shownAt: now
                )
            }
            guard now - task.shownAt >= (isInteractive ? 100 : 2000) else { return }
            task.shownAt = now
            state = (task, isInteractive)
            let rate = Double(progress.done - task.doneAtStart) * 1000 / Double(now - task.startedAt)
            let line = Self.printable(describe(progress, perSecond: max(0, rate)))
            write(isInteractive ? Self.eraseLine + line : line + "\n", to: messages)
        }
    }

    private func describe(_ progress: ApusAdmin.Progress, perSecond rate: Double) -> String {
        guard !progress.unit.isEmpty else { return progress.title }
        func amount(_ count: Int) -> String {
            progress.unit == "bytes" ? byteText(count) : "\(count) \(progress.unit)"
        }
        let speed = "\(amount(Int(rate)))/s"
        guard let total = progress.total, total > 0 else {
            return "\(progress.title): \(amount(progress.done)), \(speed)"
        }
        let share = min(1, Double(progress.done) / Double(total))
        let bar = isInteractive ? "[" + (0..<20).map { Double($0) < share * 20 ? "#" : "-" }.joined() + "] " : ""
        let rest = rate > 0 ? ", \(Figures.duration(seconds: Double(total - progress.done) / rate)) left" : ""
        return "\(progress.title): \(bar)\(Int(share * 100)) % of \(amount(total)), \(speed)\(rest)"
    }

    // MARK: Bytes

    private func write(_ lines: [String], to file: Int32) {
        state.withLock { state in
            if exchange(&state.hasOpenLine, with: false) { write(Self.eraseLine, to: messages) }
            write(lines.map { Self.printable($0) + "\n" }.joined(), to: file)
        }
    }

    private func write(_ text: String, to file: Int32) {
        try? Array(text.utf8).withBytes { try Files.write($0, to: file) }
    }

    private static func printable(_ text: String) -> String {
        text.unicodeScalars.map {
            $0.value < 0x20 || (0x7F...0x9F).contains($0.value) ? $0.escaped(asASCII: true) : String($0)
        }.joined()
    }
}
