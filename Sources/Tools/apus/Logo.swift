// The logo at the start of the log: a flying swift, and the server's version, mode and port. If notices are logged in
// the legacy format, the logo is shown if the log goes to a terminal or if `always-show-logo` is set.

internal import ApusSystem
internal import Glibc

struct Logo {
    let mode: String
    let port: Int
    let workerCount: Int

    private static let bird = [
        #"               ."#,
        #"         __.--( )--.__"#,
        #"     _.-'  _.-| |-._  '-._"#,
        #"   .'  _.-'   \ /   '-._  '."#,
        #"  /_.-'        V        '-._\"#,
        #"              / \"#,
        #"             '   '"#,
    ]
    private static let width = 34

    /// The logo's lines, with an empty line before and after them.
    var text: String {
        let facts = [
            "",
            "\(Product.name) \(Product.version), 64 bit, compatible with Redis \(Product.compatibleVersion)",
            "",
            "Running in \(mode) mode",
            "Port: \(port), workers: \(workerCount)",
            "PID: \(getpid())",
            "",
        ]
        let lines = zip(Self.bird, facts).map { bird, fact in
            fact.isEmpty ? bird : bird + String(repeating: " ", count: Self.width - bird.count) + fact
        }
        return "\n" + lines.joined(separator: "\n") + "\n\n"
    }
}
