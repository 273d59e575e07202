// Generates docs/configuration.md and the sample apus.conf: each directive with its default and its meaning.

internal import ApusConfiguration

struct DirectiveReference {
    private let groups = Directive.groups.map { (title: $0.title, directives: $0.directives.filter(\.isEffective)) }
    private let withoutEffect = Directive.all.filter { !$0.isEffective }

    /// The lines that are no settings, so that CONFIG does not know them.
    private static let statements = [
        ("include /etc/apus/common.conf", "Reads another file at this place; the path may be a glob pattern."),
        ("user alice on >password ~cache:* +@read", "Declares a user, with the rules of ACL SETUSER."),
        ("role reader ~cache:* +@read", "Declares a role, with the rules of ACL SETROLE."),
        ("rename-command FLUSHALL \"\"", "Gives a command another name; an empty name removes it."),
    ]

    init() throws(Failure) {
        for directive in Directive.all
        where directive.summary == nil && Directive.reasonForNoEffect(directive.name) == nil {
            throw Failure("the declaration of \(directive.name) lacks `.meaning(…)`")
        }
    }

    // MARK: The page

    var page: String {
        let head = """
            \(Markdown.notice)
            # Configuration

            `apus server /path/to/apus.conf --port 7000` reads a file in the format of redis.conf, and then the arguments. The last
            value of a directive wins. [apus.conf](../apus.conf) is a sample with all defaults.

            `CONFIG SET name value` changes a running server, except for the directives marked *start only*. `CONFIG REWRITE` stores
            the changes in the file. A size is a number of bytes, or has a unit: `1k` is 1000 and `1kb` is 1024, and so with `m` and `g`.

            A duration is a number in the unit that its directive names, or has units of its own, as in `30s`, `1.5h` or `1h30m`. The units are
            `us`, `ms`, `s`, `m` or `min`, `h`, `d` and `w`. Only the seconds of `client-output-buffer-limit` take no unit, as in Redis.
            The log and `apus cluster check` name [values that are probably a mistake](operations.md#settings-that-are-probably-a-mistake).

            \((groups.map(\.title) + ["Other lines", "Without effect"]).map(Markdown.link).joined(separator: " · "))
            """
        let sections = groups.map {
            "## \($0.title)\n\n" + Markdown.table(["directive", "default", "meaning"], $0.directives.map(Self.row))
        }
        let reasons = withoutEffect.map { ["`\($0.name)`", Directive.reasonForNoEffect($0.name) ?? ""] }
        let tail = """
            ## Other lines

            These work only in a file or on the command line.

            \(Markdown.table(["example", "meaning"], Self.statements.map { ["`\($0)`", $1] }))

            ## Without effect

            Apus accepts these directives of Redis and Valkey, so that their files load, and logs a warning.

            \(Markdown.table(["directive", "reason"], reasons))
            """
        return ([head] + sections + [tail]).joined(separator: "\n\n") + "\n"
    }

    private static func row(_ directive: Directive) -> [String] {
        let defaults = defaults(of: directive).map { "`\($0)`" }.joined(separator: "<br>")
        let aliases = directive.aliases.map { "Also called `\($0)`." }
        let notes = [
            directive.summary, values(of: directive), directive.traits.contains(.immutable) ? "*Start only.*" : nil,
        ]
        return ["`\(directive.name)`", defaults, (notes.compactMap(\.self) + aliases).joined(separator: " ")]
    }

    // MARK: The sample

    /// Explanations begin with `##` and settings with `#`, so that a tool can tell them apart.
    var sample: String {
        let head = """
            ## A sample configuration of Apus. Start a server with: apus server /path/to/apus.conf
            ##
            ## Each directive is shown with its default. Remove the # before a line to change it. Sizes and durations may have a unit, as in 100mb or 30s.
            """
        let sections = groups.flatMap { title, directives in
            let shown = directives.filter { !$0.traits.contains(.hidden) }
            return shown.isEmpty ? [] : ["########## \(title) ##########"] + shown.map(Self.paragraph)
        }
        let statements = Self.statements.map { "## \($1)\n## Example: \($0)" }
        return ([head] + sections + ["########## Other lines ##########"] + statements).joined(separator: "\n\n") + "\n"
    }

    private static func paragraph(_ directive: Directive) -> String {
        let explanation = [directive.summary, values(of: directive)].compactMap(\.self).map { "## \($0)" }
        return (explanation + defaults(of: directive).map { "# \(directive.name) \($0)" }).joined(separator: "\n")
    }

    private static func defaults(of directive: Directive) -> [String] {
        switch directive.name {
        case "replicaof": ["no one"]
        case "dir": ["./"]
        default: directive.defaultLines.isEmpty ? ["\"\""] : directive.defaultLines
        }
    }

    private static func values(of directive: Directive) -> String? { directive.validValues.map { "Values: \($0)." } }
}
