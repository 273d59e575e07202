// Describes the layout of each kind of item in an RDB file, so that an item's end can be found without decoding it.

/// A part of an item in a file.
public indirect enum RDBPart {
    case length
    case string
    case bytes(Int)
    /// A score of the oldest encoding: its length in one byte, and its text. The lengths 253 to 255 mean NaN and the
    /// infinities, and have no text.
    case score
    /// A list of module data: kind and content, until a kind is 0.
    case moduleData
    /// A number, the parts of `header` once, and then the other parts as many times as the number says.
    case counted(header: [RDBPart], [RDBPart])
    /// The id of a hash template, and then a string for each of its names.
    case templateValues
    /// A number, and then the parts that have this index.
    case choice([[RDBPart]])

    /// A number, and then these parts that many times.
    static func repeated(_ parts: [RDBPart]) -> RDBPart { .counted(header: [], parts) }
}

/// The parts of an item as a flat list of steps for `RDBSkipper`. Repetitions become jumps.
struct RDBLayout: Sendable {
    enum Step {
        case length, string, score, moduleData
        case bytes(Int)
        /// Reads the number of repetitions for the next `repeatStart`.
        case count
        /// Reads the id of a hash template, whose names give that number.
        case template
        /// If the number of repetitions is zero, the step at `end` follows.
        case repeatStart(end: Int)
        /// Returns to the step at `start` until all repetitions are done.
        case repeatEnd(start: Int)
        /// Reads a number below `count`, and skips that many of the following steps.
        case choice(count: Int)
        case jump(to: Int)
    }

    private(set) var steps: [Step] = []

    init(_ parts: RDBPart...) { append(parts) }

    init(_ parts: [RDBPart]) { append(parts) }

    private mutating func append(_ parts: [RDBPart]) {
        for part in parts {
            switch part {
            case .length: steps.append(.length)
            case .string: steps.append(.string)
            case .bytes(let count): steps.append(.bytes(count))
            case .score: steps.append(.score)
            case .moduleData: steps.append(.moduleData)
            case .choice(let alternatives): append(alternatives: alternatives)
            case .counted(let header, let parts):
                steps.append(.count)
                append(header)
                append(repeating: parts)
            case .templateValues:
                steps.append(.template)
                append(repeating: [.string])
            }
        }
    }

    private mutating func append(repeating parts: [RDBPart]) {
        let start = steps.count
        steps.append(.repeatStart(end: 0))
        append(parts)
        steps.append(.repeatEnd(start: start + 1))
        steps[start] = .repeatStart(end: steps.count)
    }

    private mutating func append(alternatives: [[RDBPart]]) {
        steps.append(.choice(count: alternatives.count))
        let table = steps.count
        steps += alternatives.map { _ in .jump(to: 0) }
        var exits: [Int] = []
        for (index, parts) in alternatives.enumerated() {
            steps[table + index] = .jump(to: steps.count)
            append(parts)
            exits.append(steps.count)
            steps.append(.jump(to: 0))
        }
        for exit in exits { steps[exit] = .jump(to: steps.count) }
    }
}

// MARK: - Keys

extension RDBLayout {
    /// The key and the value of `type`.
    static func key(of type: RDBType) -> RDBLayout {
        switch type {
        case .string, .listAsZiplist, .setOfIntegers, .setAsListpack, .sortedSetAsZiplist, .sortedSetAsListpack,
            .hashAsZipmap, .hashAsZiplist, .hashAsListpack, .earlyHashWithTimesAsListpack, .hashWithTemplateAsListpack:
            keyAndString
        case .list, .set, .listOfZiplists: keyAndStrings
        case .listOfListpacks: keyAndNodes
        case .sortedSetAsText: keyAndScores
        case .sortedSet: keyAndBinaryScores
        case .hash: keyAndFields
        case .volatileHash: keyAndVolatileFields
        case .earlyHashWithTimes: keyAndEarlyTimes
        case .hashWithTimes: keyAndTimes
        case .hashWithTimesAsListpack, .setWithTimesAsListpack: keyAndTimedListpack
        case .setWithTimes: keyAndTimedMembers
        case .hashWithTemplate: keyAndTemplateValues
        case .hashWithNames, .hashWithNamesAsListpack: keyOnly
        case .roaringBitmap: keyAndBitmap
        case .stream: keyAndStream
        case .streamWithCounts: keyAndStreamWithCounts
        case .streamWithActivity: keyAndStreamWithActivity
        case .streamWithMessages: keyAndStreamWithMessages
        case .streamWithReleased: keyAndStreamWithReleased
        }
    }

    /// A key with an unsupported value type. Only its name is read, for the error message.
    static let keyOnly = RDBLayout(.string)
    static let keyAndModule = RDBLayout(.string, .length, .moduleData)

    private static let keyAndString = RDBLayout(.string, .string)
    private static let keyAndStrings = RDBLayout(.string, .repeated([.string]))
    private static let keyAndNodes = RDBLayout(.string, .repeated([.length, .string]))
    private static let keyAndScores = RDBLayout(.string, .repeated([.string, .score]))
    private static let keyAndBinaryScores = RDBLayout(.string, .repeated([.string, .bytes(8)]))
    private static let keyAndFields = RDBLayout(.string, .repeated([.string, .string]))
    private static let keyAndVolatileFields = RDBLayout(.string, .repeated([.string, .string, .bytes(8)]))
    private static let keyAndEarlyTimes = RDBLayout(.string, .repeated([.length, .string, .string]))
    private static let keyAndTimes = RDBLayout(.string, .bytes(8), .repeated([.length, .string, .string]))
    private static let keyAndTimedListpack = RDBLayout(.string, .bytes(8), .string)
    private static let keyAndTimedMembers = RDBLayout(.string, .bytes(8), .repeated([.length, .string]))
    private static let keyAndTemplateValues = RDBLayout(.string, .templateValues)
    private static let keyAndBitmap = RDBLayout(.string, .length, .string)

    private static let keyAndStream = stream()
    private static let keyAndStreamWithCounts = stream(hasCounts: true)
    private static let keyAndStreamWithActivity = stream(hasCounts: true, hasActiveTimes: true)
    private static let keyAndStreamWithMessages = stream(hasCounts: true, hasActiveTimes: true, hasMessages: true)
    private static let keyAndStreamWithReleased = stream(
        hasCounts: true,
        hasActiveTimes: true,
        hasMessages: true,
        hasReleased: true
    )

    /// The layout that the first lines of `Streams.swift` describe.
    private static func stream(
        hasCounts: Bool = false,
        hasActiveTimes: Bool = false,
        hasMessages: Bool = false,
        hasReleased: Bool = false
    ) -> RDBLayout {
        let id: [RDBPart] = [.length, .length]
        let ids = RDBPart.repeated([.bytes(16)])
        var group: [RDBPart] = [.string] + id
        if hasCounts { group.append(.length) }
        group.append(.repeated([.bytes(16 + 8), .length]))
        group.append(.repeated([.string, .bytes(hasActiveTimes ? 16 : 8), ids]))
        if hasReleased { group.append(ids) }

        var parts: [RDBPart] = [.string, .repeated([.string, .string]), .length] + id
        if hasCounts { parts += id + id + [.length] }
        parts.append(.repeated(group))
        if hasMessages {
            let message: [RDBPart] = [.string] + id
            parts += [.length, .length, .repeated([.string, .repeated(message)]), .length, .length]
        }
        return RDBLayout(parts)
    }
}

// MARK: - Other items

extension RDBLayout {
    static let nothing = RDBLayout()
    static let length = RDBLayout(.length)
    static let twoLengths = RDBLayout(.length, .length)
    static let threeLengths = RDBLayout(.length, .length, .length)
    static let string = RDBLayout(.string)
    static let twoStrings = RDBLayout(.string, .string)
    static let byte = RDBLayout(.bytes(1))
    static let fourBytes = RDBLayout(.bytes(4))
    static let eightBytes = RDBLayout(.bytes(8))
    static let moduleData = RDBLayout(.length, .moduleData)
    static let hashTemplate = RDBLayout(.length, .repeated([.string]))
    static let keyMetadata = RDBLayout(.repeated([.bytes(4), .moduleData]))
    static let slotImport = RDBLayout(.string, .repeated([.length, .length]))
}
