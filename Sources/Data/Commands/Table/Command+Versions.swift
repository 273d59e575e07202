// Finds the calls that the gateway must not send to a member of an older version.

package import ApusProtocol

extension Command {
    /// Whether a call may involve several shards, and Apus 1.2 lacks its command or one of its options.
    package func spansKeysSince13(_ arguments: Arguments) -> Bool {
        if traits.contains(.movesElements) { return group == .sortedSet }
        if traits.contains(.hasDatabaseAfterKey) { return arguments.count > 3 }
        return StreamBudget(self, arguments) != nil
    }

    /// The reason for refusing such a call, without an error code.
    package var upgradeAdvice: String {
        "The gateway can run this \(name.uppercased()) only when all members have Apus 1.3. Finish the upgrade first"
    }
}
