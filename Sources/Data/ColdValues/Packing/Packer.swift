// Packs values with the newest dictionary, and trains another one when the data have changed.

internal import ApusKeyspace
internal import ApusProtocol
internal import Synchronization

/// Thread: any.
final class Packer: Sendable {
    private enum Phase { case sampling, training, packing }

    private struct Former { weak var dictionary: PackingDictionary? }

    private struct State {
        var phase = Phase.sampling
        var current: PackingDictionary?
        var formers: [Former] = []
        var samples = Samples()
        var review = Review()
        var budget = TrainingBudget(memoryLimit: .max)
    }

    let tally = ColdTally()
    private let state = Mutex(State())
    private let contexts = ZstdContexts()
    private let runInBackground: @Sendable (@escaping @Sendable () -> Void) -> Void

    private static let mostDictionaries = 4
    /// A cold entry has this many bytes besides its body.
    private static let headByteCount = 24

    init(runInBackground: @escaping @Sendable (@escaping @Sendable () -> Void) -> Void) {
        self.runInBackground = runInBackground
    }

    func setMemoryLimit(_ limit: Int) { state.withLock { $0.budget = TrainingBudget(memoryLimit: limit) } }

    var sampleBytes: Int { state.withLock { $0.samples.byteCount } }
    var isTraining: Bool { state.withLock { $0.phase == .training } }
    var dictionaryCount: Int { state.withLock { $0.formers.count { $0.dictionary != nil } } }
    /// The plain bytes for each packed byte among recent values; nil until enough were packed.
    var ratio: Double? { state.withLock { $0.review.latestRatio } }

    /// - Parameter isForced: whether the value is packed at once, and even if that saves nothing.
    func pack(_ plain: Bytes, isForced: Bool) -> Freezing {
        let (dictionary, phase, samples) = state.withLock { state in
            if isForced, state.current == nil {
                state.current = PackingDictionary(trainedOn: [], state.budget, contexts, tally)
            }
            guard state.phase == .sampling, state.samples.add(plain, limit: state.budget.sampleBytes) else {
                return (state.current, state.phase, Samples?.none)
            }
            state.phase = .training
            return (state.current, .training, exchange(&state.samples, with: Samples()))
        }
        if let samples { runInBackground { self.train(on: samples) } }
        guard let dictionary else { return phase == .training ? .wait : .sampled }
        let body = dictionary.pack(
            plain,
            limit: min(Int(UInt16.max), isForced ? .max : plain.count / 8 * 7) - Self.headByteCount
        )
        if phase == .packing { note(plain.count, packedTo: body.map { $0.count + Self.headByteCount } ?? plain.count) }
        return body.map { .done(dictionary, body: $0) } ?? .refused
    }

    private func train(on samples: Samples) {
        let dictionary = PackingDictionary(trainedOn: samples.all, state.withLock { $0.budget }, contexts, tally)
        state.withLock { state in
            (state.current, state.phase) = (dictionary, .packing)
            state.formers.append(Former(dictionary: dictionary))
            state.review.begin(isProvisional: !samples.areEnough)
        }
    }

    private func note(_ plainCount: Int, packedTo packedCount: Int) {
        state.withLock { state in
            guard state.phase == .packing, state.review.add(plainCount, packedCount) else { return }
            state.formers.removeAll { $0.dictionary == nil }
            if state.formers.count < Self.mostDictionaries { state.phase = .sampling }
        }
    }
}

/// The beginnings of different values.
private struct Samples {
    private(set) var all: [[UInt8]] = []
    private var known: Set<[UInt8]> = []
    private(set) var byteCount = 0
    private var repeatCount = 0
    private(set) var areEnough = false

    /// Returns true if there are enough, or if the node seems to have no others.
    mutating func add(_ value: Bytes, limit: Int) -> Bool {
        let sample = value[0..<min(value.count, 4096)].array
        if known.insert(sample).inserted {
            all.append(sample)
            byteCount += sample.count
        } else {
            repeatCount += 1
        }
        areEnough = byteCount >= limit || all.count >= 5000
        return areEnough || repeatCount > 4 * all.count
    }
}

/// Compares the success of a dictionary with its best one, period by period.
private struct Review {
    private(set) var latestRatio: Double?
    private var bestRatio = 0.0
    private var period = (valueCount: 0, plainBytes: 0, packedBytes: 0)
    /// It grows with each dictionary, so that data without any pattern do not keep a core busy.
    private var periodLength = 1000

    /// - Parameter isProvisional: whether the dictionary had few samples, and is replaced after one period.
    mutating func begin(isProvisional: Bool) {
        (bestRatio, period) = (isProvisional ? .infinity : 0, (0, 0, 0))
        periodLength = min(2 * periodLength, 256_000)
    }

    /// Returns whether a new dictionary would probably be better.
    mutating func add(_ plainCount: Int, _ packedCount: Int) -> Bool {
        period = (period.valueCount + 1, period.plainBytes + plainCount, period.packedBytes + packedCount)
        guard period.valueCount >= periodLength else { return false }
        let ratio = max(1, Double(period.plainBytes) / Double(max(1, period.packedBytes)))
        (latestRatio, bestRatio, period) = (ratio, max(bestRatio, ratio), (0, 0, 0))
        return ratio < 0.8 * bestRatio || ratio < 1.5
    }
}
