// The directives of the archive, which keeps a continuous backup.

public struct ArchiveSettings: Equatable, Sendable {
    public var url = ""
    public var endpoint = ""
    public var region = ""
    public var credentialsFile = ""
    public var encryptionKeyFile = ""
    /// Whether the tool reads objects without encryption although it has a key. No directive sets it.
    public var acceptsUnencrypted = false
    public var serverSideEncryption = ""
    public var kmsKeyID = ""
    public var spoolFolder = "archive-spool"
    public var spoolByteLimit = 1 << 30
    /// The spool asks for it after each write of the log, so it is not parsed then.
    public private(set) var intervalMilliseconds: Int64 = 5000
    package var interval = "5" { didSet { intervalMilliseconds = Self.milliseconds(interval) ?? 0 } }
    var retention = "7d" { didSet { retentionMilliseconds = Self.milliseconds(retention) ?? 0 } }
    public private(set) var retentionMilliseconds: Int64 = 7 * 86_400_000

    public init() {}

    /// Reads a number of seconds, or a duration with units. `M` means minutes, as it does in version 1.3.
    package static func milliseconds(_ text: String) -> Int64? {
        let count = TimeUnit.milliseconds.count(in: text.allSatisfy(\.isNumber) ? text + "s" : text.lowercased())
        // The bound leaves room for sums with times.
        return count.flatMap { $0 < 1 << 59 ? Int64($0) : nil }
    }

    /// Returns a duration in a form that version 1.3 reads. A shared setting reaches such members as text.
    static func plainSpelling(_ text: String) -> String {
        let unit = text.drop(while: \.isNumber).lowercased()
        guard !["", "ms", "s", "m", "h", "d"].contains(unit), let count = milliseconds(text) else { return text }
        let units: [(length: Int64, name: String)] = [(86_400_000, "d"), (3_600_000, "h"), (1000, "s")]
        return units.first { count.isMultiple(of: $0.length) }.map { "\(count / $0.length)\($0.name)" } ?? "\(count)ms"
    }
}

/// The place that `archive-url` names.
public enum ArchiveLocation: Equatable, Sendable {
    case folder(String)
    /// The prefix is empty or ends with a slash.
    case bucket(String, prefix: String)

    public static let syntax = "an archive is file:///folder or s3://bucket/prefix"

    public init?(_ url: String) {
        if url.hasPrefix("file:///"), url.count > "file:///".count {
            self = .folder(String(url.dropFirst("file://".count)))
            return
        }
        let parts = url.dropFirst("s3://".count).split(separator: "/")
        guard url.hasPrefix("s3://"), !url.hasPrefix("s3:///"), let bucket = parts.first, !parts.contains("."),
            !parts.contains(".."),
            bucket.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "-._".contains($0)) }), !url.contains("?")
        else { return nil }
        self = .bucket(String(bucket), prefix: parts.dropFirst().map { $0 + "/" }.joined())
    }

    /// Returns why a text is no endpoint of S3; nil if it is one, or is empty.
    public static func fault(ofEndpoint text: String) -> String? {
        let isURL = (text.hasPrefix("http://") || text.hasPrefix("https://")) && !text.contains { "@?# ".contains($0) }
        return text.isEmpty || isURL ? nil : "an endpoint is a URL without a password, such as https://s3.example.com"
    }
}

extension Directive {
    static let archive: [Directive] = [
        Directive(
            "archive-url",
            \.archive.url,
            .text { $0.isEmpty || ArchiveLocation($0) != nil ? nil : ArchiveLocation.syntax },
            .protected
        )
        .meaning(
            "Where a continuous backup is kept: `file:///folder` or `s3://bucket/prefix`. All nodes of a cluster need the same."
        ),
        Directive("archive-endpoint", \.archive.endpoint, .text { ArchiveLocation.fault(ofEndpoint: $0) }, .protected)
            .meaning(
                "The URL of an S3 store, whose host may contain `{bucket}`. If it is empty, AWS_ENDPOINT_URL or the AWS profile applies, or else AWS."
            ),
        Directive("archive-region", \.archive.region, .text(), .protected)
            .meaning(
                "The region of the bucket. If it is empty, AWS_REGION or the AWS profile applies, or else us-east-1."
            ),
        Directive("archive-credentials-file", \.archive.credentialsFile, .text(), .protected)
            .meaning(
                "A file with `aws_access_key_id` and `aws_secret_access_key`. Without it, Apus looks where the AWS tools do."
            ),
        Directive("archive-encryption-key-file", \.archive.encryptionKeyFile, .text(), .protected)
            .meaning("A file whose first line is the key that encrypts the archive. Further lines are former keys."),
        Directive(
            "archive-server-side-encryption",
            \.archive.serverSideEncryption,
            .text {
                ["", "AES256", "aws:kms", "aws:kms:dsse"].contains($0)
                    ? nil : "argument must be AES256, aws:kms, aws:kms:dsse or empty"
            },
            .protected
        )
        .meaning("The encryption that each upload asks of an S3 store: `AES256`, `aws:kms` or `aws:kms:dsse`."),
        Directive(
            "archive-kms-key-id",
            \.archive.kmsKeyID,
            .text {
                $0.utf8.allSatisfy { (33...126).contains($0) } ? nil : "argument must be the id, alias or ARN of a key"
            },
            .protected
        )
        .meaning("The KMS key for `aws:kms` and `aws:kms:dsse`. If only the key is set, `aws:kms` applies."),
        Directive(
            "archive-interval",
            \.archive.interval,
            .text(spelled: .asPlainDuration) { text in
                (100...3_600_000).contains(ArchiveSettings.milliseconds(text) ?? 0)
                    ? nil : "argument must be seconds, or a duration from 100ms to 1h"
            }
        )
        .meaning("The time between two uploads of the log, in seconds or with a unit such as `500ms`."),
        Directive(
            "archive-retention",
            \.archive.retention,
            .text(spelled: .asPlainDuration) { text in
                ArchiveSettings.milliseconds(text) != nil
                    ? nil : "argument must be seconds, or a duration such as 36h or 7d"
            }
        )
        .meaning(
            "How far back the archive must reach, in seconds or with a unit such as `36h`. With 0, nothing is deleted. A shorter value applies after a day."
        ),
        Directive(
            "archive-spool-dir",
            \.archive.spoolFolder,
            .text { $0.isEmpty ? "archive-spool-dir can't be empty" : nil },
            .immutable
        )
        .meaning("The folder in which the log waits for its upload, absolute or within `dir`."),
        Directive("archive-spool-size", \.archive.spoolByteLimit, .memory((64 << 10)...Int.max))
            .meaning("The most log that waits there while the store is away. Beyond it, the archive gets a gap."),
    ]
}
