// The response of a service of AWS, and the meaning of its errors.

internal import ApusProtocol

struct HTTPResponse {
    private static let transientCodes = [
        "RequestTimeout", "ConditionalRequestConflict", "OperationAborted", "BadDigest", "Throttling",
        "IDPCommunicationError",
    ]

    /// 0 if no whole response has arrived.
    let status: Int
    let body: Blob
    private let head: [UInt8]
    private let failure: String?
    private let error: XMLElements

    init(status: Int, head: [UInt8], body: Blob, failure: String?) {
        (self.status, self.head, self.body, self.failure) = (failure == nil ? status : 0, head, body, failure)
        error = XMLElements(status < 300 || failure != nil ? [] : body.withBytes { $0[0..<min($0.count, 16384)].array })
    }

    var isSuccess: Bool { (200..<300).contains(status) }
    var code: String { error["Code"].first ?? "" }

    /// Whether the same request may succeed in a moment.
    var isTransient: Bool {
        [0, 408, 429].contains(status) || status >= 500 && status != 501 || Self.transientCodes.contains(code)
    }

    /// The clock of the server, in Unix milliseconds.
    var date: Int64? { header("date").flatMap { WallTime($0, now: 0)?.milliseconds } }

    /// One line for an operator.
    var reason: String {
        var parts = [failure ?? (["\(status)"] + error["Code"] + error["Message"]).joined(separator: " ")]
        if let region = header("x-amz-bucket-region") ?? error["Region"].first {
            parts.append("(the store names the region \(region))")
        }
        if let endpoint = error["Endpoint"].first { parts.append("(the store names the endpoint \(endpoint))") }
        return parts.map { String($0.prefix(300).filter { $0 >= " " }) }.joined(separator: " ")
    }

    /// Whether the error has one of these phrases, if only its letters count, in lower case.
    func mentions(_ phrases: [String]) -> Bool {
        let letters = Array((error["Code"] + error["Message"]).joined().lowercased().filter(\.isLetter).utf8)
        return phrases.contains { phrase in letters.indices.contains { letters[$0...].starts(with: phrase.utf8) } }
    }

    /// The headers of a proxy come before those of the server.
    private func header(_ name: String) -> String? {
        head.text.split(whereSeparator: \.isNewline).last { $0.lowercased().hasPrefix(name + ":") }
            .map { $0.dropFirst(name.count + 1).withoutOuterSpace }
    }
}
