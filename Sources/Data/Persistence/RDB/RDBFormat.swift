// The constants of the RDB format, which encoder and decoder share.

/// A version of the format. Files begin with it, and DUMP payloads end with it.
///
/// Redis counts from 1, and Valkey from 80. In Valkey's versions, the numbers of types from 22 on have another
/// meaning.
public struct RDBVersion: Equatable, Sendable {
    public let number: Int

    public init(_ number: Int) { self.number = number }

    /// The version of Redis 7.0, which later versions of Redis and Valkey can read.
    public static let redis7 = RDBVersion(10)
    /// The version of Redis 7.2 and Valkey 8. It adds sets as listpacks, and the active times of stream consumers.
    public static let valkey8 = RDBVersion(11)
    /// The version of Redis 7.4. It has hash fields with an expiry. Valkey cannot read it.
    public static let redis74 = RDBVersion(12)
    /// The version of Redis 8.8. It also has the producers of streams, and the entries that XNACK has released.
    public static let redis88 = RDBVersion(14)
    /// The version of Redis 8.10. It also has hashes that share their field names.
    static let redis810 = RDBVersion(15)
    /// The version of Redis 8.12. It also has set members with an expiry, blessed keys and Roaring bitmaps.
    public static let redis812 = RDBVersion(17)
    /// The version of Valkey 9.0. It also has hash fields with an expiry.
    public static let valkey9 = RDBVersion(80)

    /// The newest versions that can be read: those of Redis 8.12 and Valkey 9.2.
    package static let newest = (redis: 17, valkey: 81)

    var isValkey: Bool { number >= RDBVersion.valkey9.number }

    /// Whether this is a version of Redis that Valkey cannot read.
    public var isOnlyOfRedis: Bool { !isValkey && number >= RDBVersion.redis74.number }

    /// Whether files and payloads of this version can be read. They may still contain an unsupported type.
    func isReadable(by rules: RDBReadingRules) -> Bool {
        number >= 1 && (rules.acceptsNewerVersions || number <= (isValkey ? Self.newest.valkey : Self.newest.redis))
    }

    /// Whether this version has the types of a version of Redis.
    func includes(_ other: RDBVersion) -> Bool { number >= other.number && !(isValkey && other.isOnlyOfRedis) }

    var hasCompactSets: Bool { number >= RDBVersion.valkey8.number }
    var hasActiveTimes: Bool { number >= RDBVersion.valkey8.number }
    var hasProducers: Bool { !isValkey && number >= RDBVersion.redis88.number }
    /// Whether a file ends with a checksum.
    var hasChecksum: Bool { number >= 5 }
    /// Whether modules can add data to keys.
    var hasKeyMetadata: Bool { !isValkey && number >= 13 }
}

/// The type of a value. The raw value is its number in the format, plus `valkeyOffset` for a type that only Valkey has.
public enum RDBType: UInt8, Sendable {
    case string = 0
    case list = 1
    case set = 2
    case listAsZiplist = 10
    case setOfIntegers = 11
    case listOfZiplists = 14
    case listOfListpacks = 18
    case setAsListpack = 20
    case sortedSetAsText = 3
    case sortedSet = 5
    case sortedSetAsZiplist = 12
    case sortedSetAsListpack = 17
    case hash = 4
    case hashAsZipmap = 9
    case hashAsZiplist = 13
    case hashAsListpack = 16
    case stream = 15
    case streamWithCounts = 19
    case streamWithActivity = 21
    case streamWithMessages = 26
    case streamWithReleased = 27

    /// The types of hashes whose fields may have an expiry. `volatileHash` is Valkey's; the other four are Redis's. The
    /// two `early` types come from the release candidates of Redis 7.4.
    case volatileHash = 150
    case earlyHashWithTimes = 22
    case earlyHashWithTimesAsListpack = 23
    case hashWithTimes = 24
    case hashWithTimesAsListpack = 25

    /// Hashes that share their field names (`HashTemplates.swift`). A payload has the names, and a file their id.
    case hashWithNamesAsListpack = 29
    case hashWithTemplateAsListpack = 30
    case hashWithNames = 31
    case hashWithTemplate = 32
    case roaringBitmap = 33
    case setWithTimesAsListpack = 34
    case setWithTimes = 35

    private static let valkeyOffset: UInt8 = 128
    private static let firstAmbiguous: UInt8 = 22

    /// The type with this number in `version`; nil if it cannot be read.
    ///
    /// Before version 12, Redis has no type 22, and Dragonfly uses this number for Valkey's `volatileHash`. So these
    /// versions are read with Valkey's numbers.
    init?(number: UInt8, in version: RDBVersion) {
        guard number < RDBType.valkeyOffset else { return nil }
        // A snapshot that has begun with an older version can still meet such a set in a slot that is being imported.
        if number == RDBType.setWithTimes.rawValue, version.includes(.redis7) {
            self = .setWithTimes
            return
        }
        let isOfValkey = number >= RDBType.firstAmbiguous && (version.isValkey || version.number < 12)
        self.init(rawValue: isOfValkey ? number + RDBType.valkeyOffset : number)
        // Dragonfly and builds between the releases of Redis use these numbers for other types.
        if number >= RDBType.hashWithNamesAsListpack.rawValue, !version.includes(.redis810) { return nil }
        if number >= RDBType.roaringBitmap.rawValue, version == .redis810 { return nil }
    }

    /// The number of the type in the format.
    var number: UInt8 { rawValue % RDBType.valkeyOffset }

    /// The name of the type in errors.
    var text: String {
        switch self {
        case .string: "String"
        case .list: "List"
        case .listAsZiplist: "List ziplist"
        case .listOfZiplists, .listOfListpacks: "Quicklist"
        case .set, .setWithTimes: "Set"
        case .roaringBitmap: "Bitmap"
        case .hashWithNames, .hashWithNamesAsListpack, .hashWithTemplate, .hashWithTemplateAsListpack: "Compact hash"
        case .setOfIntegers: "Intset"
        case .setAsListpack, .setWithTimesAsListpack: "Set listpack"
        case .sortedSet, .sortedSetAsText: "Zset"
        case .sortedSetAsZiplist: "Zset ziplist"
        case .sortedSetAsListpack: "Zset listpack"
        case .hash, .volatileHash, .earlyHashWithTimes, .hashWithTimes: "Hash"
        case .hashAsZipmap: "Zipmap"
        case .hashAsZiplist: "Hash ziplist"
        case .hashAsListpack, .earlyHashWithTimesAsListpack, .hashWithTimesAsListpack: "Hash listpack"
        case .stream, .streamWithCounts, .streamWithActivity, .streamWithMessages, .streamWithReleased:
            "Stream listpack"
        }
    }
}

/// The first byte of everything in a file that is not a key with a `RDBType`.
enum RDBOpcode {
    /// A key whose value belongs to a module.
    static let moduleValue: UInt8 = 7
    /// BLESS protects the next key.
    static let blessed: UInt8 = 241
    /// In Redis, the field names that some hashes share. In Valkey, a command.
    static let hashTemplate: UInt8 = 242
    /// Data of modules about the next key. Redis has it from version 13 on.
    static let keyMetadata: UInt8 = 243
    /// The slots that a node of Valkey was importing.
    static let slotImport: UInt8 = 243
    static let slotSizes: UInt8 = 244
    static let library: UInt8 = 245
    /// A function library of a release candidate of Redis 7.0.
    static let earlyLibrary: UInt8 = 246
    static let moduleData: UInt8 = 247
    static let idleSeconds: UInt8 = 248
    static let frequency: UInt8 = 249
    static let fact: UInt8 = 250
    static let sizes: UInt8 = 251
    static let expiry: UInt8 = 252
    static let expirySeconds: UInt8 = 253
    static let database: UInt8 = 254
    static let end: UInt8 = 255
}

/// The idle time or access frequency of a key, which eviction uses.
public enum RDBAccess: Equatable, Sendable {
    case idleSeconds(Int)
    /// The access counter of an LFU policy.
    case frequency(UInt8)
}

/// The first byte of a length decides its encoding, in most cases with its two highest bits.
enum LengthForm {
    static let six: UInt8 = 0x00
    static let fourteen: UInt8 = 0x40
    static let thirtyTwo: UInt8 = 0x80
    static let sixtyFour: UInt8 = 0x81
    static let special: UInt8 = 0xC0
    static let mask: UInt8 = 0xC0
}

/// The special encodings of strings, which do not begin with a length.
enum StringForm: UInt8 {
    case int8 = 0
    case int16 = 1
    case int32 = 2
    case compressed = 3
}
