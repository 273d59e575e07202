// CLUSTER TRANSACTIONS, which shows the node's open transactions across shards.

internal import ApusCommands
internal import ApusEngine
internal import ApusProtocol
internal import ApusTransactions

enum ClusterTransactionsCommand {
    static let transactions = Command(
        "cluster|transactions",
        "Returns the transactions across shards that have reserved keys of this node, or that it has decided.",
        arity: .exactly(2),
        flags: [.loading, .stale],
        group: .cluster,
        since: "7.0.0",
        complexity: "O(N) where N is the number of reserved keys",
        tips: ["nondeterministic_output"],
        scope: .nothing
    ) { call throws(CommandError) in
        try call.requireCluster()
        let (reply, transactions) = (
            call.reply, call.executor.core.transactions.openTransactions(at: call.executor.now)
        )
        reply.array(transactions.count)
        for open in transactions {
            reply.map(6)
            for (name, text) in [
                ("id", "\(open.id)"), ("state", open.state), ("slots", open.slots), ("waits-for", open.waitsFor),
            ] {
                reply.bulk(name)
                reply.bulk(text)
            }
            for (name, number) in [("age", Int(open.ageMilliseconds)), ("keys", open.keyCount)] {
                reply.bulk(name)
                reply.integer(number)
            }
        }
    }
}
