// Reads JSON and CBOR from outside. The expected texts are those of RedisJSON 2.8 and of RFC 8949, appendix A.

import ApusCluster
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusJSON

extension Piece {
    init(json text: String) throws(JSONError) {
        self = try Array(text.utf8).withBytes { (text) throws(JSONError) in
            try JSONParser.read(text, greatestDepth: 127).value
        }
    }

    var json: String { String(decoding: node.text, as: UTF8.self) }
}

@Suite struct `JSON text` {
    @Test(arguments: [
        (" { \"a\"\r\n: [ 1 , 2 ] } ", #"{"a":[1,2]}"#),
        (#"{"a":1,"b":2,"a":3}"#, #"{"a":3,"b":2}"#),
        (#"{"a":1,"\u0061":{"a":1,"a":2}}"#, #"{"a":{"a":2}}"#),
        ("[2.0,0.1,1.50,1e2,1E+2,25e-2,-0.0,-0,0.001]", "[2.0,0.1,1.5,100.0,100.0,0.25,-0.0,-0.0,0.001]"),
        (
            "[1e15,1e16,1e21,1.5e-7,0.00001,0.000001,-2.5e30]",
            "[1000000000000000.0,1e16,1e21,1.5e-7,0.00001,1e-6,-2.5e30]"
        ),
        ("[18446744073709551615,18446744073709551616]", "[18446744073709551615,1.8446744073709552e19]"),
        ("[-9223372036854775808,-9223372036854775809]", "[-9223372036854775808,-9.223372036854776e18]"),
        ("0.1234567890123456789012", "0.12345678901234568"),
        (#""\" \\ \/ \b\u000a \u0001 \u0041 \u00e9\ud83d\ude00""#, #""\" \\ / \b\n \u0001 A é😀""#),
    ])
    func `becomes canonical`(input: String, canonical: String) throws {
        #expect(try Piece(json: input).json == canonical)
    }

    @Test(arguments: [
        ("", 0), ("{", 1), ("[1,]", 3), (#"{"a" 1}"#, 5), ("[01]", 2), ("[1.]", 3), ("1 x", 2), ("nul", 0),
        ("1e999", 0),
        (#""open"#, 5), (#""\ud83d""#, 1), ("\"a\nb\"", 2), (String(repeating: "[", count: 200), 127),
    ])
    func `is refused with the offset of its fault`(input: String, offset: Int) {
        let error = #expect(throws: JSONError.self) { try Piece(json: input) }

        guard case .invalidText(_, offset) = error else { return _ = Issue.record("\(error as Any)") }
    }

    @Test func `keeps each double, in a text that stays as it is`() throws {
        var random = SeededGenerator(seed: 1)
        for round in 0..<4000 {
            let scale = Double("1e\(round % 30 - 12)") ?? 1
            let double = round % 2 == 0 ? Double(bitPattern: random.next()) : Double(random.next() % 100_000) * scale
            guard double.isFinite else { continue }
            let piece = try Piece(json: double.description)

            #expect(piece.node.number?.double == double && piece.text == Piece(.double(double)).text, "\(double)")
        }
    }

    @Test func `that is damaged is refused or usable`() throws {
        var random = SeededGenerator(seed: 2)
        let sample = Array(#"{"a":[1,-2.5e3,"x\n\u00e9é",true,null],"b":{"c":{},"c":[[]]}, "d":"1234567890123"}"#.utf8)
        var acceptedCount = 0
        for _ in 0..<5000 {
            var bytes = sample
            for _ in 0...random.next() % 2 {
                let byte =
                    random.next() % 4 == 0 ? UInt8.random(in: 0...255, using: &random) : sample[Int(random.next() % 80)]
                bytes[Int.random(in: bytes.indices, using: &random)] = byte
            }
            guard let piece = bytes.withBytes({ try? JSONParser.read($0, greatestDepth: 127).value }) else { continue }
            acceptedCount += 1
            Document(piece).checkInvariants()
            #expect(
                try Piece(json: piece.json).text == piece.text
                    && piece.node.isEqual(to: piece.node, mixesNumbers: false)
            )
        }
        #expect(acceptedCount > 100)
    }

    private static let cbor = [
        ("1bffffffffffffffff", "18446744073709551615"), ("3903e7", "-1000"), ("f93e00", "1.5"),
        ("fa47c35000", "100000.0"), ("fb3ff199999999999a", "1.1"), ("62225c", #""\"\\""#),
        ("a26161016162820203", #"{"a":1,"b":[2,3]}"#), ("bf6346756ef563416d7421ff", #"{"Fun":true,"Amt":-2}"#),
        ("9f018202039f0405ffff", "[1,[2,3],[4,5]]"), ("83f4f680", "[false,null,[]]"),
        // Typed arrays: i16, f32 and bfloat16.
        ("d84d44feff0001", "[-2,256]"), ("d85548cdcccc3d000000c0", "[0.1,-2.0]"), ("da0001000042c03f", "[1.5]"),
    ]

    private func bytes(_ hex: String) -> [UInt8] {
        stride(from: 0, to: hex.count, by: 2).compactMap { UInt8(hex.dropFirst($0).prefix(2), radix: 16) }
    }

    private func text(ofCBOR bytes: some Sequence<UInt8>) -> String? {
        Array(bytes).withBytes { try? CBORReader.text(of: $0, greatestDepth: 8) }.map {
            String(decoding: $0, as: UTF8.self)
        }
    }

    @Test(arguments: cbor)
    func `comes from complete CBOR only`(hex: String, json: String) {
        let whole = bytes(hex)

        #expect(text(ofCBOR: whole) == json)
        #expect(whole.indices.allSatisfy { text(ofCBOR: whole[..<$0]) == nil })
    }

    @Test func `does not come from CBOR that is deep, infinite or falsely counted`() {
        var random = SeededGenerator(seed: 3)
        for _ in 0..<5000 {
            var damaged = bytes(Self.cbor[Int(random.next() % 13)].0)
            damaged[Int.random(in: damaged.indices, using: &random)] = .random(in: 0...255, using: &random)
            #expect(text(ofCBOR: damaged)?.isEmpty != true)
        }
        for hex in ["81818181818181818100", "f97c00", "9bffffffffffffffff00", "7bffffffffffffffff", "d84d43000000"] {
            #expect(text(ofCBOR: bytes(hex)) == nil)
        }
    }
}
