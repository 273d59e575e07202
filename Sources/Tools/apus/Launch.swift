// Starts the server: reads the command line and the configuration, and reports mistakes in them.

internal import ApusConfiguration
internal import ApusNodeCommands
internal import ApusServer
internal import ApusSystem
internal import CApusProcess
internal import CApusSystem
internal import Glibc

/// Starts the server with the command line of redis-server.
enum Launch {
    /// Runs the server. The process ends when the server does.
    ///
    /// - Parameter arguments: the words after the program's name: `[redis.conf | -] [--directive value ...]`.
    static func server(_ arguments: [String]) -> Never {
        switch Invocation(arguments: arguments.map { Array($0.utf8) }) {
        case .version:
            print("\(Product.name) server v=\(Product.version) compatible=\(Product.compatibleVersion) bits=64")
            exit(0)
        case .help:
            print(usage)
            exit(0)
        case .run(let sources): run(sources)
        }
    }

    private static let usage = """
        Usage: apus server [/path/to/redis.conf] [--directive value ...] [-]
               apus server -             (the configuration comes from standard input)
               apus server -v or --version
               apus server -h or --help

        Examples:
               apus server               (the defaults of redis-server 7)
               apus server /etc/redis/redis.conf
               apus server --port 7777
               apus server --port 7000 --cluster-enabled yes --io-threads 2
        """

    private static func run(_ sources: Invocation.Sources) -> Never {
        let path = sources.file.map(absolute)
        var (configuration, warnings) = load(sources)
        CallFilter.allowsScheduling = apus_survives_scheduling()  // This may fork, so the process must still be small.
        if !CallFilter.allowsScheduling {
            warnings.append(
                "A filter of system calls forbids changing priorities, so saves and long commands compete with the workers"
            )
        }
        if configuration.directory.isEmpty { configuration.directory = Files.workingDirectory() ?? "." }
        do throws(Refusal) { try configuration.prepareForStart() } catch { fail(error.reason + "\n") }
        do throws(Refusal) { try configuration.checkLogFile() } catch {
            fail(LoadingError.contradiction(error.reason).text(product: product))
        }
        let detaches = configuration.daemonizes && Supervisor(configuration.supervision).kind == .no
        let daemon = detaches ? Daemon.detach() : nil
        if configuration.avoidsHugePages { apus_refuse_huge_pages() }
        // jemalloc's background threads must start after `detach`, because `fork` does not copy threads.
        apus_allocate_in_background(configuration.purgesInBackground)
        unsafe apus_install_reports(product, configuration.logFile)
        ServerProcess(configuration, path: path, daemon: daemon).run(configuration, warnings: warnings)
    }

    private static let product = "\(Product.name) \(Product.version)"

    private static func load(_ sources: Invocation.Sources) -> (Configuration, warnings: [String]) {
        let environment = LoadingEnvironment(enterDirectory: ServerProcess.enterDirectory)
        do throws(LoadingError) { return try Configuration.load(parts(of: sources), in: environment) } catch {
            fail(error.text(product: product))
        }
    }

    /// Writes `text` to standard error, and ends the process.
    static func fail(_ text: String) -> Never {
        _ = unsafe Array(text.utf8).withUnsafeBytes { unsafe write(STDERR_FILENO, $0.baseAddress, $0.count) }
        fflush(nil)
        _exit(1)  // Not exit(): it would destroy objects that other threads may still use.
    }

    private static func absolute(_ path: String) -> String {
        path.hasPrefix("/") ? path : "\(Files.workingDirectory() ?? ".")/\(path)"
    }

    private static func parts(of sources: Invocation.Sources) throws(LoadingError) -> [(origin: Origin, text: [UInt8])]
    {
        var file: [UInt8] = []
        if let path = sources.file {
            guard let bytes = Files.read(path) else {
                throw .unreadable(path: path, reason: unsafe String(cString: strerror(errno)))
            }
            file = bytes
        }
        let input = sources.readsStandardInput ? Files.readAll(STDIN_FILENO) ?? [] : []
        return sources.parts(file: file, standardInput: input)
    }
}
