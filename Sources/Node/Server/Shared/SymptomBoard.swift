// The causes of slowness that the workers have noticed. The findings read them here.

package import ApusEngine
internal import Synchronization

package struct LargeKey: Sendable {
    package let name: [UInt8]
    package let database: Int
    package let typeName: String
    package let byteCount: Int
}

package struct Symptoms: Sendable {
    /// The parts that make requests slow again and again.
    package var slowParts: Set<RequestPart> = []
    /// Whether a client does not read its replies or messages, or was just closed for that.
    package var hasSlowReader = false
    /// The largest comes first.
    package var largeKeys: [LargeKey] = []
}

/// Thread: any.
package final class SymptomBoard: Sendable {
    private let byWorker = Mutex<[Int: Symptoms]>([:])

    func publish(_ symptoms: Symptoms, of worker: Int) { byWorker.withLock { $0[worker] = symptoms } }

    package var current: Symptoms {
        let all = byWorker.withLock { $0.sorted { $0.key < $1.key }.map(\.value) }
        return Symptoms(
            slowParts: Set(all.flatMap(\.slowParts)),
            hasSlowReader: all.contains(where: \.hasSlowReader),
            largeKeys: all.flatMap(\.largeKeys).sorted { $0.byteCount > $1.byteCount }
        )
    }
}
