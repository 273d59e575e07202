// The messages that spread shared entries. Each is a light MODULE message in the format of `SharedCoding`.

internal import ApusCluster
internal import ApusProtocol

enum SharedMessage: Equatable, Sendable {
    /// A new change. The receiver answers when it has applied the entries.
    case change(number: UInt64, [SharedEntry])
    case answer(number: UInt64, failure: String?)
    /// The digest of the sender's table.
    case digest(UInt64)
    /// Lists the sender's versions, and asks for all newer entries.
    case request([SharedKey: SharedVersion])
    case entries([SharedEntry], hasMore: Bool)

    private static let module = ModuleMessage.moduleID("apusshare")
    /// Longer messages are ignored. A request of a full table has about 3 MB.
    private static let greatestByteCount = 16 << 20

    /// Nil if the message belongs to another module, or has a format that this version does not know. Further bytes are
    /// ignored, so that later versions can add some.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module, message.payload.count <= Self.greatestByteCount,
            let decoded = try? WireReader.reading(message.payload, { try Self(type: message.type, from: &$0) })
        else { return nil }
        self = decoded
    }

    private init(type: UInt8, from reader: inout WireReader) throws(MalformedMessage) {
        switch type {
        case 0: self = .change(number: try reader.fixed(.bigEndian), try reader.entries())
        case 1:
            let (number, failure) = (try reader.fixed(.bigEndian), try reader.optionalText())
            self = .answer(number: number, failure: failure.map { String(decoding: $0, as: UTF8.self) })
        case 2: self = .digest(try reader.fixed(.bigEndian))
        case 3: self = .request(try reader.versions())
        case 4: self = .entries(try reader.entries(), hasMore: try reader.flag())
        default: throw MalformedMessage()
        }
    }

    var message: ModuleMessage {
        var writer = WireWriter()
        let type: UInt8
        switch self {
        case .change(let number, let entries):
            type = 0
            writer.fixed(number, .bigEndian)
            writer.write(entries)
        case .answer(let number, let failure):
            type = 1
            writer.fixed(number, .bigEndian)
            writer.write(optional: failure.map { Array($0.utf8.prefix(1024)) })
        case .digest(let digest):
            type = 2
            writer.fixed(digest, .bigEndian)
        case .request(let versions):
            type = 3
            writer.write(versions)
        case .entries(let entries, let hasMore):
            type = 4
            writer.write(entries)
            writer.flag(hasMore)
        }
        return ModuleMessage(module: Self.module, type: type, payload: writer.bytes)
    }
}
