// Requests and responses as values.

internal import ApusSystem
internal import FoundationEssentials

struct HTTPRequest: Sendable {
    /// The headers that are read.
    enum Header: String, CaseIterable {
        case authorization, cookie, host, origin
        case contentLength = "content-length"
        case contentType = "content-type"
        case fetchSite = "sec-fetch-site"
        case proof = "x-apus-proof"
    }

    let method: String
    /// Without the query.
    let path: String
    let headers: [Header: String]
    var body: [UInt8] = []
    let peer: SocketAddress
    let local: SocketAddress
    let isEncrypted: Bool
    /// Whether the peer has shown a valid certificate.
    let isCertified: Bool

    func cookie(named name: String) -> String? {
        let pairs = (headers[.cookie] ?? "").split { $0 == ";" || $0 == " " }
        return pairs.first { $0.hasPrefix(name + "=") }.map { String($0.dropFirst(name.count + 1)) }
    }

    func json<Value: Decodable>(as type: Value.Type = Value.self) throws(HTTPError) -> Value {
        guard let value = try? JSONDecoder().decode(type, from: Data(body)) else {
            throw HTTPError(.badRequest, "The body is not the JSON that \(path) expects.")
        }
        return value
    }
}

struct HTTPResponse: Sendable {
    enum Status: UInt32 {
        case ok = 200
        case badRequest = 400
        case unauthorized = 401
        case forbidden = 403
        case notFound = 404
        case methodNotAllowed = 405
        case conflict = 409
        case contentTooLarge = 413
        case tooManyRequests = 429
        case badGateway = 502
        case unavailable = 503
        case gatewayTimeout = 504
    }

    /// The pages load nothing from elsewhere, run no inline script, turn no text into markup, and are not framed.
    private static let commonHeaders = [
        "Content-Security-Policy": "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; "
            + "connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; "
            + "require-trusted-types-for 'script'; trusted-types 'none'",
        "Cross-Origin-Opener-Policy": "same-origin",
        "Cross-Origin-Resource-Policy": "same-origin",
        "X-Content-Type-Options": "nosniff",
        "Referrer-Policy": "same-origin",
        "Cache-Control": "no-store",
    ]

    let status: Status
    var headers = commonHeaders
    let body: [UInt8]

    init(_ status: Status = .ok, type: String, body: [UInt8]) {
        (self.status, self.body) = (status, body)
        headers["Content-Type"] = type
    }

    init(_ status: Status, _ sentence: String) {
        self.init(status, type: "text/plain; charset=utf-8", body: Array((sentence + "\n").utf8))
    }

    init(json value: some Encodable) throws {
        self.init(type: "application/json", body: Array(try JSONEncoder().encode(value)))
    }
}

/// A refusal, with one sentence for the person who reads it.
struct HTTPError: Error {
    let response: HTTPResponse

    init(_ status: HTTPResponse.Status, _ sentence: String) { response = HTTPResponse(status, sentence) }
}
