// The filters of CLIENT LIST and CLIENT KILL.

package import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusSystem

/// Conditions, all of which a client must meet. The last one of a repeated option counts, but ids are combined.
package struct ClientFilter: Sendable {
    /// An error in the filter's arguments.
    package struct ParsingError: Error {
        package let text: String

        static let syntax = ParsingError(text: "ERR syntax error")
    }

    private typealias Condition = @Sendable (Client) -> Bool

    private let conditions: [Condition]

    /// - Parameter call: CLIENT LIST or KILL. The filter begins with the third argument.
    /// - Parameter skipsCaller: the default of SKIPME.
    package init(_ call: Call, skipsCaller: Bool) throws(ParsingError) {
        let (words, caller) = (call.arguments, call.callerID)
        var conditions: [String: Condition] = [:]
        if skipsCaller { conditions["SKIPME"] = { $0.id != caller } }
        var identifiers: [String: Set<Int64>] = [:]
        var position = 2
        while position < words.count {
            let option = words[position].text.uppercased()
            position += 1
            guard position < words.count else { throw .syntax }
            switch option {
            case "ID" where call.followsRedis88 && words[1].isWord("LIST") && parseInteger(words[position]) == nil:
                throw ParsingError(text: "ERR Invalid client ID")
            case "ID", "NOT-ID":
                let named = try Self.identifiers(words, at: &position).union(identifiers[option] ?? [])
                identifiers[option] = named
                conditions[option] = { named.contains($0.id) == (option == "ID") }
            default:
                conditions[option] = try Self.condition(option, words[position], call)
                position += 1
            }
        }
        conditions["VISIBLE"] = Client.visibility(to: call.session)
        self.conditions = Array(conditions.values)
    }

    package func matches(_ client: Client) -> Bool { conditions.allSatisfy { $0(client) } }

    // MARK: Reading

    /// Reads numbers from `position` on, and moves `position` past them.
    private static func identifiers(_ words: Arguments, at position: inout Int) throws(ParsingError) -> Set<Int64> {
        var found: Set<Int64> = []
        while position < words.count, let number = parseInteger(words[position]), number > 0 {
            found.insert(number)
            position += 1
        }
        let isFollowedByNumber = position < words.count && parseInteger(words[position]) != nil
        guard !found.isEmpty, !isFollowedByNumber else {
            throw ParsingError(text: "ERR client-id should be greater than 0")
        }
        return found
    }

    private static func condition(_ option: String, _ value: Bytes, _ call: Call) throws(ParsingError) -> Condition {
        let (now, caller) = (call.executor.now, call.callerID)
        switch option {
        case "SKIPME":
            guard value.isWord("yes") || value.isWord("no") else { throw .syntax }
            let skipsCaller = value.isWord("yes")
            return { !skipsCaller || $0.id != caller }
        case "MAXAGE":
            let seconds = try seconds(value, of: "maxage")
            return { (now - $0.createdAt) / 1000 >= seconds }
        case "IDLE":
            let seconds = try seconds(value, of: "idle")
            return { (now - $0.lastInteraction) / 1000 >= seconds }
        case _ where option.hasPrefix("NOT-"):
            let isMet = try trait(option.dropFirst(4), value, call, of: option, in: "the \(option) filter")
            return { !isMet($0) }
        default:
            return try trait(option[...], value, call, of: option, in: "the provided filter")
        }
    }

    private static func seconds(_ value: Bytes, of option: String) throws(ParsingError) -> Int64 {
        guard let seconds = parseInteger(value) else {
            throw ParsingError(text: "ERR \(option) is not an integer or out of range")
        }
        guard seconds > 0 else { throw ParsingError(text: "ERR \(option) should be greater than 0") }
        return seconds
    }

    /// A condition that `NOT-` can invert. `option` and `place` are for error messages.
    private static func trait(
        _ name: Substring,
        _ value: Bytes,
        _ call: Call,
        of option: String,
        in place: String
    ) throws(ParsingError) -> Condition {
        let (bytes, text) = (value.array, value.text)
        switch name {
        case "TYPE":
            guard let test = test(for: value) else { throw ParsingError(text: "ERR Unknown client type '\(text)'") }
            return test
        case "USER":
            guard call.executor.worker.node.user(named: bytes) != nil else {
                throw ParsingError(text: "ERR No such user '\(text)'")
            }
            return { $0.user?.name == bytes }
        case "ADDR": return { $0.address == text }
        case "LADDR": return { $0.localAddress == text }
        case "IP": return { $0.peer.host == text }
        // A client without a name does not match the empty name.
        case "NAME": return { !bytes.isEmpty && $0.name == bytes }
        case "LIB-NAME": return { !bytes.isEmpty && $0.libraryName == bytes }
        case "LIB-VER": return { !bytes.isEmpty && $0.libraryVersion == bytes }
        case "FLAGS":
            guard text.allSatisfy(knownFlags.contains) else {
                throw ParsingError(text: "ERR Unknown flags found in \(place): \(text)")
            }
            return { text.allSatisfy($0.flagText.contains) }
        case "CAPA":
            guard text.allSatisfy({ $0 == "r" }) else {
                throw ParsingError(text: "ERR Unknown capa found in \(place): \(text)")
            }
            return { text.isEmpty || $0.followsRedirections }
        case "DB":
            let last = call.selectableDatabaseCount - 1
            guard let number = parseInteger(value) else {
                throw ParsingError(text: "ERR \(option) is not an integer or out of range")
            }
            guard (0...Int64(last)).contains(number) else {
                throw ParsingError(text: "ERR \(option) number should be between 0 and \(last)")
            }
            return { $0.database == number }
        default: throw .syntax
        }
    }

    /// Returns the test for a client type; nil if the type is unknown.
    private static func test(for type: Bytes) -> (@Sendable (Client) -> Bool)? {
        if type.isWord("normal") { return { !$0.isReplica && !$0.isPrimary && !$0.isSubscriber } }
        if type.isWord("master") || type.isWord("primary") { return { $0.isPrimary } }
        if type.isWord("replica") || type.isWord("slave") { return { $0.isReplica } }
        if type.isWord("pubsub") { return { !$0.isReplica && !$0.isPrimary && $0.isSubscriber } }
        return nil
    }

    /// The letters of CLIENT LIST's flags, including those of Valkey that no client has here.
    private static let knownFlags = "ABEIMNOPRSTUbcdegirtux"
}

// MARK: - Syntax

extension ClientFilter {
    package static let listSyntax = """
        [TYPE client-type@5.0.0(NORMAL | MASTER | REPLICA | PUBSUB)] [ID <client-id:integer@6.2.0>...]
        [USER <username@8.1.0>] [ADDR <addr=ip:port@8.1.0>] [LADDR <laddr=ip:port@8.1.0>]
        [SKIPME skipme@8.1.0(YES | NO)] [MAXAGE <maxage:integer@8.1.0>]
        \(newerOptions(types: "NORMAL | MASTER | REPLICA | PUBSUB").joined(separator: " "))
        """

    package static let killSyntax = """
        filter(<old-format=ip:port!2.8.12> | new-format([ID <client-id:integer@2.8.12>...] |
        [TYPE client-type@2.8.12(NORMAL | MASTER@3.2.0 | PRIMARY@8.0.0 | SLAVE | REPLICA@5.0.0 | PUBSUB)] |
        [USER <username>] | [ADDR <addr=ip:port>] | [LADDR <laddr=ip:port@6.2.0>] | [SKIPME skipme(YES | NO)] |
        [MAXAGE <maxage:integer@8.0.0>] |
        \(newerOptions(types: "NORMAL | MASTER | PRIMARY | SLAVE | REPLICA | PUBSUB").joined(separator: " | ")))...)
        """

    private static func newerOptions(types: String) -> [String] {
        [
            "[NAME <name@9.0.0>]", "[IDLE <idle:integer@9.0.0>]", "[FLAGS <flags@9.0.0>]",
            "[LIB-NAME <lib-name@9.0.0>]", "[LIB-VER <lib-ver@9.0.0>]", "[DB <db:integer@9.0.0>]",
            "[CAPA <capa@9.0.0>]", "[IP <ip@9.0.0>]", "[NOT-TYPE not-client-type@9.0.0(\(types))]",
            "[NOT-ID <not-client-id:integer@9.0.0>...]", "[NOT-USER <not-username@9.0.0>]",
            "[NOT-ADDR <not-addr=ip:port@9.0.0>]", "[NOT-LADDR <not-laddr=ip:port@9.0.0>]",
            "[NOT-NAME <not-name@9.0.0>]", "[NOT-FLAGS <not-flags@9.0.0>]", "[NOT-LIB-NAME <not-lib-name@9.0.0>]",
            "[NOT-LIB-VER <not-lib-ver@9.0.0>]", "[NOT-DB <not-db:integer@9.0.0>]", "[NOT-CAPA <not-capa@9.0.0>]",
            "[NOT-IP <not-ip@9.0.0>]",
        ]
    }
}

extension Call {
    /// See `Client.callerID`.
    package var callerID: Int64 { (session as? Client)?.callerID ?? session.id }
}
