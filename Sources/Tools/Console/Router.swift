// Lists all paths of the HTTP port, and the checks that come before each.

internal import ApusAdmin
internal import ApusLink
internal import ApusServer
internal import ApusSystem

/// Thread: any.
final class Router: HTTPService {
    private let node: Node
    private let sessions = SessionTable()
    private let actions: ActionDesk

    init(_ node: Node) { (self.node, actions) = (node, ActionDesk(node.lifecycle)) }

    func tick() { sessions.expire(at: Clock.coarseMonotonicMilliseconds()) }

    func handling(of request: HTTPRequest) -> HTTPHandling {
        do throws(HTTPError) {
            let isCall = request.path.hasPrefix("/api/")
            guard isCall ? request.method == "POST" : ["GET", "HEAD"].contains(request.method) else {
                var response = HTTPResponse(.methodNotAllowed, "This path does not take this method.")
                response.headers["Allow"] = isCall ? "POST" : "GET, HEAD"
                return .now(response)
            }
            // The probes reveal one bit each, to anyone.
            if request.path == "/healthz" { return .now(probe(node.workersRespond, failure: "stuck")) }
            if request.path == "/readyz" { return .now(probe(node.isReady, failure: "not ready")) }
            if request.path == "/writable" { return .now(probe(node.isWritable, failure: "not writable")) }

            let gate = Gate(node, request)
            try gate.checkPeer()
            try gate.checkHost()
            guard isCall || request.path == "/metrics" else { return .now(try WebPages.response(for: request.path)) }
            try gate.checkOrigin()
            return .later { [self] in isCall ? Self.catching { try call(request) } : metrics(request) }
        } catch {
            return .now(error.response)
        }
    }

    private func probe(_ isGood: Bool, failure: String) -> HTTPResponse {
        isGood ? HTTPResponse(.ok, "ok") : HTTPResponse(.unavailable, failure)
    }

    private func metrics(_ request: HTTPRequest) -> HTTPResponse {
        var response = Self.catching {
            let login = try request.headers[.authorization].map(Login.init(basic:)) ?? Login(anonymousAt: node)
            let text = try Visitor(node, login, request).logIn().call("METRICS").bytes ?? []
            return HTTPResponse(type: "text/plain; version=0.0.4; charset=utf-8", body: text)
        }
        if response.status == .unauthorized {
            response.headers["WWW-Authenticate"] = #"Basic realm="Apus", charset="UTF-8""#
        }
        return response
    }

    private func call(_ request: HTTPRequest) throws -> HTTPResponse {
        if request.path == "/api/login" {
            let login = try request.json(as: Login.Form.self).login ?? Login(anonymousAt: node)
            _ = try Visitor(node, login, request).logIn()
            return try sessions.open(for: login, request)
        }
        let session = try sessions.session(of: request, at: node)
        let visitor = Visitor(node, session.login, request)
        return switch request.path {
        case "/api/logout": sessions.close(session, request)
        case "/api/session": try HTTPResponse(json: visitor.introduction)
        case "/api/run": try HTTPResponse(json: request.json(as: CommandBatch.self).run(as: visitor))
        case "/api/overview": try HTTPResponse(json: session.watch(as: visitor) { try Overview($0, request.json()) })
        case "/api/heat": try HTTPResponse(json: request.json(as: HeatQuery.self).weights(in: visitor.cluster()))
        case "/api/plan": try HTTPResponse(json: actions.plan(request.json(), as: visitor, in: session))
        case "/api/apply": try HTTPResponse(json: actions.apply(request.json(), in: session))
        case "/api/job": try HTTPResponse(json: session.job?.report)
        default: throw HTTPError(.notFound, "There is no such call.")
        }
    }

    private static func catching(_ body: () throws -> HTTPResponse) -> HTTPResponse {
        do { return try body() } catch let error as HTTPError { return error.response } catch {
            return HTTPResponse((error as? AdminError)?.cause == .access ? .forbidden : .badGateway, "\(error)")
        }
    }
}
