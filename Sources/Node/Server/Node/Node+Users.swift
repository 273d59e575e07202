// Loads and saves the users of the node, and applies changes of them to the clients.

package import ApusConfiguration
internal import ApusCoordination
package import ApusEngine
package import ApusSystem
internal import Glibc
internal import Synchronization

extension Node {
    package var defaultUser: User { users.withLock { $0.defaultUser } }

    package func user(named name: [UInt8]) -> User? { users.withLock { $0[name] } }

    /// Reads the ACL file, or the `user` and `role` lines if there is none. Shared entries replace those with their names.
    ///
    /// - Parameter objection: returns why the users of the file must not replace the present ones.
    package func loadUsers(
        _ configuration: Configuration,
        objection: (_ present: UserTable, _ loaded: UserTable) -> String? = { _, _ in nil }
    ) throws(Refusal) {
        let (path, context) = (configuration.usersFile, RuleContext(core.table, configuration))
        guard !path.isEmpty else {
            return try users.withLock { users throws(Refusal) in
                let shared = sharedState.table.withLock { $0 }
                try users.loadDeclarations(context, otherRoles: Set(shared.values(of: .role).keys))
                users.adopt(shared, context)
            }
        }
        guard configuration.users.isEmpty, configuration.roles.isEmpty else {
            let kind = configuration.users.isEmpty ? "role" : "user"
            throw Refusal("The configuration has both '\(kind)' lines and an 'aclfile'. Use only one of them.")
        }
        guard let file = Files.read(path) else {
            let reason = unsafe String(cString: strerror(errno))
            throw Refusal("Error loading ACLs, opening file '\(path)': \(reason)")
        }
        try users.withLock { users throws(Refusal) in
            let shared = sharedState.table.withLock { $0 }
            var loaded = users
            try loaded.load(file, context, otherRoles: Set(shared.values(of: .role).keys)) {
                shared[SharedKey(.user, $0)] != nil
            }
            loaded.adopt(shared, context)
            if let reason = objection(users, loaded) { throw Refusal(reason) }
            users = loaded
        }
        for (line, number) in zip(SavedText.lines(of: file, hasQuotes: false), 1...) where !SavedText.isComment(line) {
            if let doubt = SavedText.likelyMistake(in: line) {
                log.warning("Check line \(number) of \(path). \(doubt)")
            }
        }
    }

    /// Logs a warning if the rules of ACL SETUSER add a password in curly quotes.
    package func warnOfPasswords(in rules: [Rule]) {
        let passwords = rules.filter { $0.first == UInt8(ascii: ">") }.map { Array($0.dropFirst()) }
        guard passwords.contains(where: SavedText.hasCurlyQuotes) else { return }
        log.warning("A password of ACL SETUSER \(SavedText.curlyQuotesText).")
    }

    package func saveUsers(to path: String) throws(SystemError) {
        try usersFileLock.withLock { _ throws(SystemError) in try Files.replace(path, with: users.withLock { $0.file })
        }
    }

    /// Returns the `user` and `role` lines for CONFIG REWRITE, without their first word.
    package func declarations(_ configuration: Configuration) -> (users: [[UInt8]], roles: [[UInt8]]) {
        guard configuration.usersFile.isEmpty else { return ([], []) }
        return users.withLock { ($0.declarations(RuleContext(core.table, configuration)), $0.roleDeclarations) }
    }
}

extension Worker {
    /// Gives a client the user of a new connection.
    package func resetUser(of session: Session) {
        let user = node.defaultUser
        session.setUser(user, isAuthenticated: user.isOpen)
    }

    /// Limits or closes the clients whose users have changed. The client `caller` gets its reply first.
    ///
    /// - Parameter names: the users that may have changed; nil for all.
    package func usersDidChange(_ names: [[UInt8]]?, by caller: Int64) {
        let users = node.users.withLock { $0 }
        updateCensus()
        let concerned = names.map { $0.flatMap(census.clients).compactMap { clients[$0] } } ?? Array(clients.all)
        for client in concerned where !executor.access.renewUser(of: client, from: users) {
            dismiss(client, by: caller)
        }
    }
}
