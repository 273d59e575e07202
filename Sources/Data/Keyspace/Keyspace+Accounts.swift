// Counts the memory of each database, without a walk through its keys.
//
// The allocator counts only one sum. Each change of that sum is charged to the *payer*: the database of the last lookup.
// So work that stays in one database pays one comparison for this. Work that changes a table without a lookup names its
// database with `charge(_:)`.
//
// Blocks outside all tables are *loose*, and belong to no database: removed values that wait to be freed, detached
// entries, and the copies for undo and for snapshots. `checkInvariants` compares each account with the keys.

internal import ApusProtocol

/// The state of the accounts that is not in a `Database`.
struct Ledger {
    fileprivate(set) var payer = 0
    /// `Memory.ownedBytes` when the payer's account was last updated.
    fileprivate var settledBytes = 0
    /// The databases whose account may differ from `reportedBytes`.
    fileprivate var changed: DatabaseMask = []
    /// By the number of the database; empty before the first report.
    fileprivate var reportedBytes: [Int] = []
}

extension Keyspace {
    /// The memory of a database's keys, values and tables, in bytes. It includes hidden keys. A cold value counts with
    /// the part of it that is in memory.
    public func usedBytes(in database: Int) -> Int {
        self[database].usedBytes + (database == ledger.payer ? memory.ownedBytes - ledger.settledBytes : 0)
    }

    /// The memory of the keys that `evictionPolicy` must leave; 0 without a policy. The database must have keys.
    public func estimatedUnevictableBytes(in database: Int) -> Int {
        guard let evictionPolicy else { return 0 }
        let usedBytes = usedBytes(in: database)
        return evictionPolicy.isVolatileOnly
            ? usedBytes - estimatedVolatileBytes(in: database)
            : usedBytes / count(in: database) * self[database].blessed.all
    }

    /// The sizes of the keys with an expiry are sampled, because one large queue can lie among many small ones.
    private func estimatedVolatileBytes(in database: Int) -> Int {
        let (keyCount, usedBytes) = (count(in: database), usedBytes(in: database))
        let volatileCount = volatileCount(in: database) - self[database].blessed.volatile
        guard volatileCount > 0, volatileCount < keyCount else { return volatileCount > 0 ? usedBytes : 0 }
        let sizes = withLazyExpiry(.ignore) {
            (0..<16).compactMap { _ in randomKey(in: database) }.filter(\.hasExpiry).map(\.usedBytes)
        }
        let meanBytes = sizes.isEmpty ? usedBytes / keyCount : sizes.reduce(0, +) / sizes.count + Bucket.byteCount / 4
        return min(usedBytes, meanBytes * volatileCount)
    }

    /// Passes each database whose memory has changed since the last call, with the change in bytes.
    public func reportGrowth(_ report: (_ database: Int, _ byteCount: Int) -> Void) {
        settleAccount()
        guard !ledger.changed.isEmpty else { return }
        if ledger.reportedBytes.isEmpty { ledger.reportedBytes = Array(repeating: 0, count: databaseCount) }
        for bit in exchange(&ledger.changed, with: []).numbers where bit < databaseCount {
            for database in bit..<(bit == DatabaseMask.sharedBit ? databaseCount : bit + 1) {
                let present = self[database].usedBytes
                let growth = present - exchange(&ledger.reportedBytes[database], with: present)
                if growth != 0 { report(database, growth) }
            }
        }
    }

    /// Charges all further allocations to `database`, and credits it with all freed blocks.
    @inline(__always)
    package func charge(_ database: Int) { if database != ledger.payer { changePayer(to: database) } }

    @inline(never)
    private func changePayer(to database: Int) {
        precondition((0..<totalDatabaseCount).contains(database), "no database has this index")
        settleAccount()
        ledger.payer = database
    }

    private func settleAccount() {
        let growth = memory.ownedBytes - exchange(&ledger.settledBytes, with: memory.ownedBytes)
        guard growth != 0 else { return }
        self[ledger.payer].usedBytes += growth
        ledger.changed.formUnion(DatabaseMask(ledger.payer))
    }

    /// Must precede an exchange of two databases, which takes their accounts along.
    func willSwapAccounts(_ first: Int, _ second: Int) {
        settleAccount()
        ledger.changed.formUnion([DatabaseMask(first), DatabaseMask(second)])
    }

    /// The bytes that a table adds to the account of its database.
    ///
    /// - Complexity: O(*n*) in its keys.
    func accountedBytes(of table: Table) -> Int {
        var sum = table.bucketBytes
        table.forEachEntry { sum += $0.usedBytes }
        return sum
    }
}
