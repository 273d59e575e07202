// Lets commands on whole databases see and change the `Drafts` of the running transaction.

internal import ApusKeyspace
internal import ApusProtocol

extension Call {
    /// Returns the type of a key in the tables; nil if the transaction has removed it.
    @inline(__always)
    func shownTypeName(of entry: Entry) -> StaticString? {
        guard let drafts else { return entry.typeName }
        return drafts.typeName(of: entry, key(of: entry.key), in: database)
    }

    @inline(__always)
    func shows(_ entry: Entry) -> Bool { drafts == nil || shownTypeName(of: entry) != nil }

    func flush(_ databases: Range<Int>, in drafts: Drafts) {
        databases.forEach(drafts.flush)
        noteChange()
        reply.ok()
    }
}
