// The secrets that links of the cluster bus may use. While a cluster changes its secret, these include the former ones.

package import ApusConfiguration
internal import ApusSystem
internal import Glibc

struct ClusterSecrets: Equatable, Sendable {
    /// The kind of secret that the other end of a link has shown.
    enum Standing { case present, former, invalid }

    /// How long a secret that CONFIG SET has replaced stays valid for members that lack the new one.
    private static let longestChangeMilliseconds: Int64 = 15 * 60 * 1000

    /// Nil without `cluster-secret`.
    private(set) var present: [UInt8]?
    /// The former secrets that the configuration names. Nil stands for links without a secret.
    private var configured: [[UInt8]?]
    /// The former secrets that CONFIG SET has replaced, newest first.
    private var replaced: [[UInt8]?] = []
    /// Other bytes that stand for some of these secrets.
    private var spellings: [SecretFile.Spelling]
    /// See `SecretFile.mistakenComment`.
    private var comment: [UInt8]?
    private var changeEnd: Int64 = 0

    init(_ configuration: Configuration) {
        let lines = configuration.clusterSecretFileContent.secrets
        spellings = configuration.clusterSecretFileContent.spellings
        comment = configuration.clusterSecretFileContent.mistakenComment
        present = lines.first ?? (configuration.clusterSecret.isEmpty ? nil : configuration.clusterSecret)
        configured = (lines.dropFirst() + [configuration.previousClusterSecret]).filter { !$0.isEmpty }
        if !configuration.requiresClusterSecret { configured.append(nil) }
    }

    /// The secrets to offer, the present one first. A link carries only a few, so those that older versions know lead.
    var offered: [[UInt8]] {
        let valid = ([present] + replaced + configured).compactMap { $0 }
        let spelled = valid.map { secret in spellings.first { $0.secret == secret }?.bytes ?? secret }
        let all: [[UInt8]] = spelled + valid + spellings.map(\.bytes)
        return (all + [comment].compactMap(\.self)).reduce(into: []) { secrets, secret in
            if !secrets.contains(secret) { secrets.append(secret) }
        }
    }

    var allowsPlainLinks: Bool { standing(of: []) != .invalid }

    /// - Parameter proven: the secrets that the other end has proved; none for a link without a secret.
    func standing(of proven: [[UInt8]]) -> Standing {
        let proven = proven + spellings.filter { proven.contains($0.bytes) }.map(\.secret)
        guard let present, !proven.contains(present) else { return .present }
        let isFormer = (replaced + configured).contains { $0.map(proven.contains) ?? proven.isEmpty }
        return isFormer ? .former : .invalid
    }

    /// - Parameter now: a monotonic time in milliseconds.
    mutating func adopt(_ configuration: Configuration, at now: Int64) {
        let new = ClusterSecrets(configuration)
        (configured, comment) = (new.configured, new.comment)
        spellings = new.spellings + spellings.filter { !new.spellings.contains($0) }
        defer { dropUnusedSpellings() }
        guard new.present != present else { return }
        replaced = Array(([present] + replaced).prefix(SecretSession.secretLimit - 1))
        (present, changeEnd) = (new.present, now + Self.longestChangeMilliseconds)
    }

    /// Drops the replaced secrets when all members have the present one, or when the time for that is over.
    mutating func endChange(at now: Int64, isComplete: () -> Bool) {
        guard !replaced.isEmpty, now >= changeEnd || present != nil && isComplete() else { return }
        replaced = []
        dropUnusedSpellings()
    }

    private mutating func dropUnusedSpellings() {
        let valid = [present] + replaced + configured
        spellings.removeAll { !valid.contains($0.secret) }
    }
}

extension Configuration {
    private static let longestSecretFile = 64 << 10

    /// Reads `cluster-secret-file`: the secret, and perhaps the previous one in a second line.
    package mutating func readClusterSecretFile() throws(ApplyError) {
        func refusal(_ reason: String) -> ApplyError { ApplyError(directive: "cluster-secret-file", reason: reason) }
        clusterSecretFileContent = SecretFile()
        guard !clusterSecretFile.isEmpty else { return }
        guard clusterSecret.isEmpty else { throw refusal("cluster-secret and cluster-secret-file are both set") }
        guard (1...Self.longestSecretFile).contains(Files.size(clusterSecretFile)) else {
            throw refusal("\(clusterSecretFile) is missing, empty, or larger than 64 KiB")
        }
        guard let bytes = Files.read(clusterSecretFile) else { throw refusal("\(SystemError(clusterSecretFile))") }
        guard let content = SecretFile(bytes) else {
            throw refusal(
                "\(clusterSecretFile) must have one line with the secret, and may have one with the previous secret"
            )
        }
        clusterSecretFileContent = content
    }
}
