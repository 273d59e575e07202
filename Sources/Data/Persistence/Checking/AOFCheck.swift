// Checks an append-only file and reports what redis-check-aof reports.
//
// The output was compared with that of redis-check-aof 7.0.15. In addition, this check verifies the checksums that Apus
// writes (`AOFBlock`).

public import ApusProtocol

/// Checks the parts of an append-only file in their order. The caller stops when `hasFailed` is true.
public struct AOFCheck {
    public enum Goal: Equatable, Sendable {
        case report
        /// `--fix`
        case fix
        /// `--truncate-to-timestamp`, in seconds of the Unix time.
        case truncate(to: Int64)
    }

    public enum Part: Sendable {
        /// A file without a manifest.
        case single
        case base
        case increment
    }

    /// A truncation of the file to `byteCount` bytes, which the caller carries out.
    public struct Cut: Equatable, Sendable {
        public let byteCount: Int
        /// The question to ask before truncating. Without a yes, the tool prints "Aborting..." and exits with status 1.
        public let question: String?
        /// The line to print after truncating.
        public let success: String
    }

    /// The report so far. The tool prints these lines.
    public private(set) var lines: [String]
    /// Whether the check has failed, so that the tool must exit with status 1.
    public private(set) var hasFailed = false
    private let goal: Goal
    private let isSingle: Bool
    /// The Unix time in milliseconds.
    private let now: Int64
    private let valueTypes: [any StoredValue.Type]
    private var line = 1
    private var hasIncrements = false

    /// - Parameter isSingle: whether there is no manifest.
    public init(_ goal: Goal, isSingle: Bool, now: Int64, valueTypes: [any StoredValue.Type] = []) {
        (self.goal, self.isSingle, self.now, self.valueTypes) = (goal, isSingle, now, valueTypes)
        lines = ["Start checking \(isSingle ? "Old-Style" : "Multi Part") AOF"]
    }

    /// Removes and returns the lines of the report.
    public mutating func takeLines() -> [String] {
        defer { lines = [] }
        return lines
    }

    /// Checks the next part.
    ///
    /// - Parameters:
    ///   - file: the content of the part. It may be mapped into memory.
    ///   - name: the name of the file without its directory.
    ///   - isLast: whether no other part follows. Only the last part may be truncated.
    /// - Returns: how to repair the file, if that is possible and was asked for.
    public mutating func check(_ file: Bytes, name: String, as part: Part, isLast: Bool) -> Cut? {
        announce(part, isRDB: RDBFileReader.recognizes(file))
        let title = "\(prefix(of: part))AOF \(name)"
        guard !file.isEmpty else {
            lines.append("\(title) is empty")
            return nil
        }
        guard let start = checkPreamble(file, name: name) else { return nil }
        if case .truncate = goal, refusesFormat(of: file, from: start) { return nil }
        var walk = AOFWalk(file, name: name, from: start, line: line)
        do {
            let limit: Int64? = if case .truncate(let seconds) = goal { seconds } else { nil }
            if try walk.walk(until: limit) { return cutAtTimestamp(walk, name: name, isLast: isLast) }
        } catch {
            guard !error.isFatal else {
                fail(error.text ?? "")
                return nil
            }
            if let text = error.text { lines.append(text) }
        }
        let isUnderstood = start > 0 || line < walk.line || Self.beginsWithCommands(file)
        line = walk.line
        let intactByteCount = checkBlocks(file[0..<walk.intactByteCount], from: start)
        guard !hasFailed else { return nil }
        if case .truncate(let seconds) = goal, intactByteCount == file.count {
            lines.append("Truncate nothing in AOF \(name) to timestamp \(seconds)")
        } else {
            lines.append(
                """
                AOF analyzed: filename=\(name), size=\(file.count), ok_up_to=\(intactByteCount), \
                ok_up_to_line=\(line), diff=\(file.count - intactByteCount)
                """
            )
        }
        guard intactByteCount < file.count else {
            lines.append("\(title) is valid")
            return nil
        }
        guard isUnderstood else {
            lines.append(
                "AOF \(name) begins neither with a command nor with an RDB file, so this tool cannot repair it."
            )
            fail("To give up all of its content, move it away, and put an empty file in its place.")
            return nil
        }
        return cut(file, to: intactByteCount, name: name, isLast: isLast)
    }

    /// Completes the report when all parts are intact or repaired.
    public mutating func finish() {
        if !isSingle, !hasFailed { lines.append("All AOF files and manifest are valid") }
    }

    private func prefix(of part: Part) -> String {
        switch part {
        case .single: ""
        case .base: "BASE "
        case .increment: "INCR "
        }
    }

    private mutating func fail(_ text: String) {
        lines.append(text)
        hasFailed = true
    }

    /// Whether the file begins with a command or an annotation, or with the zeros that a power loss can leave.
    private static func beginsWithCommands(_ file: Bytes) -> Bool {
        let start = file[0..<min(file.count, 16)].array
        let second = start.count > 1 ? start[1] : 0
        return switch start[0] {
        case UInt8(ascii: "*"): "\u{0}123456789".utf8.contains(second)
        case UInt8(ascii: "#"): "\u{0}[AT".utf8.contains(second)
        default: start.allSatisfy { $0 == 0 }
        }
    }

    private mutating func announce(_ part: Part, isRDB: Bool) {
        switch part {
        case .single: break
        case .base: lines.append("Start to check BASE AOF (\(isRDB ? "RDB" : "RESP") format).")
        case .increment:
            if !hasIncrements { lines.append("Start to check INCR files.") }
            hasIncrements = true
        }
    }

    /// Returns where the commands begin; nil if the RDB file before them is damaged.
    private mutating func checkPreamble(_ file: Bytes, name: String) -> Int? {
        guard RDBFileReader.recognizes(file) else { return 0 }
        let check = RDBCheck(file, name: name, now: now, valueTypes: valueTypes)
        lines += check.lines
        guard check.isIntact else {
            fail("RDB preamble of AOF file is not sane, aborting.")
            return nil
        }
        lines.append("RDB preamble is OK, proceeding with AOF tail...")
        return check.end
    }

    // MARK: Blocks

    /// Verifies the checksums of the blocks from `start` on. `file` must not end inside a command.
    ///
    /// - Returns: the number of bytes before the first damaged or incomplete block; the size of `file` if there is
    ///   none.
    private mutating func checkBlocks(_ file: Bytes, from start: Int) -> Int {
        let reader = AOFReader()
        let pieceByteCount = 1 << 20
        var offset = start
        do {
            while offset < file.count {
                let piece = file[offset..<min(offset + pieceByteCount, file.count)]
                reader.append(piece)
                offset += piece.count
                while try reader.next() != nil {}
            }
            guard case .cut(let byteCount) = try reader.finish() else { return file.count }
            lines.append("The data after byte \(start + byteCount) are incomplete or damaged")
        } catch {
            if error.isNewerFormat { fail("Cannot check this AOF: \(error)") } else { lines.append("\(error)") }
        }
        return start + reader.intactByteCount
    }

    /// Fails if the file has a newer format. Damage is not reported, because it may lie after the timestamp.
    private mutating func refusesFormat(of file: Bytes, from start: Int) -> Bool {
        var trial = self
        _ = trial.checkBlocks(file, from: start)
        if trial.hasFailed { self = trial }
        return hasFailed
    }

    // MARK: Cutting

    private mutating func cut(_ file: Bytes, to byteCount: Int, name: String, isLast: Bool) -> Cut? {
        guard goal == .fix else {
            fail("AOF \(name) is not valid. Use the --fix option to try fixing it.")
            return nil
        }
        guard isLast else {
            fail("Failed to truncate AOF \(name) because it is not the last file")
            return nil
        }
        return Cut(
            byteCount: byteCount,
            question: """
                This will shrink the AOF \(name) from \(file.count) bytes, with \(file.count - byteCount) bytes, to \
                \(byteCount) bytes
                Continue? [y/N]: 
                """,
            success: "Successfully truncated AOF \(name)"
        )
    }

    /// Returns a truncation before the timestamp that `walk` has found, or before the transaction that contains it.
    /// Fails the check if nothing would remain, or if the file is not the last part.
    private mutating func cutAtTimestamp(_ walk: AOFWalk, name: String, isLast: Bool) -> Cut? {
        guard case .truncate(let seconds) = goal else { return nil }
        let byteCount = walk.intactByteCount
        guard byteCount > 0 else {
            fail("AOF \(name) has nothing before timestamp \(seconds), aborting...")
            return nil
        }
        guard isLast else {
            fail(
                """
                Failed to truncate AOF \(name) to timestamp \(seconds) to offset \(byteCount) because it is not the \
                last file.
                If you insist, please delete all files after this file according to the manifest file and delete the \
                corresponding records in manifest file manually. Then re-run redis-check-aof.
                """
            )
            return nil
        }
        return Cut(
            byteCount: byteCount,
            question: nil,
            success: "Successfully truncated AOF \(name) to timestamp \(seconds)"
        )
    }
}
