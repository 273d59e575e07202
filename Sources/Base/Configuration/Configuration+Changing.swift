// CONFIG GET and CONFIG SET: find values by pattern, and change either all of the given values or none.

import ApusProtocol

/// The reason why CONFIG SET changed nothing.
public enum ChangeError: Error, Equatable {
    case unknown(name: [UInt8])
    case refused(name: [UInt8], reason: String)

    /// The error text without its code.
    public var text: [UInt8] {
        switch self {
        case .unknown(let name):
            Array("Unknown option or number of arguments for CONFIG SET - '".utf8) + name + Array("'".utf8)
        case .refused(let name, let reason):
            Array("CONFIG SET failed (possibly related to argument '".utf8) + name + Array("') - \(reason)".utf8)
        }
    }
}

/// A change that cannot take effect, for example because a port is in use.
public struct ApplyError: Error, Equatable {
    /// The directive that caused the error.
    public let directive: String
    public let reason: String

    public init(directive: String, reason: String) {
        self.directive = directive
        self.reason = reason
    }
}

extension Configuration {
    /// Returns the directives whose names match one of `patterns`, with their values. Each name occurs once, in the
    /// order of `Directive.all`.
    ///
    /// Case is ignored. A pattern without `*`, `?` and `[` is an exact name. An exact name also finds a hidden
    /// directive, and is returned as the client has spelled it.
    public func values(matching patterns: [[UInt8]]) -> [(name: [UInt8], value: [UInt8])] {
        if patterns.count == 1, let directive = Directive.named(lowercased(patterns[0])) {
            return [(patterns[0], directive.syntax.shown(self))]
        }
        var spelling: [String: [UInt8]] = [:]
        var globs: [[UInt8]] = []
        for pattern in patterns {
            if pattern.contains(where: { "*?[".utf8.contains($0) }) {
                globs.append(pattern)
            } else if spelling[lowercased(pattern)] == nil {
                spelling[lowercased(pattern)] = pattern
            }
        }

        var found: [(name: [UInt8], value: [UInt8])] = []
        for directive in Directive.all {
            for name in [directive.name] + directive.aliases {
                if let asked = spelling[name] {
                    found.append((asked, directive.syntax.shown(self)))
                } else if isListed(name, of: directive), globs.contains(where: { matches(Array(name.utf8), $0) }) {
                    found.append((Array(name.utf8), directive.syntax.shown(self)))
                }
            }
        }
        return found
    }

    /// Whether a pattern can match this name or alias.
    private func isListed(_ name: String, of directive: Directive) -> Bool {
        compatibleVersion == .redis70 ? Directive.namesInRedis70.contains(name) : !directive.traits.contains(.hidden)
    }

    /// Returns the value of the directive called `name` as CONFIG GET shows it; nil if there is no such directive.
    public func value(of name: String) -> [UInt8]? { Directive.named(name)?.syntax.shown(self) }

    /// Changes all of `pairs`, or nothing.
    ///
    /// - Parameter allowsProtected: whether this client may set protected directives: see `protectedConfigsPermission`.
    /// - Parameter apply: puts the new values into effect, and may adjust them (`dir` becomes absolute). It gets the
    ///   directives whose values have changed, and the given ones with the trait `reloads` or `follows`. If it throws an
    ///   error, it is called again with old and new values exchanged, to undo what it has done. An error of this second
    ///   call is ignored.
    /// - Returns: false if `pairs` only repeat the present values. `apply` is not called then.
    @discardableResult
    public mutating func change(
        _ pairs: [(name: [UInt8], value: [UInt8])],
        allowsProtected: Bool,
        apply: (_ old: Configuration, _ new: inout Configuration, _ changed: [Directive]) throws(ApplyError) -> Void
    ) throws(ChangeError) -> Bool {
        // Tools that manage servers set the same values again and again, so the copy is made at the first change.
        var copy: Configuration?
        var changed: [Directive] = []
        for (pair, directive) in zip(pairs, try Self.directives(of: pairs, allowsProtected: allowsProtected)) {
            do throws(Refusal) {
                let assignment = try directive.syntax.read(directive.arguments(in: pair.value), false, self)
                guard assignment.isNew || !directive.traits.isDisjoint(with: [.reloads, .follows]) else { continue }
                if changed.isEmpty { copy = self }
                assignment.put(&self)
                changed.append(directive)
            } catch {
                if let copy { self = copy }
                throw .refused(name: pair.name, reason: error.reason)
            }
        }
        guard let old = copy.take() else { return false }

        do throws(ApplyError) {
            try apply(old, &self, changed)
        } catch let refusal {
            var restored = old
            try? apply(self, &restored, changed)
            self = old
            throw .refused(name: Self.name(of: refusal.directive, in: pairs), reason: refusal.reason)
        }
        return true
    }

    /// Returns the directives that `pairs` name. Throws an error if one of them must not be set.
    private static func directives(
        of pairs: [(name: [UInt8], value: [UInt8])],
        allowsProtected: Bool
    ) throws(ChangeError) -> [Directive] {
        var directives: [Directive] = []
        var names: Set<String> = []
        for (name, _) in pairs {
            let spelling = lowercased(name)
            guard let directive = Directive.named(spelling) else { throw .unknown(name: name) }
            if directive.traits.contains(.immutable) {
                throw .refused(name: name, reason: "can't set immutable config")
            }
            if directive.traits.contains(.protected), !allowsProtected {
                throw .refused(name: name, reason: "can't set protected config")
            }
            // This compares the names as given. A directive and its alias may both occur, and the later value counts.
            guard pairs.count == 1 || names.insert(spelling).inserted else {
                throw .refused(name: name, reason: "duplicate parameter")
            }
            directives.append(directive)
        }
        return directives
    }

    /// Returns the name of a directive as the client has spelled it.
    private static func name(of name: String, in pairs: [(name: [UInt8], value: [UInt8])]) -> [UInt8] {
        pairs.first { Directive.named(lowercased($0.name))?.name == name }?.name ?? Array(name.utf8)
    }
}

extension Directive {
    /// Splits a value of CONFIG SET.
    fileprivate func arguments(in value: [UInt8]) -> [[UInt8]] {
        guard syntax.takesSeveralArguments else { return [value] }
        return value.split(separator: UInt8(ascii: " "), omittingEmptySubsequences: false).map { Array($0) }
    }
}

private func matches(_ name: [UInt8], _ pattern: [UInt8]) -> Bool {
    pattern.withBytes { pattern in name.withBytes { globMatches(pattern, $0, ignoringCase: true) } }
}
