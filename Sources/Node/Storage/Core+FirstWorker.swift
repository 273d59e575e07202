// Lets the first worker do what other threads must not do, because they lock no partition.

package import ApusCluster
package import ApusEngine
internal import ApusKeyspace
package import ApusSystem

extension Core {
    /// Runs `body` on the first worker, and waits for its end. Thread: any, except for a worker's.
    package func onFirstWorker<Value: Sendable>(_ body: @escaping @Sendable (Executor) -> Value) -> Value {
        onWorker(0, body)
    }

    /// Runs `body` on a worker, and waits for its result. Thread: any, except for a worker's.
    package func onWorker<Value: Sendable>(_ index: Int, _ body: @escaping @Sendable (Executor) -> Value) -> Value {
        awaitResult { finish in post(.perform { finish(body($0)) }, to: index) }
    }

    /// Deletes the keys of slots that another node owns now, and then calls `next` on the first worker.
    package func dropKeys(of slots: SlotSet, _ log: Log, then next: @escaping @Sendable (Executor) -> Void = { _ in }) {
        dropKeys(ofSlots: Array(slots)[...], after: 0, log, then: next)
    }

    /// Empties slots until a millisecond has passed, and continues in the next turn of the worker.
    ///
    /// - Parameter deleted: the number of keys that were deleted in earlier turns.
    private func dropKeys(
        ofSlots slots: ArraySlice<Int>,
        after deleted: Int,
        _ log: Log,
        then next: @escaping @Sendable (Executor) -> Void
    ) {
        post(
            .perform { [self] executor in
                // In the meantime, this node may have got a slot back, with new keys.
                let slotMap = conditions.current.slotMap
                var (rest, count) = (slots, deleted)
                let start = Clock.monotonicNanoseconds()
                while let slot = rest.popFirst() {
                    guard slotMap?.holds(slot) != true else { continue }
                    executor.withPartitions(.only(partitions.partition(ofSlot: slot))) {
                        count += executor.flush(slot: slot, lazily: true)
                    }
                    if Clock.monotonicNanoseconds() - start > 1_000_000 { break }
                }
                if !rest.isEmpty { return dropKeys(ofSlots: rest, after: count, log, then: next) }
                if count > 0 { log.notice("Deleted \(count) keys in slots that other nodes own") }
                next(executor)
            },
            to: 0
        )
    }
}
