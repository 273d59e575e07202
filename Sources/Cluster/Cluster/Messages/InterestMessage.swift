// The light MODULE messages of the `InterestExchange`.

internal import ApusProtocol

enum InterestMessage: Equatable {
    /// The time is that of the asking node, in milliseconds.
    case question(time: Int64)
    /// The answer to the last question, or a new version since.
    case filter(ChannelFilter, version: UInt64, questionTime: Int64)
    case receipt(version: UInt64)

    private static let module = ModuleMessage.moduleID("apuschans")

    var message: ModuleMessage {
        var writer = WireWriter()
        let type: UInt8
        switch self {
        case .question(let time):
            type = 0
            writer.fixed(UInt64(bitPattern: time), .bigEndian)
        case .filter(let filter, let version, let time):
            type = 1
            writer.varint(version)
            writer.fixed(UInt64(bitPattern: time), .bigEndian)
            writer.number(filter.prefixes.count)
            for prefix in filter.prefixes { writer.string(prefix) }
        case .receipt(let version):
            type = 2
            writer.varint(version)
        }
        return ModuleMessage(module: Self.module, type: type, payload: writer.bytes)
    }

    /// Nil if the message belongs to another module, or is damaged. A later version may add bytes.
    init?(_ message: ModuleMessage) {
        guard message.module == Self.module,
            let read = message.payload.withBytes({ try? Self.read(type: message.type, $0) })
        else { return nil }
        self = read
    }

    private static func read(type: UInt8, _ payload: Bytes) throws(MalformedMessage) -> InterestMessage {
        var reader = WireReader(payload)
        switch type {
        case 0: return .question(time: Int64(bitPattern: try reader.fixed(.bigEndian)))
        case 1:
            let (version, time) = (try reader.varint(), Int64(bitPattern: try reader.fixed(.bigEndian)))
            var prefixes: [[UInt8]] = []
            for _ in 0..<(try reader.number(below: ChannelFilter.countLimit + 1)) {
                prefixes.append(try reader.string().array)
            }
            return .filter(ChannelFilter(prefixes: prefixes), version: version, questionTime: time)
        case 2: return .receipt(version: try reader.varint())
        default: throw MalformedMessage()
        }
    }
}
