// The record that tells the reader of an archive the settings of its writer.

import ApusLogFormat
import ApusProtocol
import Testing

@Suite struct `Replay settings` {
    private let swapped = ReplaySettings(renamings: [("SET", "x"), ("GET", "set"), ("x", "GET"), ("DEL", "")])

    @Test func `follow a chain of renamings`() { #expect(swapped.originalNames == ["get": "set", "set": "get"]) }

    @Test func `survive their record, and no truncation of it`() throws {
        try #require(swapped.record).withBytes { bytes in
            #expect(ReplaySettings(record: bytes) == swapped)
            for count in 0..<bytes.count { #expect(ReplaySettings(record: bytes[0..<count]) == nil) }
        }
    }

    @Test func `differ or are refused after the damage of any byte`() throws {
        let record = try #require(swapped.record)
        for index in record.indices {
            for byte in UInt8.min...UInt8.max where byte != record[index] {
                var damaged = record
                damaged[index] = byte
                let settings = damaged.withBytes { ReplaySettings(record: $0) }
                #expect(settings != swapped)
            }
        }
    }
}
