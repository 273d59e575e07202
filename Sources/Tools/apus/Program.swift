// The executable. Its name or its first argument selects the tool.

internal import ApusClusterTool
internal import ApusConfiguration
internal import ApusSystem

@main
enum Program {
    private static let usage = """
        Usage: apus server [arguments as for redis-server]    runs a server
               apus init [FOLDER] [options]                   writes the configuration of a cluster
               apus cert [FOLDER] [options]                   renews its certificate, or adds hosts to it
               apus cluster COMMAND [arguments]               forms, watches, changes and copies a cluster
               apus check rdb|aof [arguments]                 checks or repairs a file, as redis-check-rdb and
                                                              redis-check-aof do
               apus check backup FOLDER                       verifies a backup
               apus archive COMMAND URL [arguments]           restores any moment from a continuous backup
               apus --version                                 shows the version
               apus --help                                    shows this text

        A link to this program whose name ends in "-server", "-check-rdb" or "-check-aof" runs that tool.
        """

    static func main() {
        let arguments = CommandLine.arguments
        // Swift's runtime reads the arguments from /proc.
        if arguments.isEmpty { Launch.fail("Apus cannot read its arguments, because /proc is not mounted.\n") }
        let name = arguments.first?.split(separator: "/").last ?? ""
        let rest = Array(arguments.dropFirst())
        if name.hasSuffix("-server") { Launch.server(rest) }
        if name.hasSuffix("-check-rdb") { CheckTool.checkDump(rest) }
        if name.hasSuffix("-check-aof") { CheckTool.checkLog(rest) }
        switch (rest.first, rest.dropFirst().first) {
        case ("server", _): Launch.server(Array(rest.dropFirst()))
        case ("cluster", _): ClusterTool.run(Array(rest.dropFirst()))
        case ("help", "cluster"): ClusterTool.run(["help"] + rest.dropFirst(2))
        case ("check", "rdb"): CheckTool.checkDump(Array(rest.dropFirst(2)))
        case ("check", "aof"): CheckTool.checkLog(Array(rest.dropFirst(2)))
        case ("check", "backup") where rest.count > 2 || !Files.isFolder("backup"):
            ClusterTool.checkBackup(Array(rest.dropFirst(2)))
        case ("check", let path?) where Files.isFolder(path): ClusterTool.checkBackup(Array(rest.dropFirst()))
        case ("init", _): ClusterTool.runInit(Array(rest.dropFirst()))
        case ("cert", _): ClusterTool.runCert(Array(rest.dropFirst()))
        case ("archive", _): ClusterTool.runArchive(Array(rest.dropFirst()))
        case ("help", "archive"): ClusterTool.runArchive(["help"] + rest.dropFirst(2))
        case ("--version", _), ("-v", _), ("version", _): Launch.server(["--version"])
        case ("--help", _), ("-h", _), ("help", _), ("check", "--help"), ("check", "-h"): print(usage)
        default: Launch.fail(complaint(about: rest) + usage + "\n")
        }
    }

    private static func complaint(about words: [String]) -> String {
        guard let first = words.first else { return "" }
        var guess = SavedText.nearest(
            to: first,
            among: ["server", "init", "cert", "cluster", "check", "archive", "version", "help"]
        )
        if first.hasSuffix(".conf") { guess = "server \(first)" }
        if first == "check", let word = words.dropFirst().first {
            let kind = word.hasSuffix(".aof") || word.hasSuffix(".manifest") ? "aof" : "rdb"
            guess = "check " + (SavedText.nearest(to: word, among: ["rdb", "aof", "backup"]) ?? "\(kind) \(word)")
        }
        return "Error: That is no command of Apus.\(guess.map { " Did you mean 'apus \($0)'?" } ?? "")\n"
    }
}
