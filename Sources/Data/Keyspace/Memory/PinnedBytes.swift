// Lets a thread read a huge value without its partition's lock: a snapshot, or the worker that received the value.

internal import ApusProtocol
internal import CApusSystem
internal import Synchronization

/// Bytes in a large block of `Memory` that stay valid as long as this object exists.
///
/// Memory: the owner of the block may free it at any time; `keep` then delays this. The owner must neither resize the
/// block nor overwrite the bytes. Thread: any.
final class PinnedBytes: @unchecked Sendable {
    /// A block that its owner has freed. The pins in it share this object.
    @safe
    private final class KeptBlock: @unchecked Sendable {
        private let block: UnsafeMutableRawPointer
        private let byteCount: Int

        init(_ block: UnsafeMutableRawPointer, byteCount: Int) {
            unsafe self.block = block
            self.byteCount = byteCount
        }

        deinit { unsafe apus_free(block, byteCount) }
    }

    private struct Pin {
        let address: Int
        var keptBlock: KeptBlock?
    }

    /// Fewer bytes are never pinned.
    static let leastByteCount = 256 << 10
    /// The pins of all partitions, because values move between them.
    private static let pins = Mutex<[ObjectIdentifier: Pin]>([:])

    let bytes: Bytes

    /// Returns nil if the bytes are few enough to copy.
    static func pinIfHuge(_ bytes: Bytes) -> PinnedBytes? { bytes.count < leastByteCount ? nil : PinnedBytes(bytes) }

    private init(_ bytes: Bytes) {
        self.bytes = bytes
        Self.pins.withLock { $0[ObjectIdentifier(self)] = Pin(address: unsafe Int(bitPattern: bytes.base)) }
    }

    deinit {
        let pin = Self.pins.withLock { $0.removeValue(forKey: ObjectIdentifier(self)) }
        withExtendedLifetime(pin) {}  // Freeing a huge block takes long, so it must not happen under the lock.
    }

    /// Whether a pin refers to the first of these bytes.
    static func isPinned(_ bytes: Bytes) -> Bool {
        guard bytes.count >= leastByteCount else { return false }
        let address = unsafe Int(bitPattern: bytes.base)
        return pins.withLock { $0.values.contains { $0.address == address } }
    }

    /// Takes ownership of a block if it contains pinned bytes. Returns false if the caller must free it.
    static func keep(_ block: UnsafeMutableRawPointer, byteCount: Int) -> Bool {
        guard byteCount >= leastByteCount else { return false }
        let addresses = Int(bitPattern: block)..<Int(bitPattern: block) + byteCount
        return pins.withLock { pins in
            let names = pins.filter { addresses.contains($0.value.address) }.keys
            guard !names.isEmpty else { return false }
            let kept = unsafe KeptBlock(block, byteCount: byteCount)
            for name in names { pins[name]?.keptBlock = kept }
            return true
        }
    }
}
