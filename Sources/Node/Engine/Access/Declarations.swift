// Reads the `user` and `role` lines of a configuration or an ACL file. A user may precede its roles.

internal import ApusConfiguration

struct Declarations {
    private(set) var users: [[UInt8]: User] = [:]
    private(set) var roles: [[UInt8]: AccessRole] = [:]

    /// - Parameter otherRoles: the roles that a user may hold although no line declares them.
    init(_ context: RuleContext, otherRoles: Set<[UInt8]>) throws(Refusal) {
        let configuration = context.configuration
        let known = otherRoles.union(configuration.roles.map { $0[0] })
        for (kind, lines) in [("role", configuration.roles), ("user", configuration.users)] {
            for words in lines {
                do { try add(kind, words, known, context) } catch {
                    throw Refusal("Error in \(kind) declaration '\((error.rule ?? words[0]).shown)': \(error.reason)")
                }
            }
        }
    }

    init(file: [UInt8], _ context: RuleContext, otherRoles: Set<[UInt8]>) throws(Refusal) {
        func words(of line: [UInt8]) -> [Rule] {
            line.split { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }.map { Rule($0) }
        }
        let lines = SavedText.lines(of: file, hasQuotes: false)
        let known = otherRoles.union(lines.map(words).filter { $0.count > 1 && $0[0].shown == "role" }.map { $0[1] })
        var errors = ""
        for (line, number) in zip(lines, 1...) {
            let words = words(of: line)
            guard let first = words.first, !SavedText.isComment(line) else { continue }
            let (kind, place) = (first.shown, "\(context.configuration.usersFile):\(number)")
            var hint: String { SavedText.likelyCauseOfRefusal(line).map { "Hint: \($0) " } ?? "" }
            if kind == "role", words.count < 2 {
                errors += "\(place): the line requires a role name. "
            } else if kind != "user" && kind != "role" || words.count < 2 {
                let culprit = kind == "user" ? "" : " (\(first.mention(at: 1)))"
                errors += "\(place) should start with user keyword followed by the username\(culprit). \(hint)"
            } else if kind == "user" ? users[words[1]] != nil : roles[words[1]] != nil {
                errors += "WARNING: Duplicate \(kind) '\(words[1].shown)' found on line \(number). "
            } else {
                do { try add(kind, Array(words.dropFirst()), known, context) } catch {
                    let culprit = error.rule.map { rule in
                        let position = words.dropFirst(2).firstIndex { $0 == rule.words.first } ?? 1
                        return " (\(rule.mention(at: position + 1)))"
                    }
                    errors += "\(place): \(error.reason)\(culprit ?? ""). \(hint)"
                }
            }
        }
        guard errors.isEmpty else {
            throw Refusal(
                errors + "WARNING: ACL errors detected, no change to the previously active ACL rules was performed"
            )
        }
    }

    private mutating func add(_ kind: String, _ words: [Rule], _ known: Set<[UInt8]>, _ context: RuleContext)
        throws(InvalidRules)
    {
        let (name, rules) = (words[0], Array(words.dropFirst()))
        guard kind == "user" else { return roles[name] = try AccessRole(name: name, context).applying(rules, context) }
        guard !name.isEmpty, name.isOneWord else {
            throw InvalidRules(rule: nil, reason: "Spaces not allowed in ACL usernames")
        }
        users[name] = try User(name: name, context).applying(rules, context) { known.contains($0) }
    }
}
