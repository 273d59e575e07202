// Sends HTTP requests through libcurl, and repeats those that fail in a way that may pass.

internal import ApusProtocol
internal import ApusSystem
internal import CApusCurl
internal import Glibc
internal import Synchronization

/// Thread: any, and several at once.
final class HTTPClient: Sendable {
    /// Attempts that run into timeouts use up this time, so that a silent server is reported soon.
    private static let millisecondsPerAttempt: Int64 = 8000

    private let attemptCount: Int
    private let authoritiesFile: String?
    private let idleSessions = Mutex<[CurlSession]>([])

    /// - Parameter authoritiesFile: nil for the authorities of the system.
    init(attemptCount: Int, authoritiesFile: String?) {
        (self.attemptCount, self.authoritiesFile) = (attemptCount, authoritiesFile)
    }

    /// Returns the response to the last attempt.
    func send(_ request: HTTPRequest) throws -> HTTPResponse {
        let session = try idleSessions.withLock { $0.popLast() } ?? CurlSession()
        defer { idleSessions.withLock { $0.append(session) } }
        let deadline = Clock.bootMilliseconds() + Int64(attemptCount) * Self.millisecondsPerAttempt
        var response = try session.send(request, authoritiesFile: authoritiesFile)
        for attempt in 1..<max(1, attemptCount) {
            guard response.isTransient, Clock.bootMilliseconds() < deadline else { break }
            // The pause doubles from 100 ms. Its random part keeps the nodes from returning together.
            for _ in 0..<1 << min(attempt, 6) where !Lifecycle.hasEndedForThisThread {
                usleep(.random(in: 50_000...60_000))
            }
            guard !Lifecycle.hasEndedForThisThread else { break }
            response = try session.send(request, authoritiesFile: authoritiesFile)
        }
        return response
    }
}

/// Memory: owns its handle. Thread: one at a time.
@safe
private final class CurlSession: @unchecked Sendable {
    private static let loadingFailure = unsafe apus_curl_load().map { unsafe String(cString: $0) }
    private let handle: UnsafeMutableRawPointer

    init() throws {
        guard Self.loadingFailure == nil, let handle = unsafe apus_curl_open() else {
            throw ArchiveError("S3 needs the library libcurl4: \(Self.loadingFailure ?? "it has no memory")")
        }
        unsafe self.handle = handle
    }

    deinit { unsafe apus_curl_close(handle) }

    func send(_ request: HTTPRequest, authoritiesFile: String?) throws -> HTTPResponse {
        let headers = request.headers.map { "\($0): \($1)\n" }.joined()
        let strings: [String?] = [request.method, request.url, headers, authoritiesFile]
        let texts = unsafe strings.map { unsafe $0.flatMap { unsafe strdup($0) } }
        defer { unsafe texts.forEach { unsafe free($0) } }
        let (head, content) = (try Blob(capacity: 1 << 17), try Blob())
        var response = unsafe ApusResponse()
        try (request.body ?? Blob([])).withBytes { body in
            _ = unsafe head.fill { headRoom, headCapacity in
                _ = unsafe content.fill { room, capacity in
                    var call = unsafe ApusRequest(
                        method: texts[0],
                        url: texts[1],
                        headers: texts[2],
                        authorities: texts[3],
                        body: request.body == nil ? nil : body.base,
                        body_count: body.count,
                        head_room: ApusRoom(bytes: headRoom, capacity: headCapacity),
                        body_room: ApusRoom(bytes: room, capacity: capacity),
                        is_cancelled: { Lifecycle.hasEndedForThisThread }
                    )
                    unsafe response = apus_curl_send(handle, &call)
                    return unsafe response.body_count
                }
                return unsafe response.head_count
            }
        }
        let failure = unsafe response.failure.map { unsafe String(cString: $0) }
        return HTTPResponse(status: unsafe response.status, head: head.array, body: content, failure: failure)
    }
}
