// The option DD of FT.DROPINDEX: removes the keys of all documents.

internal import ApusCommands
internal import ApusEngine
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScatterGather

struct DropDocumentsRequest: IndexRequest {
    static func error(forUnknownIndex name: [UInt8]) -> SearchError { .unknownIndex }

    init(_ words: inout OptionReader, _ setting: RequestSetting) {}

    var changesKeys: Bool { true }

    /// Removes nothing if the user may read a key, but not write it.
    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) throws -> ShardResult {
        guard case .worker(let call, _) = context.place else { throw SearchError.isBusy }
        let names = try snapshot.keys(inSlots: { _ in true }, context.budget)
        if let allows = call.executor.keyFilter(writing: true), !names.allSatisfy({ $0.withBytes(allows) }) {
            throw SearchError("NOPERM No permissions to access a key")
        }
        for name in names { name.withBytes { call.removeDocument(call.key(of: $0, in: 0)) } }
        call.propagateNothingElse()
        return ShardResult()
    }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) { reply.array(0) }
}
