// A value that works together with other keys, which a cluster must keep in one slot.

public import ApusKeyspace

public protocol LinkedValue: BoxedValue {
    /// Throws if the value of `key` would lose a link in another slot.
    static func checkMayLeaveSlot(_ key: Key, _ call: Call) throws(CommandError)
}
