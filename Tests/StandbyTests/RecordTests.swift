// The stored state of a standby, and the rules that follow from it.

import ApusArchive
import ApusCluster
import ApusEngine
import ApusLink
import ApusLogFormat
import ApusNodeCommands
import ApusProtocol
import ApusStorage
import Testing

@testable import ApusFeed
@testable import ApusStandby

@Suite struct `The record of a standby` {
    /// Format 1: the 7th batch of a standby that follows the archive 9 at the time 100, with one shard and one chore.
    private let stored: [UInt8] = {
        let cursor: [UInt8] = [9, 100, 0, 1, 5, 40, 0, 30, 1, 2, 1, 6, 7]
        let rest: [UInt8] = [101, 50, 1, 0, 11, 0, 0, 0, 0, 0, 0, 1, 1, 1, 120, 1, 1, 1, 117, 0]
        let progress = [[6], Array("s3://b".utf8), [1], cursor, rest].flatMap(\.self)
        return [Array("apus-standby".utf8), [1, 3, 7, 0, 0, UInt8(progress.count)], progress].flatMap(\.self)
    }()

    private func record(_ role: StandbyRecord.Role, _ serial: Int) -> StandbyRecord {
        var record = StandbyRecord(role)
        record.serial = serial
        return record
    }

    @Test func `opens in format 1`() throws {
        let record = try #require(try stored.withBytes { try StandbyRecord($0) })
        let progress = try StandbyProgress(of: record)

        #expect(record.role == .following && record.serial == 7 && record.encoded == stored)
        #expect(progress.url == "s3://b" && progress.identity == 11 && progress.encoded == record.progress)
        #expect(progress.cursor?.positions.map(\.next) == [LogPoint(timeline: 5, offset: 40)])
    }

    @Test func `and the other bytes from outside never trap`() throws {
        var (random, refusalCount) = (SeededGenerator(seed: 84), 0)
        let context = MarkContext(database: 1, confirmedOffset: 5, placement: .initial).encoded
        let log =
            context + [["SELECT", "2"], ["MULTI"], ["MSET", "a", "1"], ["EXEC"]].flatMap { ChangeGroup.command($0) }
        let cursor = "\(FeedCursor(archiveID: 9, time: 100))"
        let samples = [
            stored, log, Array(cursor.utf8), Fence(after: StandbyProgress(), time: 7, url: "s3://b").encoded,
        ]
        for round in 0..<4000 {
            var bytes = samples[round % samples.count]
            let place = Int.random(in: bytes.indices, using: &random)
            bytes[place...place] = Array(repeating: UInt8.random(in: 0...255, using: &random), count: round % 11)[...]
            #expect(FeedCursor(bytes.text) == nil || bytes.text == cursor)
            bytes.withBytes { bytes in
                let decoder = GroupDecoder(
                    at: LogPoint(timeline: 1, offset: 0),
                    database: 0,
                    CommandFamilies.standardTable,
                    assuming: ReplaySettings()
                )
                try? decoder.decode(bytes) { _ in }
                _ = try? Fence(bytes)
                do { _ = try StandbyRecord(bytes).map(StandbyProgress.init) } catch { refusalCount += 1 }
            }
        }
        #expect(refusalCount > 100)
    }

    @Test func `admits only the next batch`() {
        #expect((6...9).map { record(.following, 7).precedes(record(.following, $0)) } == [false, false, true, false])
        #expect(!StandbyRecord().precedes(record(.following, 8)) && record(.joining, 0).precedes(record(.following, 8)))
    }

    @Test func `tells the applier what a shard has missed`() throws {
        func duty(_ records: StandbyRecord...) throws -> StandbyState.Duty {
            try StandbyState(records.map { ($0, 1) }).duty(refusesWrites: true)
        }
        #expect(try duty(record(.following, 7), record(.joining, 0)) == .follow)
        #expect(try duty(record(.following, 7), record(.following, 6)) == .copy)
        #expect(try duty(record(.promoting, 7), record(.following, 6)) == .copy)
        #expect(try duty(record(.leading, 8), record(.promoting, 7)) == .align)
        #expect(try duty(record(.yielded, 3), record(.absent, 0)) == .align)
        #expect(try duty(record(.leading, 8), record(.superseded, 2)) == .rest)
    }

    @Test func `remembers the users and roles that the source lacks`() throws {
        var progress = StandbyProgress()
        progress.ownUsers = OwnUsers()
        progress.ownUsers?.noteUnshared(
            own: Array("role both +get\nrole local +get\nuser both on #own\nuser local on\n".utf8),
            source: Array("role both +set\nuser both on\n".utf8)
        )
        var record = StandbyRecord(.following)
        record.progress = progress.encoded

        #expect(
            try StandbyProgress(of: record).ownUsers?.unshared.map(\.text).sorted() == ["role local", "user local"]
        )
    }

    @Test func `keeps the first logins, but no password that the source has removed`() {
        let own = Array("user admin on #own #both\nuser local on\nuser default off\n".utf8)
        let users = OwnUsers(own: own, source: Array("user admin on #both\n".utf8))

        let commands = users.commands(
            from: own + "user gone on\n".utf8,
            to: Array("user admin on #new\nuser default on\n".utf8),
            except: [Array("default".utf8)]
        )

        #expect(
            commands.map { $0.words.map(\.text).joined(separator: " ") } == [
                "ACL SETUSER admin reset on #new #own", "ACL DELUSER gone",
            ]
        )
    }
}
