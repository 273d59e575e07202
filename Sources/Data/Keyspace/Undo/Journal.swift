// The steps that take back the changes of one large value.
//
// A step names elements and never addresses, so it stays valid through defragmentation. It changes the value as a command
// would. So a running snapshot preserves what it needs, and undoing a step records the step that does it again.

internal import ApusProtocol

/// Memory: owns the value while that is set aside. Thread: that of its `UndoLog`.
final class Journal {
    typealias Step = (Entry, Keyspace) -> Void

    /// A part of a stream that a single step restores as a whole, so that only its first change is noted.
    enum Part: Hashable {
        case state, producers
        case block(StreamID)
    }

    /// Enough of a value to make sure that steps stay within its bounds.
    struct Shape: Equatable {
        let type: ValueType
        let size: Int?

        init(of entry: Entry, in keyspace: Keyspace) { (type, size) = (entry.type, keyspace.size(of: entry)) }
    }

    /// The key that had the value at first.
    let origin: StoredKey
    let address: UInt
    /// That of the value before its changes.
    let shape: Shape
    /// Whether a list has become so short that it may need another encoding.
    var mayShrink = false
    /// The last one is taken first.
    private(set) var steps: [Step] = []
    /// The estimated memory of the steps.
    private(set) var byteCount = 0
    private let payload: Payload
    private let expiry: Int64?
    private let evictionBits: UInt64
    /// The keyspace that counts the memory of the value while no key has it.
    private var holder: (keyspace: Keyspace, freesLazily: Bool)?
    private var isRecording = true
    private var notedParts: Set<Part> = []
    private var nextComparison = 256 << 10

    /// Returns nil for a value that is quick to copy.
    init?(of entry: Entry, under key: StoredKey, in keyspace: Keyspace) {
        guard let address = entry.address else { return nil }
        self.address = address
        origin = key
        shape = Shape(of: entry, in: keyspace)
        payload = entry.payload
        expiry = entry.expiry
        evictionBits = entry.evictionBits
    }

    /// - Parameter byteCount: the bytes that the step has captured.
    func record(byteCount: Int = 0, _ step: @escaping Step) {
        guard isRecording else { return }
        steps.append(step)
        self.byteCount += 128 + byteCount
    }

    func isFirstChange(of part: Part) -> Bool { isRecording && notedParts.insert(part).inserted }

    /// Whether the steps need more memory than the value. The size of a stream takes long, so it is seldom read.
    func isDearerThanCopy() -> Bool {
        guard byteCount > nextComparison else { return false }
        nextComparison = payload.outsideUsedBytes
        return byteCount > nextComparison
    }

    /// Takes the value, which its key has lost.
    func setValueAside(in keyspace: Keyspace, freesLazily: Bool) {
        assert(holder == nil, "a value that is set aside has no key to lose")
        holder = (keyspace, freesLazily)
        keyspace.memory.disown(payload.outsideUsedBytes)
    }

    func freeValueIfSetAside() {
        guard let (keyspace, freesLazily) = holder.take() else { return }
        let entry = origin.withKey { Entry.make($0.bytes, expiry: nil, payload: payload, memory: keyspace.memory) }
        keyspace.memory.own(payload.outsideUsedBytes)
        keyspace.free(entry, lazily: freesLazily)
    }

    /// Gives the value, which is set aside, back to its first key, as it was.
    ///
    /// - Parameter recordingRedo: whether `steps` must then make the changes again.
    func undo(in keyspace: Keyspace, recordingRedo: Bool) {
        isRecording = recordingRedo
        notedParts = []
        byteCount = 0
        attachValue(as: origin, expiry: expiry, in: keyspace, after: exchange(&steps, with: []))
        assert(keyspace.storedEntry(of: origin).map { Shape(of: $0, in: keyspace) } == shape, "a change was not noted")
    }

    /// Gives the value, which is set aside, to a key without an entry.
    ///
    /// - Parameter isBlessed: nil for the flag that the first key had.
    func attachValue(
        as key: StoredKey,
        expiry: Int64?,
        isBlessed: Bool? = nil,
        in keyspace: Keyspace,
        after steps: [Step]
    ) {
        guard let former = holder.take()?.keyspace else { preconditionFailure("an unprotected key has the value") }
        assert(keyspace.storedEntry(of: key) == nil, "a key would have two entries")
        let byteCount = payload.outsideUsedBytes
        former.memory.handOver(byteCount, to: keyspace.memory)
        keyspace.charge(key.database)
        keyspace.memory.own(byteCount)
        payload.didMove(to: keyspace, slot: key.slot)
        let entry = key.withKey { Entry.make($0.bytes, expiry: expiry, payload: payload, memory: keyspace.memory) }
        entry.evictionBits = evictionBits
        if let isBlessed { entry.isBlessed = isBlessed }
        for step in steps.reversed() { step(entry, keyspace) }
        keyspace.insert(entry, as: key)
    }
}

extension Entry {
    /// Identifies a value that can have a journal. It stays the same while the value changes, or moves to another key.
    var address: UInt? {
        switch encoding {
        case .hashTable, .skiplist, .quicklist, .stream: unsafe UInt(bitPattern: structure)
        case .raw where isOutside: unsafe UInt(bitPattern: block.base)
        default: nil
        }
    }
}
