// The errors that prevent the start with a configuration, and their texts.

/// Where lines of the configuration come from.
public enum Origin: Equatable, Sendable {
    case file(String)
    case standardInput
    case commandLine

    /// Returns the words for the place of a line, such as `line 3 of redis.conf`.
    func place(ofLine number: Int) -> String {
        switch self {
        case .file(let path): "line \(number) of \(path)"
        case .standardInput: "line \(number) of standard input"
        case .commandLine: "option \(number) of the command line"
        }
    }
}

/// The reason why the server cannot start with a configuration.
public enum LoadingError: Error, Equatable {
    /// A line is invalid. Its number counts from 1.
    case line(number: Int, of: Origin = .standardInput, text: [UInt8], reason: String)
    /// The values contradict each other.
    case contradiction(String)
    /// A configuration file could not be read.
    case unreadable(path: String, reason: String)

    /// Returns the text for standard error.
    ///
    /// - Parameter product: the name and version of the server.
    public func text(product: String) -> String {
        let lines: [String?]
        switch self {
        case .line(let number, let origin, let text, let reason):
            lines = [
                "Reading the configuration\(origin == .commandLine ? "" : " file"), at \(origin.place(ofLine: number))",
                ">>> '\(String(decoding: text, as: UTF8.self))'", reason, Self.hint(for: text).map { "Hint: \($0)" },
            ]
        case .contradiction(let reason): lines = [reason]
        case .unreadable(let path, let reason): return "Fatal error, can't open config file '\(path)': \(reason)\n"
        }
        return "\n*** FATAL CONFIG FILE ERROR (\(product)) ***\n" + lines.compactMap { $0.map { $0 + "\n" } }.joined()
    }

    /// The error in one line. It names the directive, but not its value, which may be a password.
    public var summary: String {
        switch self {
        case .line(_, _, let text, let reason):
            let name = splitArguments(text)?.first.map(lowercased) ?? ""
            return "'\(name)': \(reason)" + (Self.nearestName(to: name).map { ". Did you mean '\($0)'?" } ?? "")
        case .contradiction(let reason): return reason
        case .unreadable(let path, let reason): return "Cannot read '\(path)': \(reason)"
        }
    }

    private static func hint(for line: [UInt8]) -> String? {
        if let cause = SavedText.likelyCauseOfRefusal(line) { return cause }
        guard let name = splitArguments(line)?.first.map(lowercased) else { return nil }
        return nearestName(to: name).map { "Did you mean '\($0)'?" }
    }

    /// Returns the directive that differs least from `name`; nil if that is `name` itself, or all differ too much.
    private static func nearestName(to name: String) -> String? {
        let names =
            Directive.all.flatMap { [$0.name] + $0.aliases } + [
                "include", "rename-command", "user", "role", "loadmodule",
            ]
        return SavedText.nearest(to: name, among: names)
    }
}
