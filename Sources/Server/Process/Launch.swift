// Starts the server: reads the command line and the configuration, and reports mistakes in them.

internal import CSystem
internal import Commands
internal import Configuration
internal import Engine
internal import Glibc
internal import Keyspace

/// Starts the server with the command line of redis-server.
public enum Launch {
    /// Runs the server. The process ends when the server does.
    ///
    /// - Parameter arguments: the words after the program's name: `[redis.conf | -] [--directive value ...]`.
    public static func server(_ arguments: [String]) -> Never {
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

    private static func checkDatabaseCount(_ configuration: Configuration) {
        let each = Keyspace.emptyDatabaseByteCount * Core.partitionCount(workers: configuration.workerCount)
        let memory = SystemMemory.physicalByteCount
        guard !configuration.isClusterEnabled, memory > 0, configuration.databases * each > memory else { return }
        fail("databases: \(configuration.databases) empty databases need more memory than this machine has\n")
    }

    private static func run(_ sources: Invocation.Sources) -> Never {
        checkPageSize()
        let path = sources.file.map(absolute)
        do throws(LoadingError) {
            var (configuration, warnings) = try Configuration.load(parts(of: sources), in: environment)
            if !CallFilter.allowsScheduling {
                warnings.append(
                    "A filter of system calls forbids changing priorities, so saves and long commands compete with the workers"
                )
            }
            if configuration.directory.isEmpty { configuration.directory = Files.workingDirectory() ?? "." }
            do throws(ApplyError) { try configuration.readClusterSecretFile() } catch {
                fail("\(error.directive): \(error.reason)\n")
            }
            checkDatabaseCount(configuration)
            if configuration.daemonizes, Supervisor(configuration.supervision).kind == .no { detach() }
            if configuration.avoidsHugePages { apus_refuse_huge_pages() }
            // jemalloc's background threads must start after `detach`, because `fork` does not copy threads.
            apus_allocate_in_background(configuration.purgesInBackground)
            let log = Log()
            log.adopt(configuration)
            checkLogFile(configuration.logFile)
            unsafe apus_install_reports("\(Product.name) \(Product.version)", configuration.logFile)
            Thread.bind(to: configuration.serverProcessors, log)
            let title = configuration.setsProcessTitle ? ProcessTitle() : nil
            let node = Node(
                configuration: configuration,
                path: path,
                families: CommandFamilies.all,
                log: log,
                title: title
            )
            loadUsers(of: node, configuration)
            node.writePIDFile(configuration)
            node.run(configuration, warnings: warnings)
        } catch {
            fail(error.text(product: "\(Product.name) \(Product.version)"))
        }
    }

    /// Partitions return chunks of 16 KiB to the kernel. With larger pages, it would also erase the chunks beside them.
    private static func checkPageSize() {
        guard SystemMemory.pageByteCount > 16 << 10 else { return }
        fail(
            "The pages of this kernel have \(SystemMemory.pageByteCount >> 10) KiB, but \(Product.name) needs 16 KiB or less.\n"
        )
    }

    /// Writes `text` to standard error, and ends the process.
    public static func fail(_ text: String) -> Never {
        _ = unsafe Array(text.utf8).withUnsafeBytes { unsafe write(STDERR_FILENO, $0.baseAddress, $0.count) }
        exit(1)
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

    private static var environment: LoadingEnvironment {
        let names = Set(CommandFamilies.all.joined().map(\.name))
        return LoadingEnvironment(
            read: { path throws(Refusal) in
                guard let bytes = Files.read(path) else { throw Refusal(unsafe String(cString: strerror(errno))) }
                return bytes
            },
            expand: Files.expand,
            enterDirectory: { path throws(Refusal) in
                guard unsafe chdir(path) == 0, let directory = Files.workingDirectory() else {
                    throw Refusal(unsafe String(cString: strerror(errno)))
                }
                return directory
            },
            isCommand: { names.contains($0) },
            processorCount: max(1, sysconf(Int32(_SC_NPROCESSORS_ONLN)))
        )
    }

    /// Loads the ACL users, and ends the process if they are invalid.
    private static func loadUsers(of node: Node, _ configuration: Configuration) {
        do { try node.loadUsers(configuration) } catch {
            let text = "Aborting \(Product.name) startup because of ACL errors: \(error.reason)"
            if !configuration.logFile.isEmpty { node.log.warning(text) }
            fail(text + "\n")
        }
    }

    /// Ends the process if the log file cannot be written.
    private static func checkLogFile(_ path: String) {
        guard !path.isEmpty else { return }
        let file = unsafe open(path, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard file >= 0 else {
            fail(
                "\n*** FATAL CONFIG FILE ERROR (\(Product.name) \(Product.version)) ***\n"
                    + "Can't open the log file: " + (unsafe String(cString: strerror(errno))) + "\n"
            )
        }
        close(file)
    }

    /// Continues in a child process that has no terminal. Its standard input, output and error are /dev/null.
    private static func detach() {
        switch fork() {
        case -1: fail("Can't daemonize: " + (unsafe String(cString: strerror(errno))) + "\n")
        case 0: break
        default: exit(0)
        }
        setsid()
        let null = unsafe open("/dev/null", O_RDWR)
        guard null >= 0 else { return }
        for file in [STDIN_FILENO, STDOUT_FILENO, STDERR_FILENO] { dup2(null, file) }
        if null > STDERR_FILENO { close(null) }
    }
}
