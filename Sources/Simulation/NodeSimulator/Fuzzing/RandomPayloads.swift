// Makes payloads for RESTORE with a correct checksum and, in most cases, changed content.

internal import ApusCluster
internal import ApusProtocol

struct RandomPayloads {
    /// `learn` ignores payloads with more bytes, because most mutations would hit their elements and not their
    /// structure.
    private static let longest = 1500
    /// The version and the checksum at the end of a payload.
    private static let footerByteCount = 10
    /// Bytes at which lengths and counts overflow, or change their format or meaning.
    private static let limits: [UInt8] = [
        0, 1, 0x3F, 0x40, 0x7F, 0x80, 0x81, 0xBF, 0xC0, 0xC3, 0xF0, 0xF4, 0xFD, 0xFE, 0xFF,
    ]

    /// The payloads to mutate, without version and checksum. The first one encodes an empty string.
    private var contents: [[UInt8]] = [[0, 0]]
    /// The number of initial entries of `contents`, which `learn` never replaces.
    private let givenCount: Int
    private var learntCount = 0
    private static let mostLearnt = 200

    /// - Parameter payloads: replies to DUMP.
    init(_ payloads: [[UInt8]]) {
        contents += payloads.map { Array($0.dropLast(Self.footerByteCount)) }
        givenCount = contents.count
    }

    /// Remembers the content of a valid payload. Only the latest ones are kept.
    mutating func learn(_ payload: [UInt8]) {
        guard payload.count <= Self.longest, payload.count > Self.footerByteCount else { return }
        let content = Array(payload.dropLast(Self.footerByteCount))
        let index = givenCount + learntCount % Self.mostLearnt
        if index < contents.count { contents[index] = content } else { contents.append(content) }
        learntCount += 1
    }

    mutating func next(using random: inout SeededGenerator) -> [UInt8] {
        var content = contents[Int.random(in: 0..<contents.count, using: &random)]
        for _ in 0..<([0, 1, 1, 2, 3, 8].randomElement(using: &random) ?? 1) { change(&content, using: &random) }
        let version = [9, 10, 11, 11, 14, 14, 80, 80].randomElement(using: &random) ?? 11
        content += [UInt8(version), 0]
        let checksum = content.withBytes { CRC64.checksum(of: $0) }
        content += (0..<8).map { UInt8(truncatingIfNeeded: checksum >> (8 * $0)) }
        return content
    }

    private func change(_ content: inout [UInt8], using random: inout SeededGenerator) {
        let index = Int.random(in: 0...content.count, using: &random)
        let end = min(content.count, index + ([1, 1, 2, 8].randomElement(using: &random) ?? 1))
        switch Int.random(in: 0..<6, using: &random) {
        case 0 where index < content.count: content[index] = .random(in: 0...255, using: &random)
        case 1 where index < content.count, 2 where index < content.count:
            content[index] = Self.limits.randomElement(using: &random) ?? 0
        case 3: content.removeSubrange(index..<end)
        case 4: content.insert(contentsOf: (0..<4).map { _ in .random(in: 0...255, using: &random) }, at: index)
        default:
            let other = contents[Int.random(in: 0..<contents.count, using: &random)]
            let start = Int.random(in: 0..<other.count, using: &random)
            content.insert(contentsOf: other[start...].prefix(40), at: index)
        }
        if content.isEmpty { content = [0] }
    }
}
