// Compares large arrays and objects with lists of texts, while copies of them must keep their contents.

import ApusCluster
import ApusKeyspace
import ApusProtocol
import Testing

@testable import ApusJSON

@Suite struct `A JSON document` {
    private func value(_ random: inout SeededGenerator, mostlyDoubles: Bool) -> String {
        let number = random.next() % 100_000
        switch random.next() % (mostlyDoubles ? 400 : 12) {
        case 0: return "\"" + String(repeating: "x", count: Int(number % 3000)) + "\""
        case 1: return "[" + (0...number % 700).map { "\($0)" }.joined(separator: ",") + "]"
        case 2, 3, 4: return #"{"n":\#(number),"s":"],\"{"}"#
        case 5, 6: return "\(number)"
        default: return "0.\(1_000_000 + number)1"
        }
    }

    @Test(arguments: 0..<4 as Range<UInt64>)
    func `with an array behaves like a list`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        func values(_ count: Int) -> [String] { (0..<count).map { _ in value(&random, mostlyDoubles: seed % 2 == 0) } }
        var model = values(seed < 2 ? 0 : 1500)
        var document = Document(try Piece(json: #"{"a":[\#(model.joined(separator: ","))]}"#))
        var copies: [(Document, [String])] = []
        for step in 0..<400 {
            let index = Int.random(in: 0...model.count, using: &random)
            let new = values(step % 25 == 0 ? 200 : 1)
            let pieces = try new.map(Piece.init(json:))
            let array = [PathStep.name(Array("a".utf8))]
            if step % 3 == 0 || index == model.count {
                let place = step % 2 == 0 ? index : model.count
                document.edit(at: array) { $0.insert(pieces, at: place) }
                model.insert(contentsOf: new, at: place)
            } else if step % 3 == 1 {
                #expect(document.root.node.descendant(array + [.index(index)])?.value.json == model[index])
                document.edit(at: array + [.index(index - model.count)]) { $0 = pieces[0] }
                model[index] = new[0]
            } else {
                let range = step == 398 ? model.indices : index..<min(model.count, index + (step % 20 == 0 ? 300 : 1))
                document.edit(at: array) { $0.removeElements(range) }
                model.removeSubrange(range)
            }
            if step % 133 == 0 { copies.append((document, model)) }
        }

        for (copy, model) in copies {
            copy.checkInvariants()
            #expect(copy.root.json == #"{"a":[\#(model.joined(separator: ","))]}"#)
        }
    }

    @Test(arguments: 0..<2 as Range<UInt64>)
    func `with an object keeps the order of insertion`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        var (document, names, values) = (Document(try Piece(json: "{}")), [Int](), [Int: String]())
        var copies: [(Document, String)] = []
        for step in 0..<3000 {
            // At the end, members only leave, which empties chunks.
            let name = step < 2200 ? Int(random.next() % 1200) : names.count > 3 ? names[1] : 0
            let (text, bytes) = (value(&random, mostlyDoubles: step % 8 > 0), Array("\(name)".utf8))
            let piece = try Piece(json: text)
            if step % 5 == 0 || step >= 2200 {
                document.edit(at: []) { #expect($0.removeChild(.name(bytes)) == (values[name] != nil)) }
                if values.removeValue(forKey: name) != nil { names.removeAll { $0 == name } }
            } else if values.updateValue(text, forKey: name) == nil {
                document.edit(at: []) { $0.appendMember(bytes, piece) }
                names.append(name)
            } else {
                document.edit(at: [.name(bytes)]) { $0 = piece }
            }
            guard step % 333 == 2 else { continue }
            copies.append((document, "{" + names.map { "\"\($0)\":\(values[$0] ?? "")" }.joined(separator: ",") + "}"))
        }

        for (copy, json) in copies {
            copy.checkInvariants()
            #expect(copy.root.json == json)
        }
    }

    @Test func `packs an embedding`() throws {
        let json = "[" + (0..<768).map { "0.\(10_000_000 + 7919 * $0)1" }.joined(separator: ",") + "]"

        let piece = try Piece(json: json)

        #expect(piece.json == json && piece.usedBytes < 6600)
    }

    @Test func `is freed in slices`() throws {
        let row = "[" + Array(repeating: #""abcdefghijklmnopqrstuvwxyz""#, count: 200).joined(separator: ",") + "]"
        var document = Document(try Piece(json: "[" + Array(repeating: row, count: 30).joined(separator: ",") + "]"))
        var (sliceCount, budget) = (0, 10)

        while !document.freeSlice(budget: &budget) { (sliceCount, budget) = (sliceCount + 1, 10) }

        #expect((10...40).contains(sliceCount))
    }
}
