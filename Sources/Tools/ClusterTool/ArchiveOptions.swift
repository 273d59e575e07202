// The options with which each subcommand of `apus archive` finds and opens the archive.

internal import ApusAdmin
internal import ApusConfiguration
internal import ApusExtraction
internal import ApusSystem
internal import ArgumentParser

struct ArchiveOptions: ParsableArguments {
    @Argument(help: "file:///folder or s3://bucket/prefix") var url: String
    @Option(
        name: [.long, .customLong("archive-endpoint")],
        help: .init("The S3 store. (default: $AWS_ENDPOINT_URL, or AWS)", valueName: "url")
    ) var endpoint: String?
    @Option(
        name: [.long, .customLong("archive-region")],
        help: "The region of the bucket. (default: $AWS_REGION, the AWS profile, or us-east-1)"
    ) var region: String?
    @Option(
        name: [.long, .customLong("archive-credentials-file")],
        help: .init(
            "The keys of the store. (default: the variables and files of the AWS tools)",
            valueName: "file"
        ),
        completion: .file()
    )
    var credentialsFile: String?
    @Option(
        name: [.long, .customLong("archive-encryption-key-file")],
        help: .init("The keys of an encrypted archive.", valueName: "file"),
        completion: .file()
    )
    var encryptionKeyFile: String?
    @Option(help: .init("A `rename-command` line of Apus 1.2. Repeat it in their order.", valueName: "original=new"))
    var renameCommand: [String] = []
    @Flag(help: "With a key, also read the objects that are not encrypted.") var allowUnencrypted = false
    @Flag(help: "Print the result as JSON, and all else to the standard error.") var json = false

    func open(_ terminal: Terminal, listsAll: Bool) throws -> ArchiveReader {
        var settings = ArchiveSettings()
        settings.url =
            Files.isFolder(url)
            ? "file://\(url.hasPrefix("/") ? "" : (Files.workingDirectory() ?? "") + "/")\(url)" : url
        (settings.endpoint, settings.region) = (endpoint ?? "", region ?? "")
        (settings.credentialsFile, settings.encryptionKeyFile) = (credentialsFile ?? "", encryptionKeyFile ?? "")
        settings.acceptsUnencrypted = allowUnencrypted
        if let fault = ArchiveLocation(settings.url) == nil
            ? ArchiveLocation.syntax : ArchiveLocation.fault(ofEndpoint: settings.endpoint)
        {
            throw ValidationError(fault)
        }
        let renamings = try renameCommand.map { line in
            let names = line.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
            guard names.count == 2 else { throw ValidationError("--rename-command needs ORIGINAL=NEW.") }
            return (old: String(names[0]), new: String(names[1]))
        }
        var reader = try ArchiveReader(settings, listsAll: listsAll, terminal)
        reader.renamings = renamings
        return reader
    }
}
