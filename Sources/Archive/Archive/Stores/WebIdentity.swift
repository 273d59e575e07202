// Exchanges a web identity token, such as that of a pod on EKS, for temporary keys.

internal import ApusProtocol
internal import ApusSystem
internal import Synchronization

/// Thread: any, and several at once.
struct WebIdentity: Hashable {
    /// The times come from `Clock.bootMilliseconds`, so a wrong wall clock does not matter.
    private struct Lease {
        let keys: S3Credentials
        let expiry: Int64
        var renewal: Int64
    }

    /// The keys outlast a store, which a node opens again each minute.
    private static let leases = Mutex<[WebIdentity: Lease]>([:])

    let role: String
    let tokenFile: String
    let sessionName: String

    /// Renews the keys after half of their life. While that fails, the former ones serve until they expire.
    func keys(from service: Endpoint, _ client: HTTPClient) throws -> S3Credentials {
        let now = Clock.bootMilliseconds()
        let former = Self.leases.withLock { leases -> Lease? in
            guard let lease = leases[self], now < lease.expiry else { return nil }
            // One thread renews the keys, and the other threads go on with the present keys.
            if now >= lease.renewal { leases[self]?.renewal = now + max(1000, (lease.expiry - now) / 8) }
            return lease
        }
        if let former, now < former.renewal { return former.keys }
        do {
            let lease = try exchange(at: service, client)
            Self.leases.withLock { $0[self] = lease }
            return lease.keys
        } catch {
            guard let former, Clock.bootMilliseconds() < former.expiry else { throw error }
            return former.keys
        }
    }

    /// Forgets keys that the store has refused.
    func discard(_ keys: S3Credentials) {
        Self.leases.withLock { if $0[self]?.keys == keys { $0[self] = nil } }
    }

    /// Reads the token anew, because Kubernetes replaces its file.
    private func exchange(at service: Endpoint, _ client: HTTPClient) throws -> Lease {
        guard let token = try significantLines(ofFile: tokenFile).first?.text else {
            throw ArchiveError("\(tokenFile) has no web identity token.")
        }
        let form = HTTPRequest.form([
            "Action": "AssumeRoleWithWebIdentity", "Version": "2011-06-15", "RoleArn": role,
            "RoleSessionName": sessionName, "WebIdentityToken": token,
        ])
        let headers = ["content-type": "application/x-www-form-urlencoded"]
        let start = Clock.bootMilliseconds()
        let response = try client.send(
            HTTPRequest(method: "POST", endpoint: service, headers: headers, body: Blob(Array(form.utf8)))
        )
        let fields = XMLElements(response.isSuccess ? response.body.array : [])
        func field(_ name: String) -> String? { fields[name].first?.withoutOuterSpace }
        guard let id = field("AccessKeyId"), let secret = field("SecretAccessKey"), let session = field("SessionToken"),
            let end = field("Expiration").flatMap({ WallTime($0, now: 0) })
        else {
            let reason = response.isSuccess ? "its response is incomplete" : response.reason
            throw ArchiveError("\(service) gives no keys for the role \(role) and the token in \(tokenFile): \(reason)")
        }
        let life = end.milliseconds - (response.date ?? Clock.unixMilliseconds())
        let keys = try S3Credentials(id: id, secret: secret, token: session)
        return Lease(keys: keys, expiry: start + life, renewal: start + life / 2)
    }
}
