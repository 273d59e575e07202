// A safe interface to libmicrohttpd, which does all parsing and framing. A connection is named by its descriptor.

internal import ApusSystem
internal import CApusHTTP

/// Receives the events of `HTTPDaemon.run`.
protocol HTTPDaemonDelegate: AnyObject {
    /// Returns a response if the request is refused without reading its body.
    func requestDidBegin(on file: Int32, method: String, path: String, headers: [HTTPRequest.Header: String])
        -> HTTPResponse?
    /// Returns false to close the connection.
    func request(on file: Int32, didContinueWith bytes: [UInt8]) -> Bool
    /// Returns nil if the response is given later, to `HTTPDaemon.respond`.
    func response(on file: Int32) -> HTTPResponse?
    func requestDidEnd(on file: Int32)
    func connectionWillClose(_ file: Int32)
}

/// Memory: lives until the process ends, and so does its delegate. Thread: one.
@safe
final class HTTPDaemon {
    var delegate: (any HTTPDaemonDelegate)?
    private var handle: OpaquePointer!
    /// The library neither closes nor frees a suspended exchange.
    private var suspended: [Int32: OpaquePointer] = unsafe [:]
    private var lateResponses: [Int32: HTTPResponse] = [:]

    init(headerByteCount: Int) throws(StartFailure) {
        if let reason = unsafe apus_http_load() {
            let reason = unsafe String(cString: reason)
            throw StartFailure("'http-port' needs the library libmicrohttpd: \(reason)", isForTerminal: true)
        }
        let callbacks = UnsafeMutablePointer<ApusHTTPCallbacks>.allocate(capacity: 1)
        unsafe callbacks.initialize(
            to: ApusHTTPCallbacks(
                context: Unmanaged.passRetained(self).toOpaque(),
                begin: {
                    unsafe HTTPDaemon.at($0).begin($1, $2, method: String(cString: $3), path: String(cString: $4))
                },
                receive: { context, file, start, count in
                    let bytes = unsafe Array(UnsafeRawBufferPointer(start: start, count: count))
                    return unsafe HTTPDaemon.at(context).delegate?.request(on: file, didContinueWith: bytes) ?? false
                },
                answer: { unsafe HTTPDaemon.at($0).answer($1, $2) },
                finish: { unsafe HTTPDaemon.at($0).finish($1) },
                close: { unsafe HTTPDaemon.at($0).delegate?.connectionWillClose($1) }
            )
        )
        unsafe handle = apus_http_start(callbacks, headerByteCount)
        guard unsafe handle != nil else { throw StartFailure("Cannot start the HTTP port.", isForTerminal: true) }
    }

    /// A descriptor that is readable when `run` has work.
    var file: Int32 { unsafe apus_http_file(handle) }

    /// Takes over a socket. After a failure, it is closed.
    func add(_ file: Int32) -> Bool { unsafe apus_http_add(handle, file) }

    /// Works without waiting, and returns whether more work is left.
    func run() -> Bool { unsafe apus_http_run(handle) }

    /// Gives the response that the delegate has put off. `run` sends it.
    func respond(on file: Int32, with response: HTTPResponse) {
        guard let exchange = unsafe suspended.removeValue(forKey: file) else { return }
        lateResponses[file] = response
        unsafe apus_http_resume(exchange)
    }

    private static func at(_ context: UnsafeMutableRawPointer) -> HTTPDaemon {
        unsafe Unmanaged.fromOpaque(context).takeUnretainedValue()
    }

    private func begin(_ file: Int32, _ exchange: OpaquePointer, method: String, path: String) -> Bool {
        var headers: [HTTPRequest.Header: String] = [:]
        for header in HTTPRequest.Header.allCases {
            if let value = unsafe apus_http_header(exchange, header.rawValue) {
                headers[header] = unsafe String(cString: value)
            }
        }
        guard let refusal = delegate?.requestDidBegin(on: file, method: method, path: path, headers: headers) else {
            return true
        }
        return unsafe queue(refusal, exchange)
    }

    private func answer(_ file: Int32, _ exchange: OpaquePointer) -> Bool {
        if let response = lateResponses.removeValue(forKey: file) ?? delegate?.response(on: file) {
            return unsafe queue(response, exchange)
        }
        unsafe suspended[file] = exchange
        unsafe apus_http_suspend(exchange)
        return true
    }

    private func finish(_ file: Int32) {
        lateResponses[file] = nil
        delegate?.requestDidEnd(on: file)
    }

    private func queue(_ response: HTTPResponse, _ exchange: OpaquePointer) -> Bool {
        let headers = response.headers.map { "\($0)\0\($1)\0" }.joined()
        return unsafe apus_http_respond(exchange, response.status.rawValue, headers, response.body, response.body.count)
    }
}
