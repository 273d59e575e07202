// Addresses and signs the requests to one bucket, and corrects those that the store refuses for their form.

internal import ApusConfiguration
internal import ApusSystem
internal import Synchronization

/// Thread: any, and several at once.
struct S3Bucket: Sendable {
    private struct Corrections: Equatable {
        /// Nil until a response of the store has shown whether the fallback is needed.
        var usesFallback: Bool?
        var clockMilliseconds: Int64 = 0
    }

    /// The corrections outlast a store object, which a node creates again each minute.
    private static let known = Mutex<[Endpoint: Corrections]>([:])
    /// The words with which stores refuse a bucket in the path.
    private static let pathRefusals = ["pathstyle", "secondleveldomain", "virtualhost"]
    private static let keyRefusals = ["ExpiredToken", "InvalidToken", "TokenRefreshRequired", "InvalidAccessKeyId"]

    private let preferred: Endpoint
    /// Has the bucket in the host, if the preferred endpoint has it in the path.
    private let fallback: Endpoint?
    private let region: String
    private let credentialsFile: String
    private let client: HTTPClient

    init(_ name: String, _ settings: ArchiveSettings, attemptCount: Int) throws {
        let profile = try AWSProfile(ownFile: settings.credentialsFile)
        let region = settings.region.isEmpty ? profile.region ?? "us-east-1" : settings.region
        guard HTTPRequest.encoded(region) == region else {
            throw ArchiveError("The region is invalid. It looks like eu-west-1.")
        }
        let custom = try settings.endpoint.isEmpty ? profile.endpoint(of: "s3") : Endpoint(settings.endpoint)
        let service = custom ?? Endpoint(ofAWS: "s3", region: region, usesFIPS: profile.usesFIPS)
        // No certificate of AWS covers a host name with a further dot.
        let isUsual = custom == nil && !name.contains(".") && profile.addressingStyle != "path"
        if service.hasPlaceholder || isUsual || profile.addressingStyle == "virtual" && !service.isNumeric {
            (preferred, fallback) = (service.withBucket(inHost: name), nil)
        } else {
            let inHost = service.host.hasPrefix(name + ".") ? service : service.withBucket(inHost: name)
            (preferred, fallback) = (service.withBucket(inPath: name), service.isNumeric ? nil : inHost)
        }
        (self.region, credentialsFile) = (region, settings.credentialsFile)
        client = HTTPClient(attemptCount: attemptCount, authoritiesFile: profile.authoritiesFile)
        if fallback == service, corrections.usesFallback == nil { try probeAddress() }
    }

    var endpoint: Endpoint { corrections.usesFallback == true ? fallback ?? preferred : preferred }

    private var corrections: Corrections { Self.known.withLock { $0[preferred] ?? Corrections() } }

    func send(
        _ method: String,
        key: String = "",
        query: [String: String] = [:],
        headers: [String: String] = [:],
        body: Blob? = nil
    ) throws -> HTTPResponse {
        // The address, the clock and the keys may each need one correction.
        var (correctionCount, hasRenewedKeys) = (0, false)
        while true {
            let ((keys, identity), used) = (try credentials(), corrections)
            var request = HTTPRequest(
                method: method,
                endpoint: endpoint,
                path: key,
                query: query,
                headers: headers,
                body: body
            )
            try request.sign(
                with: keys,
                region: region,
                at: WallTime(Clock.unixMilliseconds() + used.clockMilliseconds)
            )
            let response = try client.send(request)
            guard (400..<500).contains(response.status), correctionCount < 3 else { return response }
            if let better = corrected(used, after: response) {
                Self.known.withLock { $0[preferred] = better }
            } else if let identity, !hasRenewedKeys, Self.keyRefusals.contains(response.code) {
                identity.discard(keys)
                hasRenewedKeys = true
            } else {
                return response
            }
            correctionCount += 1
        }
    }

    /// A host may begin with the bucket's name by chance. If it does name the bucket, the store takes the path for a key.
    private func probeAddress() throws {
        let response = try send("GET", query: ["list-type": "2", "max-keys": "1"])
        guard !response.isTransient else { throw ArchiveError("LIST at \(endpoint) has failed: \(response.reason)") }
        guard corrections.usesFallback == nil, response.isSuccess || response.code == "NoSuchKey" else { return }
        let usesFallback = !response.isSuccess
        Self.known.withLock { $0[preferred, default: Corrections()].usesFallback = usesFallback }
    }

    /// Returns nil if neither the address nor the clock explains a refusal.
    private func corrected(_ used: Corrections, after response: HTTPResponse) -> Corrections? {
        var better = used
        if fallback != nil, response.mentions(Self.pathRefusals) { better.usesFallback = true }
        if response.status <= 403, let skew = response.date.map({ $0 - Clock.unixMilliseconds() }),
            abs(skew - used.clockMilliseconds) > 60_000
        {
            better.clockMilliseconds = skew
        }
        return better == used ? nil : better
    }

    private func credentials() throws -> (S3Credentials, WebIdentity?) {
        let profile = try AWSProfile(ownFile: credentialsFile)
        switch try profile.source() {
        case .keys(let keys): return (keys, nil)
        case .webIdentity(let identity):
            let service =
                try profile.endpoint(of: "sts") ?? Endpoint(ofAWS: "sts", region: region, usesFIPS: profile.usesFIPS)
            return (try identity.keys(from: service, client), identity)
        }
    }
}
