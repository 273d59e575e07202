// Finds settings and credentials in the variables and files of the AWS tools, in the order of those tools.

internal import ApusSystem
internal import Glibc

struct AWSProfile {
    enum Source {
        case keys(S3Credentials)
        case webIdentity(WebIdentity)
    }

    private let name: String
    /// The file that the user has given to Apus, or empty. With such a file, no other place is searched.
    private let ownFile: String
    private let credentials: [String: String]?
    private let configuration: [String: String]?
    private let services: [String: String]

    /// Reads the files anew, so that a renewed key is used at once.
    init(ownFile: String) throws {
        let chosen = environment("AWS_PROFILE") ?? environment("AWS_DEFAULT_PROFILE")
        (name, self.ownFile) = (chosen ?? "default", ownFile)
        let all = try Self.sections(variable: "AWS_CONFIG_FILE", usual: "~/.aws/config")
        configuration = all["profile \(name)"] ?? (name == "default" ? all[name] : nil)
        services = configuration?["services"].flatMap { all["services \($0)"] } ?? [:]
        if ownFile.isEmpty {
            credentials = try Self.sections(variable: "AWS_SHARED_CREDENTIALS_FILE", usual: "~/.aws/credentials")[name]
            return
        }
        guard let bytes = Files.read(ownFile) else { throw Self.unreadable(ownFile) }
        let own = ProfileFile(bytes).sections
        let unnamed = chosen == nil || own.count == 1 ? own[""] : nil
        let only = chosen == nil && own.count == 1 ? own.values.first : nil
        credentials = [own[name], own["profile \(name)"], unnamed, only].compactMap(\.self).first
        guard credentials != nil || own.isEmpty else {
            throw ArchiveError("\(ownFile) has no profile `\(name)`. AWS_PROFILE chooses the profile.")
        }
    }

    var region: String? { environment("AWS_REGION") ?? environment("AWS_DEFAULT_REGION") ?? self["region"] }
    var authoritiesFile: String? { environment("AWS_CA_BUNDLE") ?? path("ca_bundle") ?? environment("SSL_CERT_FILE") }
    var addressingStyle: String? { self["s3.addressing_style"] }
    var usesFIPS: Bool { (environment("AWS_USE_FIPS_ENDPOINT") ?? self["use_fips_endpoint"])?.lowercased() == "true" }

    /// Returns nil for the endpoint of AWS.
    func endpoint(of service: String) throws -> Endpoint? {
        let ignores = environment("AWS_IGNORE_CONFIGURED_ENDPOINT_URLS") ?? self["ignore_configured_endpoint_urls"]
        guard ignores?.lowercased() != "true" else { return nil }
        let variable = environment("AWS_ENDPOINT_URL_\(service.uppercased())") ?? environment("AWS_ENDPOINT_URL")
        return try (variable ?? services["\(service).endpoint_url"] ?? self["endpoint_url"]).map { try Endpoint($0) }
    }

    /// An unsupported source is refused and not skipped, because the next source may have another identity.
    func source() throws -> Source {
        let place = ownFile.isEmpty ? "The AWS profile `\(name)`" : ownFile
        func variable(_ name: String) -> String? { ownFile.isEmpty ? environment(name) : nil }
        func value(_ key: String) -> String? { ownFile.isEmpty ? self[key] : credentials?[key] }
        func refuse(_ keys: String...) throws {
            guard let key = keys.first(where: { value($0) != nil }) else { return }
            throw ArchiveError(
                "\(place) uses `\(key)`, which Apus does not support. Give it keys or a web identity token."
            )
        }
        if let keys = try S3Credentials(in: "The environment", { variable($0.uppercased()) }) { return .keys(keys) }
        guard name == "default" || credentials != nil || configuration != nil else {
            throw ArchiveError("The AWS profile `\(name)` does not exist.")
        }
        if value("role_arn") != nil, value("web_identity_token_file") == nil {
            try refuse("source_profile", "credential_source", "role_arn")
        }
        if let file = variable("AWS_WEB_IDENTITY_TOKEN_FILE") ?? value("web_identity_token_file") {
            guard let role = variable("AWS_ROLE_ARN") ?? value("role_arn") else {
                throw ArchiveError("A web identity token needs AWS_ROLE_ARN, or `role_arn` in the profile.")
            }
            let session = variable("AWS_ROLE_SESSION_NAME") ?? value("role_session_name") ?? "apus"
            return .webIdentity(WebIdentity(role: role, tokenFile: Self.expanded(file), sessionName: session))
        }
        try refuse("sso_session", "sso_start_url")
        if let keys = try S3Credentials(in: place, { credentials?[$0] }) { return .keys(keys) }
        try refuse("login_session", "credential_process")
        guard ownFile.isEmpty else {
            throw ArchiveError(
                "\(ownFile) needs the lines `aws_access_key_id = ...` and `aws_secret_access_key = ...`."
            )
        }
        if let keys = try S3Credentials(in: place, { configuration?[$0] }) { return .keys(keys) }
        let service = ["FULL", "RELATIVE"].map { "AWS_CONTAINER_CREDENTIALS_\($0)_URI" }.first { variable($0) != nil }
        throw ArchiveError(
            "S3 needs a file of credentials, the variables AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, an AWS profile, or a "
                + "web identity token. Apus asks no metadata service\(service.map { ", so it does not support \($0)" } ?? "")."
        )
    }

    private subscript(key: String) -> String? { credentials?[key] ?? configuration?[key] }

    private func path(_ key: String) -> String? { self[key].map(Self.expanded) }

    /// The usual file may be unreadable, because a service often has no access to its home folder.
    private static func sections(variable: String, usual: String) throws -> [String: [String: String]] {
        let named = environment(variable)
        let path = expanded(named ?? usual)
        if let bytes = Files.read(path) { return ProfileFile(bytes).sections }
        guard errno == ENOENT || named == nil else { throw unreadable(path) }
        return [:]
    }

    private static func unreadable(_ path: String) -> ArchiveError {
        ArchiveError("Cannot read \(path): \(SystemError(path).reason).")
    }

    private static func expanded(_ path: String) -> String {
        path.hasPrefix("~/") ? (environment("HOME") ?? "") + path.dropFirst() : path
    }
}

/// Returns nil also for an empty variable.
private func environment(_ name: String) -> String? {
    unsafe getenv(name).map { unsafe String(cString: $0).withoutOuterSpace }.flatMap { $0.isEmpty ? nil : $0 }
}
