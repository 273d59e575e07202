// Tests listpacks against bytes from Redis and against an array. The full form is the format of Redis. The bare form
// omits the length after each element, and the end byte.

import ApusProtocol
import Testing

@testable import ApusKeyspace

/// A listpack with its own allocator. The methods take strings instead of `Bytes`.
private final class OwnedListpack {
    let memory = Memory()
    var pack: Listpack

    init(_ form: Listpack.Form = .full) { pack = Listpack(form, memory: memory) }

    init(_ texts: [String], _ form: Listpack.Form = .full) {
        pack = Listpack(form, memory: memory)
        for text in texts { insert(text, at: pack.endOffset) }
    }

    deinit {
        pack.free(to: memory)
        assert(memory.usedBytes == 0)
        memory.dispose()
    }

    func insert(_ text: String, at offset: Int) {
        Array(text.utf8).withBytes { pack.insert(ListpackElement($0), at: offset, memory: memory) }
    }

    func replace(at offset: Int, with text: String) {
        Array(text.utf8).withBytes { pack.replace(at: offset, with: ListpackElement($0), memory: memory) }
    }

    func find(_ text: String, stride: Int = 1) -> Int? {
        Array(text.utf8).withBytes { pack.find($0, from: pack.first, stride: stride) }
    }

    var bytes: [UInt8] { pack.withFullBytes { $0.array } }

    func text(at offset: Int) -> String { pack[offset].withBytes { $0.text } }

    var texts: [String] {
        var (texts, offset): ([String], Int?) = ([], pack.first)
        while let here = offset {
            texts.append(text(at: here))
            offset = pack.next(after: here)
        }
        return texts
    }

    func texts(from index: Int, backwards: Bool = false) -> [String] {
        var texts: [String] = []
        let shouldContinue = pack.visit(from: index, backwards: backwards) { element in
            texts.append(element.withBytes { $0.text })
            return true
        }
        assert(shouldContinue)
        return texts
    }

    var reversedTexts: [String] { texts(from: pack.count - 1, backwards: true) }
}

@Suite struct `A listpack` {
    /// Bytes from the payload of DUMP after `HSET h f <value>` in redis-server 7.0.15.
    @Test(arguments: [
        ("1", "0c00000002008166020101ff"),
        ("-1", "0d0000000200816602dfff02ff"),
        ("1000", "0d0000000200816602c3e802ff"),
        ("-5000", "0e0000000200816602f178ec03ff"),
        ("-100000", "0f0000000200816602f26079fe04ff"),
        ("8388608", "100000000200816602f30000800005ff"),
        ("2147483648", "140000000200816602f4000000800000000009ff"),
        ("9223372036854775807", "140000000200816602f4ffffffffffffff7f09ff"),
    ])
    func `has the same bytes as in Redis`(value: String, hex: String) {
        let list = OwnedListpack(["f", value])

        #expect(hexadecimal(list.bytes) == hex)
        #expect(hexadecimal(OwnedListpack(["f", value], .bare).bytes) == hex)
    }

    private func hexadecimal(_ bytes: [UInt8]) -> String {
        bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
    }

    static let forms: [Listpack.Form] = [.full, .bare]

    /// Elements around the limits between the encodings.
    static let borders: [String] =
        [0, 1, 62, 63, 64, 65, 126, 127, 128, 4094, 4095, 4096, 16380, 16383, 70_000].map {
            String(repeating: "x", count: $0)
        }
        + [
            0, 1, 127, 128, -1, 4095, 4096, -4096, -4097, 32767, 32768, -32768, -32769, 8_388_607, 8_388_608,
            -8_388_608, -8_388_609, 2_147_483_647, 2_147_483_648, -2_147_483_648, -2_147_483_649, .max, .min,
        ].map { (number: Int64) in String(number) } + ["007", "+1", "-0", "9223372036854775808", "1 "]

    @Test(arguments: forms)
    func `stores every kind of element, and can be read in both directions`(form: Listpack.Form) {
        let list = OwnedListpack(Self.borders, form)

        #expect(list.texts == Self.borders)
        #expect(list.reversedTexts == Self.borders.reversed())
        #expect(list.pack.last.map { list.text(at: $0) } == Self.borders.last)
        #expect(list.pack.isIntact)
        for text in Self.borders { #expect(list.find(text).map { list.text(at: $0) } == text) }
    }

    @Test func `needs at least one byte less per element in the bare form`() {
        let texts = ["a", "17", String(repeating: "x", count: 125), String(repeating: "y", count: 126)]
        let (full, bare) = (OwnedListpack(texts), OwnedListpack(texts, .bare))

        // The bare form saves three lengths of one byte, the last element's length of two bytes, and the end byte.
        #expect(full.pack.byteCount - bare.pack.byteCount == 6)
        #expect(bare.pack.byteCount == 6 + 2 + 1 + 127 + 128)
    }

    @Test(arguments: 0..<20)
    func `can be converted to the other form and back`(seed: UInt64) {
        var random = SplitMix(state: seed)
        let texts = (0..<Int.random(in: 0..<60, using: &random)).map { _ in
            Self.borders.randomElement(using: &random) ?? ""
        }
        let (full, bare) = (OwnedListpack(texts), OwnedListpack(texts, .bare))

        #expect(full.bytes == bare.bytes && bare.bytes.withBytes(Listpack.isValid), "replay with seed \(seed)")
        #expect(full.pack.byteCount == bare.pack.byteCount(in: .full), "replay with seed \(seed)")
        #expect(full.pack.byteCount(in: .bare) == bare.pack.byteCount, "replay with seed \(seed)")
        #expect(bare.pack.fullByteCountBounds.contains(full.pack.byteCount), "replay with seed \(seed)")
        full.pack = full.pack.converted(to: .bare, memory: full.memory)
        #expect(full.pack.block.isEqual(to: bare.pack.block), "replay with seed \(seed)")
        full.pack = full.pack.converted(to: .full, memory: full.memory)
        #expect(full.pack.block.array == bare.bytes, "replay with seed \(seed)")
    }

    /// In the full form, the length after such an element takes one, two or three bytes.
    @Test(arguments: [3, 127, 128, 16383, 70_000])
    func `knows its size in the full form`(length: Int) {
        let text = String(repeating: "x", count: length)
        let list = OwnedListpack([text, "1", text, text], .bare)
        let byteCount = list.bytes.count

        for limit in byteCount - 3...byteCount + 3 {
            #expect(list.pack.hasRoom(for: 0, inFull: limit) == (byteCount <= limit))
            #expect(list.pack.hasRoom(for: 100, inFull: limit + 100) == (byteCount <= limit))
            #expect(list.pack.hasRoom(for: -100, inFull: limit - 100) == (byteCount <= limit))
        }
    }

    @Test(arguments: forms)
    func `finds only elements at multiples of the stride`(form: Listpack.Form) {
        let list = OwnedListpack(["a", "b", "b", "1"], form)

        #expect(list.find("b", stride: 2) == list.pack.offset(ofIndex: 2))
        #expect(list.find("1", stride: 2) == nil)
    }

    @Test(arguments: forms, 0..<20)
    func `contains the same elements as an array after random changes`(form: Listpack.Form, seed: UInt64) {
        var random = SplitMix(state: seed)
        let list = OwnedListpack(form)
        var model: [String] = []

        for _ in 0..<400 {
            let text = Self.borders.randomElement(using: &random) ?? ""
            let index = Int.random(in: 0...model.count, using: &random)
            let offset = list.pack.offset(ofIndex: index) ?? list.pack.endOffset
            switch Int.random(in: 0..<5, using: &random) {
            case 0, 1:
                list.insert(text, at: offset)
                model.insert(text, at: index)
            case 2 where index < model.count:
                list.replace(at: offset, with: text)
                model[index] = text
            case 3 where index < model.count:
                let count = Int.random(in: 1...4, using: &random)
                list.pack.remove(at: offset, count: count, memory: list.memory)
                model.removeSubrange(index..<min(model.count, index + count))
            default:
                guard index < model.count else { continue }
                #expect(list.pack.offset(ofIndex: index - model.count) == offset, "replay with seed \(seed)")
                #expect(list.texts(from: index) == Array(model[index...]), "replay with seed \(seed)")
                #expect(
                    list.texts(from: index, backwards: true) == model[...index].reversed(),
                    "replay with seed \(seed)"
                )
            }
            #expect(list.pack.count == model.count && list.pack.isIntact, "replay with seed \(seed)")
        }
        #expect(list.texts == model, "replay with seed \(seed)")
    }

    @Test(arguments: forms)
    func `can have more elements than its header can count`(form: Listpack.Form) {
        let list = OwnedListpack(form)
        for _ in 0..<70_000 { list.insert("7", at: list.pack.endOffset) }

        #expect(list.pack.count == 70_000)
        #expect(list.pack.offset(ofIndex: -1) == list.pack.offset(ofIndex: 69_999))
        #expect(list.pack.isIntact)
        #expect(list.pack.hasRoom(for: 0, inFull: 2 * 70_000 + 7))
        #expect(!list.pack.hasRoom(for: 0, inFull: 2 * 70_000 + 6))
    }

    @Test(arguments: [Listpack.Form.full, .bare])
    func `has an exact count again when few elements are left`(form: Listpack.Form) {
        let owned = OwnedListpack(form)
        for _ in 0..<Listpack.manyElements + 5 { owned.insert("1", at: owned.pack.endOffset) }

        owned.pack.remove(at: Listpack.headerByteCount, count: Listpack.manyElements, memory: owned.memory)

        #expect(owned.pack.storedCount == 5)
        #expect(owned.pack.isIntact)
    }

    @Test(arguments: 0..<200)
    func `is valid only if reading it stays within its bounds`(seed: UInt64) {
        var random = SplitMix(state: seed)
        var bytes = OwnedListpack(["abc", "12345", "x", "-7", String(repeating: "y", count: 100)]).bytes
        for _ in 0...Int.random(in: 0..<3, using: &random) {
            bytes[Int.random(in: 0..<bytes.count, using: &random)] = UInt8.random(in: 0...255, using: &random)
        }
        if Bool.random(using: &random) { bytes.removeLast(Int.random(in: 1..<bytes.count, using: &random)) }

        // Every valid listpack can be read to its end in both directions.
        bytes.withBytes { bytes in
            guard Listpack.isValid(bytes) else { return }
            let list = OwnedListpack()
            list.pack.free(to: list.memory)
            list.pack = Listpack(reading: bytes).copy(to: list.memory)
            #expect(list.texts == list.reversedTexts.reversed())
            list.pack = list.pack.converted(to: .bare, memory: list.memory)
            #expect(list.pack.isIntact && list.bytes == bytes.array)
        }
    }

    @Test(arguments: 0..<20)
    func `is loaded in one pass exactly if it is valid`(seed: UInt64) {
        var random = SplitMix(state: seed)
        let texts =
            ["0", "127", "128", "-70000"] + [0, 1, 30, 31, 32, 63, 64, 200].map { String(repeating: "y", count: $0) }
        let original = OwnedListpack((0..<seed).compactMap { _ in texts.randomElement(using: &random) })
        for damageCount in (0..<300).map({ $0 % 3 }) {
            var bytes = original.bytes
            for _ in 0..<damageCount {
                bytes[.random(in: bytes.indices, using: &random)] = .random(in: 0...255, using: &random)
            }

            let loaded = bytes.withBytes { Listpack(loadingList: $0, memory: original.memory) }

            #expect((loaded != nil) == bytes.withBytes(Listpack.isValid))
            guard let loaded else { continue }
            #expect(loaded.isIntact && loaded.withFullBytes { $0.array } == bytes)
            loaded.free(to: original.memory)
        }
    }

    /// The last two are too large for marks, and the very last has more elements than its header can count.
    @Test(arguments: [(3, 8), (63, 8), (64, 8), (65, 8), (128, 200), (6500, 8), (6600, 8), (70_000, 0)])
    func `gets its marks while it is loaded`(count: Int, length: Int) throws {
        let original = OwnedListpack(Array(repeating: String(repeating: "y", count: length), count: count))
        let bytes = original.bytes

        let loaded = try #require(bytes.withBytes { Listpack(loadingList: $0, memory: original.memory) })
        defer { loaded.free(to: original.memory) }

        #expect(loaded.form == (4...6500 ~= count ? .marked : .bare))
        #expect(loaded.isIntact && loaded.withFullBytes { $0.array } == bytes)
    }

    @Test(arguments: [0, 1, 2, 7, 8, 300], [1, 2])
    func `finds duplicates among the elements of a stride`(count: Int, stride: Int) {
        let names = (0..<count).map { $0.isMultiple(of: 2) ? "\($0)" : "name \($0)" }
        func hasDuplicates(_ names: [String]) -> Bool {
            let owned = OwnedListpack(names.flatMap { [$0, "0"].prefix(stride) }, .bare)
            defer { extendLifetime(owned) }
            return owned.pack.hasDuplicates(stride: stride, hasher: KeyHasher(seed: 1))
        }
        #expect(!hasDuplicates(names))
        for repeated in names.prefix(8) { #expect(hasDuplicates(names + [repeated])) }
    }
}
