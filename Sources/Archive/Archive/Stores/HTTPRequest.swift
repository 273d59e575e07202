// A request to a service of AWS, and its signature.

internal import ApusProtocol
internal import ApusSystem
internal import CApusOpenSSL

struct HTTPRequest {
    let method: String
    let endpoint: Endpoint
    /// The part of the URL after the path of the endpoint and a slash. It is not encoded yet.
    var path = ""
    var query: [String: String] = [:]
    /// The names are in lower case.
    var headers: [String: String] = [:]
    var body: Blob?

    var url: String {
        "\(endpoint.scheme)://\(endpoint.host)\(fullPath)" + (query.isEmpty ? "" : "?" + Self.form(query))
    }

    private var fullPath: String { endpoint.path + "/" + Self.encoded(path, keeping: "/") }

    /// libcurl could sign, too, but its versions differ in how they encode the path and the query.
    ///
    /// - Source: AWS Signature Version 4, for S3.
    mutating func sign(with credentials: S3Credentials, region: String, at time: WallTime) throws {
        let stamp = String(time.description.prefix { $0 != "." }.filter { !"-:".contains($0) }) + "Z"
        let scope = [String(stamp.prefix(8)), region, "s3", "aws4_request"]
        let digest = try (body ?? Blob([])).withBytes(Self.sha256).hexText
        headers["host"] = endpoint.host
        headers["x-amz-date"] = stamp
        headers["x-amz-content-sha256"] = digest
        headers["x-amz-security-token"] = credentials.token
        let sorted = headers.sorted { $0.key < $1.key }
        let (names, lines) = (sorted.map(\.key).joined(separator: ";"), sorted.map { "\($0):\($1)\n" }.joined())
        let canonical = [method, fullPath, Self.form(query), lines, names, digest].joined(separator: "\n")
        let (algorithm, scopeText) = ("AWS4-HMAC-SHA256", scope.joined(separator: "/"))
        let text = "\(algorithm)\n\(stamp)\n\(scopeText)\n\(Array(canonical.utf8).withBytes(Self.sha256).hexText)"
        var code = Array("AWS4\(credentials.secret)".utf8)
        for part in scope + [text] {
            guard let next = Array(part.utf8).withBytes({ MessageAuthenticator(key: code)?.code(of: [], $0) }) else {
                throw ArchiveError("OpenSSL has failed.")
            }
            code = next
        }
        headers["authorization"] =
            "\(algorithm) Credential=\(credentials.id)/\(scopeText), SignedHeaders=\(names), Signature=\(code.hexText)"
    }

    /// Returns the header that Object Lock demands. All stores know MD5, but OpenSSL lacks it in FIPS mode.
    static func checksumHeader(of bytes: Bytes) -> [String: String] {
        var md5 = [UInt8](repeating: 0, count: 16)
        let hasMD5 = unsafe EVP_Digest(bytes.base, bytes.count, &md5, nil, EVP_md5(), nil) == 1
        let digest = hasMD5 ? md5 : sha256(bytes)
        var base64 = [UInt8](repeating: 0, count: 2 * digest.count)
        let count = unsafe EVP_EncodeBlock(&base64, digest, Int32(digest.count))
        return [hasMD5 ? "content-md5" : "x-amz-checksum-sha256": Array(base64.prefix(Int(count))).text]
    }

    /// Returns the fields sorted and encoded, for a query or the body of a POST.
    static func form(_ fields: [String: String]) -> String {
        fields.sorted { $0.key < $1.key }.map { "\($0)=\(encoded($1))" }.joined(separator: "&")
    }

    static func encoded(_ text: String, keeping: String = "") -> String {
        let plain = "-._~" + keeping
        return text.utf8.map { byte -> String in
            let character = Character(Unicode.Scalar(byte))
            return byte < 128 && (character.isLetter || character.isNumber || plain.contains(character))
                ? "\(character)" : "%" + [byte].hexText.uppercased()
        }.joined()
    }

    private static func sha256(_ bytes: Bytes) -> [UInt8] {
        var digest = [UInt8](repeating: 0, count: 32)
        unsafe apus_sha256(bytes.base, bytes.count, &digest)
        return digest
    }
}
