// The messages that spread shared entries. Each is a light MODULE message in the format of `SharedCoding`.

internal import ApusCluster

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
        guard message.module == Self.module, message.payload.count <= Self.greatestByteCount else { return nil }
        var reader = SharedReader(rest: message.payload[...])
        do throws(SharedReader.Malformed) {
            switch message.type {
            case 0: self = .change(number: try reader.number(), try reader.entries())
            case 1:
                let (number, failure) = (try reader.number(), try reader.optionalText())
                self = .answer(number: number, failure: failure.map { String(decoding: $0, as: UTF8.self) })
            case 2: self = .digest(try reader.number())
            case 3: self = .request(try reader.versions())
            case 4: self = .entries(try reader.entries(), hasMore: try reader.truth())
            default: return nil
            }
        } catch {
            return nil
        }
    }

    var message: ModuleMessage {
        var writer = SharedWriter()
        let type: UInt8
        switch self {
        case .change(let number, let entries):
            type = 0
            writer.write(number)
            writer.write(entries)
        case .answer(let number, let failure):
            type = 1
            writer.write(number)
            writer.write(optional: failure.map { Array($0.utf8.prefix(1024)) })
        case .digest(let digest):
            type = 2
            writer.write(digest)
        case .request(let versions):
            type = 3
            writer.write(versions)
        case .entries(let entries, let hasMore):
            type = 4
            writer.write(entries)
            writer.write(hasMore)
        }
        return ModuleMessage(module: Self.module, type: type, payload: writer.bytes)
    }
}
