// One lock for each partition, on a cache line of its own.

internal import CApusSystem
internal import Glibc
internal import Synchronization

/// Locks that are usually held for some hundred nanoseconds, and for seconds by a slow command.
///
/// With one thread (`isShared` is false), locking or unlocking a set does nothing. Memory: `Partitions` owns the locks
/// and calls `free`. Thread: any.
@safe
struct PartitionLocks {
    private struct Lock: ~Copyable {
        let isHeld = Atomic<Bool>(false)
        /// Whether the partition has observers (see `Hold.isObserved`). Guarded by the lock.
        var isObserved = false
    }

    private static let stride = 64
    /// How often a spinning thread checks a busy lock before it gives up. This takes some microseconds.
    private static let spinLimit = 200

    private let base: UnsafeMutableRawPointer
    private let count: Int
    let isShared: Bool

    init(count: Int, isShared: Bool) {
        unsafe base = .allocate(byteCount: count * Self.stride, alignment: Self.stride)
        self.count = count
        self.isShared = isShared
        for index in 0..<count {
            unsafe (base + index * Self.stride).bindMemory(to: Lock.self, capacity: 1).initialize(to: Lock())
        }
    }

    func free() { unsafe base.deallocate() }

    @inline(__always)
    private func lock(_ index: Int) -> UnsafeMutablePointer<Lock> {
        unsafe (base + index &* Self.stride).assumingMemoryBound(to: Lock.self)
    }

    // MARK: Locking

    /// Locks `set` in ascending order.
    ///
    /// - Parameter spins: whether to wait for some microseconds.
    /// - Returns: false if a partition is busy; nothing is locked then.
    @inline(__always)
    func tryLock(_ set: PartitionSet, spins: Bool) -> Bool {
        guard isShared else { return true }
        var locked = PartitionSet.none
        var isBusy = false
        set.forEach { index in
            guard !isBusy else { return }
            if tryLock(index, spins: spins) { locked.insert(index) } else { isBusy = true }
        }
        if isBusy { unlock(locked) }
        return !isBusy
    }

    /// Locks `set` in ascending order. While it waits for a busy partition, the lower partitions stay locked.
    ///
    /// - Returns: false if `mayWait` has ended the wait; nothing is locked then.
    func lock(_ set: PartitionSet, while mayWait: () -> Bool) -> Bool {
        guard isShared else { return true }
        var missing = set
        while let index = missing.first {
            if tryLock(index, spins: true) {
                missing.remove(index)
            } else if mayWait() {
                usleep(50)
            } else {
                unlock(set.subtracting(missing))
                return false
            }
        }
        return true
    }

    @inline(__always)
    func unlock(_ set: PartitionSet) {
        guard isShared else { return }
        set.forEach { unsafe lock($0).pointee.isHeld.store(false, ordering: .releasing) }
    }

    @inline(__always)
    func tryLock(_ index: Int, spins: Bool) -> Bool { tryLock(index) || spins && lockBySpinning(index) }

    @inline(__always)
    private func tryLock(_ index: Int) -> Bool {
        unsafe !lock(index).pointee.isHeld.exchange(true, ordering: .acquiring)
    }

    /// Retries to acquire the lock for some microseconds. Returns whether the lock was acquired.
    @inline(never)
    private func lockBySpinning(_ index: Int) -> Bool {
        for _ in 0..<Self.spinLimit {
            if unsafe !lock(index).pointee.isHeld.load(ordering: .relaxed), tryLock(index) { return true }
            apus_pause()
        }
        return false
    }

    // MARK: Observers

    @inline(__always)
    func isAnyObserved(of set: PartitionSet) -> Bool {
        var isObserved = false
        set.forEach { if self.isObserved($0) { isObserved = true } }
        return isObserved
    }

    @inline(__always)
    func isObserved(_ index: Int) -> Bool { unsafe lock(index).pointee.isObserved }

    func setObserved(_ isObserved: Bool, _ index: Int) { unsafe lock(index).pointee.isObserved = isObserved }
}
