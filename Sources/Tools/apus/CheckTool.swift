// The tools that check and repair files: `apus check rdb|aof`, also by the names redis-check-rdb and redis-check-aof.

internal import ApusCommands
internal import ApusFeatures
internal import ApusPersistence
internal import ApusProtocol
internal import ApusStorage
internal import ApusSystem
internal import Glibc

/// Prints reports in the format of the tools of Redis. The exit code is 0 on success, and 1 otherwise.
enum CheckTool {
    /// Checks an RDB file and exits. `arguments` are the words after the tool's name.
    static func checkDump(_ arguments: [String]) -> Never {
        let usage = "Usage: \(name(of: "rdb")) <rdb-file-name>\n"
        answerQuestion(arguments, usage: usage)
        guard arguments.count == 1 else { Launch.fail(usage) }
        let file = contents(arguments[0])
        let check = file.withBytes {
            RDBCheck($0, name: arguments[0], now: Clock.unixMilliseconds(), valueTypes: Feature.allValueTypes)
        }
        check.lines.forEach { print($0) }
        exit(check.isIntact ? 0 : 1)
    }

    /// Checks or truncates an append-only file, and exits. `arguments` are the words after the tool's name.
    static func checkLog(_ arguments: [String]) -> Never {
        let usage =
            "Usage: \(name(of: "aof")) [--fix|--accept-edits|--truncate-to-timestamp $timestamp] <file.manifest|file.aof>\n"
        answerQuestion(arguments, usage: usage)
        if arguments.count == 2, arguments[0] == "--accept-edits" { acceptEdits(arguments[1]) }
        guard let (goal, path) = parse(arguments) else { Launch.fail(usage) }
        let isManifest = path.hasSuffix(".manifest")
        var check = AOFCheck(
            goal,
            isSingle: !isManifest,
            now: Clock.unixMilliseconds(),
            valueTypes: Feature.allValueTypes
        )
        let parts = isManifest ? parts(of: path) : [(path, AOFCheck.Part.single)]
        for (index, (path, part)) in parts.enumerated() where !check.hasFailed {
            let name = String(path.split(separator: "/").last ?? "")
            let isLast = index == parts.count - 1
            let cut = contents(path).withBytes { check.check($0, name: name, as: part, isLast: isLast) }
            show(&check)
            guard let cut else { continue }
            carryOut(cut, path)
            if case .truncate = goal { SyncedEnd.remove(forLogFile: path) }
        }
        if !check.hasFailed { check.finish() }
        show(&check)
        exit(check.hasFailed ? 1 : 0)
    }

    /// Changes no file unless all consist of whole commands.
    private static func acceptEdits(_ path: String) -> Never {
        let paths = path.hasSuffix(".manifest") ? parts(of: path).map(\.path) : [path]
        for writes in [false, true] {
            for path in paths where !path.hasSuffix(".rdb") {
                do {
                    let old = contents(path)
                    let new = try old.withBytes { file in
                        try AOFResealing.reseal(
                            file,
                            from: RDBFileReader.recognizes(file)
                                ? RDBCheck(file, name: path, now: 0, valueTypes: Feature.allValueTypes).end : 0
                        )
                    }
                    guard writes, new != old else { continue }
                    try Files.replace(path, with: new)
                    print("Wrote new checksums into \(path)")
                    if new.indices.contains(where: { new[$0...].starts(with: LoggedDefinitions.recordName.utf8) }) {
                        print(
                            "If you have removed a FLUSHALL, also remove the PING \(LoggedDefinitions.recordName) after it, or the indexes stay deleted"
                        )
                    }
                } catch {
                    Launch.fail("Cannot accept \(path): \(error)\n")
                }
            }
        }
        SyncedEnd.remove(forLogFile: path)
        checkLog([path])
    }

    /// Returns the words with which the tool for this format was started.
    private static func name(of format: String) -> String {
        let program = CommandLine.arguments[0].split(separator: "/").last ?? ""
        return program.hasSuffix("-check-\(format)") ? String(program) : "\(program) check \(format)"
    }

    /// Answers `--help` and `--version`, and then exits.
    private static func answerQuestion(_ arguments: [String], usage: String) {
        switch arguments {
        case ["--help"], ["-h"]: print(usage, terminator: "")
        case ["--version"], ["-v"]: print("\(Product.name) \(Product.version)")
        default: return
        }
        exit(0)
    }

    private static func parse(_ arguments: [String]) -> (AOFCheck.Goal, path: String)? {
        switch (arguments.count, arguments.first) {
        case (1, .some(let path)): (.report, path)
        case (2, "--fix"): (.fix, arguments[1])
        case (3, "--truncate-to-timestamp"): Int64(arguments[1]).map { (.truncate(to: $0), arguments[2]) }
        default: nil
        }
    }

    private static func contents(_ path: String) -> [UInt8] {
        guard let bytes = Files.read(path) else {
            Launch.fail("Cannot open file \(path): " + (unsafe String(cString: strerror(errno))) + "\n")
        }
        return bytes
    }

    private static func parts(of manifestPath: String) -> [(path: String, AOFCheck.Part)] {
        let folder = manifestPath.lastIndex(of: "/").map { String(manifestPath[...$0]) } ?? ""
        do throws(AOFManifestError) {
            let manifest = try contents(manifestPath).withBytes { (text) throws(AOFManifestError) in
                try AOFManifest(parsing: text)
            }
            let base = manifest.base.map { [(folder + $0.name, AOFCheck.Part.base)] } ?? []
            return base + manifest.increments.map { (folder + $0.name, .increment) }
        } catch {
            Launch.fail("\(error)\n")
        }
    }

    /// Prints the new lines of the report.
    private static func show(_ check: inout AOFCheck) { check.takeLines().forEach { print($0) } }

    private static func carryOut(_ cut: AOFCheck.Cut, _ path: String) {
        if let question = cut.question {
            print(question, terminator: "")
            fflush(nil)
            guard readLine()?.lowercased().hasPrefix("y") == true else {
                print("Aborting...")
                exit(1)
            }
        }
        do {
            let copy = try Files.cut(path, to: cut.byteCount)
            print("\(cut.success)\nThe bytes after offset \(cut.byteCount) are kept in \(copy)")
        } catch {
            print("Failed to truncate AOF \(path): \(error). Its folder needs room for a copy of the end.")
            exit(1)
        }
    }
}
