// Serves the files of Sources/C/CPages/web, which are part of the executable.

internal import CApusPages

enum WebPages {
    private static let types: [Substring: String] = [
        "html": "text/html; charset=utf-8", "css": "text/css; charset=utf-8", "js": "text/javascript; charset=utf-8",
        "svg": "image/svg+xml",
    ]

    static func response(for path: String) throws(HTTPError) -> HTTPResponse {
        let path = path == "/" ? "/index.html" : path
        var count = 0
        guard let start = unsafe apus_page(path, &count),
            let type = path.split(separator: ".").last.flatMap({ types[$0] })
        else { throw HTTPError(.notFound, "There is no such page.") }
        return HTTPResponse(type: type, body: unsafe Array(UnsafeRawBufferPointer(start: start, count: count)))
    }
}
