// The sessions of the console.
//
// A request needs two secrets. The cookie is hidden from scripts, but browsers also send it to the other ports of the
// host. The proof is stored by the page, where no other origin can read it.

internal import ApusServer
internal import Synchronization

/// Thread: any.
final class SessionTable: Sendable {
    private let sessions = Mutex<[String: ConsoleSession]>([:])

    /// A further session displaces the idlest one of the user who has the most.
    private static let capacity = 64

    /// Returns the response that gives the browser a new session. A node must have accepted `login`.
    func open(for login: Login, _ request: HTTPRequest) throws -> HTTPResponse {
        let session = ConsoleSession(login)
        sessions.withLock { sessions in
            if sessions.count >= Self.capacity {
                let most = Dictionary(grouping: sessions.values, by: \.login.user).values.max { $0.count < $1.count }
                if let idlest = most?.min(by: { $0.usedAt < $1.usedAt }) { sessions[idlest.cookie] = nil }
            }
            sessions[session.cookie] = session
        }
        var response = try HTTPResponse(json: ["proof": session.proof])
        response.headers["Set-Cookie"] = Self.cookie(session.cookie, for: request)
        return response
    }

    /// Returns the session of a request. It ends as soon as its user is deleted, disabled, or has another password.
    func session(of request: HTTPRequest, at node: Node) throws(HTTPError) -> ConsoleSession {
        let ended = HTTPError(.unauthorized, "The session has ended. Log in again.")
        guard let cookie = request.cookie(named: Self.cookieName(for: request)),
            let session = sessions.withLock({ $0[cookie] }), session.isProved(by: request.headers[.proof] ?? "")
        else { throw ended }
        guard node.stillAccepts(user: session.login.user, password: session.login.password) else {
            sessions.withLock { $0[cookie] = nil }
            throw ended
        }
        session.noteUse()
        return session
    }

    func close(_ session: ConsoleSession, _ request: HTTPRequest) -> HTTPResponse {
        sessions.withLock { $0[session.cookie] = nil }
        var response = HTTPResponse(type: "application/json", body: Array("{}".utf8))
        response.headers["Set-Cookie"] = Self.cookie("", for: request) + "; Max-Age=0"
        return response
    }

    func expire(at now: Int64) {
        sessions.withLock { sessions in
            sessions = sessions.filter { !$1.hasExpired(at: now) }
            for session in sessions.values { session.disconnectIfIdle(at: now) }
        }
    }

    /// Several nodes of one host must not overwrite each other's cookies.
    private static func cookieName(for request: HTTPRequest) -> String { "apus-\(request.authority.port)" }

    private static func cookie(_ value: String, for request: HTTPRequest) -> String {
        let isSecure = request.isEncrypted || request.headers[.origin]?.hasPrefix("https:") == true
        return "\(cookieName(for: request))=\(value); HttpOnly; SameSite=Strict" + (isSecure ? "; Secure" : "")
    }
}
