// Blocks that are freed by another partition than their owner. A key that moves to another partition takes its memory
// along, and the memory returns to its owner when it is freed.

internal import Synchronization

/// Blocks that other partitions have freed: a linked list for each size class. Other partitions push blocks to it, and
/// the owner empties it.
///
/// Thread: any.
@safe
struct ReturnedBlocks {
    private let lists: UnsafeMutablePointer<Atomic<UInt>>

    init() {
        unsafe lists = .allocate(capacity: SizeClass.count)
        for index in 0..<SizeClass.count { unsafe (lists + index).initialize(to: Atomic(0)) }
    }

    func dispose() { unsafe lists.deallocate() }

    func push(_ block: UnsafeMutableRawPointer, _ index: Int) {
        var first = unsafe lists[index].load(ordering: .relaxed)
        while true {
            unsafe block.storeBytes(of: first, as: UInt.self)
            let result = unsafe lists[index].weakCompareExchange(
                expected: first,
                desired: UInt(bitPattern: block),
                ordering: .releasing
            )
            if result.exchanged { return }
            first = result.original
        }
    }

    func isEmpty(_ index: Int) -> Bool { unsafe lists[index].load(ordering: .relaxed) == 0 }

    /// Empties the list and returns its first block. Each block begins with the address of the next.
    func takeAll(_ index: Int) -> UnsafeMutableRawPointer? {
        unsafe UnsafeMutableRawPointer(bitPattern: lists[index].exchange(0, ordering: .acquiring))
    }
}
