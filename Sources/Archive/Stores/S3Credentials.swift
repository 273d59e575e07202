// The key with which requests to S3 are signed. It comes from a file or the environment, and never from a service.

internal import ApusProtocol
internal import Glibc

struct S3Credentials: Equatable {
    let id: String
    let secret: String
    var token: String?

    /// Reads the file anew, so that a renewed key is used at once.
    ///
    /// - Parameter file: empty for the environment.
    static func current(file: String) throws -> S3Credentials {
        guard file.isEmpty else {
            if let found = S3Credentials(lines: try significantLines(ofFile: file).map(\.text)) { return found }
            throw ArchiveError("\(file) needs the lines `aws_access_key_id = ...` and `aws_secret_access_key = ...`.")
        }
        if let found = S3Credentials(environment) { return found }
        throw ArchiveError(
            "S3 needs a file of credentials, or the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY."
        )
    }

    /// Takes a file of the AWS tools, of which the default or first profile counts, or assignments for a shell.
    init?(lines: [String]) {
        let profile = lines.dropFirst(lines.firstIndex(of: "[default]") ?? 0).drop { $0.hasPrefix("[") }.prefix {
            !$0.hasPrefix("[")
        }
        var values: [String: String] = [:]
        for line in profile {
            let halves = line.split(separator: "=", maxSplits: 1).map {
                $0.split { $0.isWhitespace || "\"'".contains($0) }
            }
            if halves.count == 2, let name = halves[0].last, let value = halves[1].first {
                values[name.uppercased()] = String(value)
            }
        }
        self.init { values[$0] }
    }

    private init?(_ value: (String) -> String?) {
        guard let id = value("AWS_ACCESS_KEY_ID"), let secret = value("AWS_SECRET_ACCESS_KEY") else { return nil }
        (self.id, self.secret, token) = (id, secret, value("AWS_SESSION_TOKEN"))
    }
}

/// Returns nil also for an empty variable.
func environment(_ name: String) -> String? {
    unsafe getenv(name).map { unsafe String(cString: $0) }.flatMap { $0.isEmpty ? nil : $0 }
}
