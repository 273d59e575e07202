// Tests the parsing and writing of the manifest of the append-only file.

import ApusProtocol
import Testing

@testable import ApusPersistence

private func parsed(_ text: String) throws(AOFManifestError) -> AOFManifest {
    try Array(text.utf8).withBytes { (text) throws(AOFManifestError) in try AOFManifest(parsing: text) }
}

/// The error texts are those of Redis 7.0.15.
@Suite struct `The manifest of the append-only file` {
    @Test(arguments: [
        ("file a.incr seq 1 type i\n", "a.incr"),
        ("#a comment\nfile a.incr seq 1 type i\n", "a.incr"),
        ("type i file a.incr seq 1\n", "a.incr"),
        ("FILE a.incr SEQ 1 TYPE i\r\n", "a.incr"),
        ("  file \"a b.incr\" seq 1 type i note x\n", "a b.incr"),
        ("file a.incr seq 1 type incremental\n", "a.incr"),
        ("file b.incr file a.incr seq 1 type i\n", "a.incr"),
    ])
    func `may be written in many ways`(text: String, name: String) throws {
        let manifest = try parsed(text)

        #expect(manifest.increments == [AOFManifest.Part(name: name, sequence: 1)])
        #expect(manifest.base == nil && manifest.history.isEmpty)
    }

    @Test(arguments: [
        ("", "Found an empty AOF manifest"),
        ("file a seq 1 type i\n\n", "Reading the manifest file, at line 2\n>>> ''\nInvalid AOF manifest file format"),
        ("file a seq 1 type i", "The AOF manifest file contains too long line"),
        (
            "file a seq 1 type i x \(String(repeating: "y", count: 1100))\n",
            "The AOF manifest file contains too long line"
        ),
        (
            "file a seq 1\n",
            "Reading the manifest file, at line 1\n>>> 'file a seq 1'\nInvalid AOF manifest file format"
        ),
        (
            "file ../a seq 1 type i\n",
            "Reading the manifest file, at line 1\n>>> 'file ../a seq 1 type i'\nFile can't be a path, just a filename"
        ),
        (
            "file a seq 1 type x\n",
            "Reading the manifest file, at line 1\n>>> 'file a seq 1 type x'\nUnknown AOF file type"
        ),
        (
            "file a seq 1 type b\nfile b seq 2 type b\n",
            "Reading the manifest file, at line 2\n>>> 'file b seq 2 type b'\nFound duplicate base file information"
        ),
        (
            "file a seq 2 type i\nfile b seq 2 type i\n",
            "Reading the manifest file, at line 2\n>>> 'file b seq 2 type i'\nFound a non-monotonic sequence number"
        ),
    ])
    func `is refused with Redis's reasons`(text: String, expected: String) {
        #expect(throws: AOFManifestError.self) { try parsed(text) }
        do { _ = try parsed(text) } catch { #expect(error.description == expected) }
    }

    @Test(arguments: [
        "file a seq 1 type\n", "file a seq x type i\n", "file a seq 0 type i\n", "file \"a seq 1 type i\n",
        "seq 1 seq 1 type i\n", "file a seq 9223372036854775807 type i\n",
    ])
    func `is refused if a line is invalid`(text: String) {
        #expect(throws: AOFManifestError(reason: .invalidFormat, line: (1, ""))) { try parsed(text) }
    }

    @Test func `is written with the file names and the line order of Redis`() throws {
        var manifest = AOFManifest()
        manifest.replaceBase(
            with: manifest.nextBase(for: "appendonly.aof", isRDB: true),
            before: manifest.addIncrement(for: "appendonly.aof")
        )
        let first = "file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n"
        #expect(manifest.text == first)

        // A rewrite: the log continues in a new part, then the new base replaces everything before it.
        let increment = manifest.addIncrement(for: "appendonly.aof")
        manifest.replaceBase(with: manifest.nextBase(for: "appendonly.aof", isRDB: false), before: increment)
        let second = """
            file appendonly.aof.2.base.aof seq 2 type b
            file appendonly.aof.1.incr.aof seq 1 type h
            file appendonly.aof.1.base.rdb seq 1 type h
            file appendonly.aof.2.incr.aof seq 2 type i

            """
        #expect(manifest.text == second)
        #expect(try parsed(manifest.text) == manifest)

        manifest.forgetHistory()
        #expect(manifest.history.isEmpty)
    }

    @Test(arguments: 0..<100)
    func `is accepted or refused with changed bytes`(seed: UInt64) throws {
        var random = SeededGenerator(seed: seed)
        for _ in 0..<20 {
            var text = Array("file a.1.base.rdb seq 1 type b\nfile \"a b\" seq 1 type i\nfile c seq 2 type i\n".utf8)
            for _ in 0...Int.random(in: 0..<4, using: &random) {
                let index = Int.random(in: 0..<text.count, using: &random)
                text[index] = UInt8.random(in: 0...255, using: &random)
            }
            // An accepted manifest can be written and read again.
            guard var manifest = try? text.withBytes({ try AOFManifest(parsing: $0) }) else { continue }
            _ = manifest.addIncrement(for: "a")
            #expect(try parsed(manifest.text) == manifest, "replay with seed \(seed)")
        }
    }

    @Test(arguments: ["with blank", "quote\"", "back\\slash", "line\nbreak", "ä", "'", "#"])
    func `quotes unusual names`(file: String) throws {
        var manifest = AOFManifest()
        _ = manifest.addIncrement(for: file)

        #expect(try parsed(manifest.text) == manifest)
    }
}
