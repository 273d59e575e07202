// The key with which requests to S3 are signed.

struct S3Credentials: Equatable {
    let id: String
    let secret: String
    let token: String?

    /// Returns nil if a place has no key, and throws if it has half of one.
    ///
    /// - Parameter value: looks up a setting by its name in a profile.
    init?(in place: String, _ value: (String) -> String?) throws {
        guard let id = value("aws_access_key_id") else { return nil }
        guard let secret = value("aws_secret_access_key") else {
            throw ArchiveError("\(place) has the id of a key, but lacks its `aws_secret_access_key`.")
        }
        try self.init(id: id, secret: secret, token: value("aws_session_token") ?? value("aws_security_token"))
    }

    init(id: String, secret: String, token: String?) throws {
        // Both become a part of a header.
        guard (id + (token ?? "")).utf8.allSatisfy({ $0 > 32 }) else {
            throw ArchiveError("The id or the session token of the key for S3 has a blank or a control character.")
        }
        (self.id, self.secret, self.token) = (id, secret, token)
    }
}
