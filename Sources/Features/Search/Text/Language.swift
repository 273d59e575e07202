// The languages of text, and their stems.

internal import ApusProtocol
internal import CApusText
internal import Synchronization

struct Language: Equatable {
    /// The place in `names`, which is also the number in RDB files.
    let number: Int

    private static let names = [
        "english", "arabic", "basque", "catalan", "chinese", "danish", "dutch", "finnish", "french", "german", "greek",
        "hindi", "hungarian", "italian", "indonesian", "irish", "lithuanian", "nepali", "norwegian", "portuguese",
        "romanian", "russian", "spanish", "swedish", "tamil", "turkish", "armenian", "serbian", "yiddish",
    ]

    static let english = Language(known: 0)

    private init(known number: Int) { self.number = number }

    init?(number: Int) {
        guard Self.names.indices.contains(number) else { return nil }
        self.number = number
    }

    init?(name: [UInt8]) { self.init(number: Self.names.firstIndex(of: name.keyword.lowercased()) ?? -1) }

    var name: String { Self.names[number] }
    /// Whether words have no spaces between them, so that pairs of characters stand for them.
    var usesPairs: Bool { number == 4 }
}

/// Memory: owns the state of Snowball. Thread: one at a time.
@safe
final class Stemmer: @unchecked Sendable {
    let language: Language
    private let snowball: OpaquePointer?

    /// Longer words have no stem, because some algorithms take quadratic time.
    private static let longestWord = 256

    /// A new stemmer costs more than the words of a query. So the last one is kept for the next query.
    private static let spare = Mutex<Stemmer?>(nil)

    /// Thread: any.
    static func stem(of word: Bytes, in language: Language) -> [UInt8]? {
        let kept = spare.withLockIfAvailable { $0.take() } ?? nil
        let stemmer = kept?.language == language ? kept : Stemmer(language)
        defer { _ = spare.withLockIfAvailable { $0 = stemmer } }
        return stemmer?.stem(of: word)
    }

    init(_ language: Language) {
        self.language = language
        unsafe snowball = apus_stemmer_make(language.name)
    }

    deinit { if let snowball = unsafe snowball { unsafe apus_stemmer_free(snowball) } }

    /// - Parameter word: in lower case.
    /// - Returns: nil if the language has no stems.
    func stem(of word: Bytes) -> [UInt8]? {
        var count: Int32 = 0
        guard word.count <= Self.longestWord, word.isUTF8, let snowball = unsafe snowball,
            let stem = unsafe apus_stemmer_stem(snowball, word.base, Int32(word.count), &count), count > 0
        else { return nil }
        return unsafe Bytes(base: stem, count: Int(count)).array
    }
}
