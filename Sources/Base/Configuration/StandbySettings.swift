// The directives of a standby, which follows the archive of another cluster.

public struct StandbySettings: Equatable, Sendable {
    public static let sourceDirective = "standby-of"

    public var url = ""
    public var endpoint = ""
    public var region = ""
    public var credentialsFile = ""
    public var encryptionKeyFile = ""
    var delay = "0"

    public init() {}

    public var delayMilliseconds: Int64 { ArchiveSettings.milliseconds(delay) ?? 0 }
}

extension Configuration {
    /// The way to the archive of the other region.
    package func foreignArchive(at url: String) -> ArchiveSettings {
        var settings = archive
        settings.url = url
        if !standby.endpoint.isEmpty { settings.endpoint = standby.endpoint }
        // A key of KMS belongs to one region.
        if !standby.region.isEmpty { (settings.region, settings.kmsKeyID) = (standby.region, "") }
        if !standby.credentialsFile.isEmpty { settings.credentialsFile = standby.credentialsFile }
        if !standby.encryptionKeyFile.isEmpty { settings.encryptionKeyFile = standby.encryptionKeyFile }
        return settings
    }

    /// Whether CLUSTER EVERYWHERE can change a setting for good.
    package var sharesSettings: Bool { isClusterEnabled && isBusAuthenticated }
}

extension Directive {
    static let standby: [Directive] = [
        Directive(
            StandbySettings.sourceDirective,
            \.standby.url,
            .text { $0.isEmpty || ArchiveLocation($0) != nil ? nil : ArchiveLocation.syntax }
        )
        .meaning("The `archive-url` of the source that this empty cluster or server follows. It then refuses writes."),
        Directive(
            "standby-delay",
            \.standby.delay,
            .text(spelled: .asPlainDuration) {
                ArchiveSettings.milliseconds($0) != nil ? nil : "argument must be seconds, or a duration such as 30m"
            }
        )
        .meaning("How far a standby stays behind its source on purpose, in seconds or with a unit such as `1h`."),
        Directive("standby-endpoint", \.standby.endpoint, .text { ArchiveLocation.fault(ofEndpoint: $0) }, .protected)
            .meaning("The S3 store with the archive of the other region. If it is empty, `archive-endpoint` applies."),
        Directive("standby-region", \.standby.region, .text(), .protected)
            .meaning("The region of that archive. If it is empty, `archive-region` applies."),
        Directive("standby-credentials-file", \.standby.credentialsFile, .text(), .protected)
            .meaning("The keys of that store. If it is empty, `archive-credentials-file` applies."),
        Directive("standby-encryption-key-file", \.standby.encryptionKeyFile, .text(), .protected)
            .meaning("The keys that decrypt that archive. If it is empty, `archive-encryption-key-file` applies."),
    ]
}
