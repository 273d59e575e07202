// Pins the messages of queries on all shards to the formats of version 1.1.0.

import ApusCluster
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusScatterGather
@testable import ApusSearch

private func joined(_ parts: [UInt8]...) -> [UInt8] { Array(parts.joined()) }
private func length(_ count: Int) -> [UInt8] { [UInt8(count % 256), UInt8(count / 256), 0, 0, 0, 0, 0, 0] }

@Suite struct `A message of a query` {
    private static let bitmapOfSlot9 = joined([0, 2], Array(repeating: 0, count: 2046))

    @Test func `keeps its format on the way to a shard`() {
        let request = ScatterRequest(content: [7], openSlots: SlotSet([9]), openKeys: [[1, 2]])
        let expected = joined(length(1), [7], length(2048), Self.bitmapOfSlot9, length(2), [1, 2])

        #expect(request.words == [Array("_SHARD".utf8), expected])
    }

    @Test func `keeps its format on the way back`() throws {
        let payload = joined(length(1), [7], length(2048), Self.bitmapOfSlot9, length(0))
        let expected = joined(Array("*1\r\n$2073\r\n".utf8), payload, [13, 10])
        let reply = ReplyBuffer()

        let answer = try #require(try expected.withBytes(ScatterReply.all(in:)).first)
        answer.write(to: reply)

        #expect(answer.content == [7] && answer.slots == SlotSet([9]))
        #expect(reply.unsent.array == expected)
    }

    @Test func `keeps the format of its values`() throws {
        let text = [UInt8](repeating: 7, count: 300)
        let value = Value.list([.missing, .null, .number(1), .text(text)])
        let expected = joined([4, 4], [0], [1], [2, 0, 0, 0, 0, 0, 0, 0xF0, 0x3F], [3, 0xAC, 2], text)

        #expect(value.packed == expected)
        #expect(try expected.withBytes(Value.init(packed:)).packed == expected)
        #expect(throws: SearchError.malformedIndex) { try Array(expected.dropLast()).withBytes(Value.init(packed:)) }
    }

    @Test func `has the texts of JSON values for an entry node of version 1.1`() {
        var writer = WireWriter()

        Value.list([.literal(1, text: [0x31]), .matches(first: .null, array: [0x5B])])
            .pack(into: &writer, knowsJSON: false)

        #expect(writer.bytes == joined([4, 2], [3, 1, 0x31], [3, 1, 0x5B]))
    }

    @Test func `tells the answer of a shard of version 1.1, which has all rows`() throws {
        let answer = Value.list([Value(0), Value(0), .null, Value(0), .text(Value.list([]).packed)])

        #expect(try answer.packed.withBytes(ShardResult.init(packed:)).isOfVersion11)
        #expect(try !ShardResult().packed(knowsJSON: true).withBytes(ShardResult.init(packed:)).isOfVersion11)
    }

    @Test(arguments: 0..<4 as Range<UInt64>)
    func `is read whole or refused if it is damaged`(seed: UInt64) {
        var random = SplitMix(state: seed)
        for _ in 0..<500 {
            var message = joined(length(1), [7], length(0), length(2), [1, 2])
            message[.random(in: message.indices, using: &random)] = .random(in: 0 ... .max, using: &random)
            message.removeLast(.random(in: 0...1, using: &random))

            switch Result(catching: { try [[UInt8]](packed: message) }) {
            case .success(let strings): #expect(strings.packed == message)
            case .failure(let error): #expect(error as? TextError == .malformed)
            }
        }
    }
}
