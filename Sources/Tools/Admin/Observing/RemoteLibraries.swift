// The function libraries of a node. They belong to no slot, so each primary needs all of them.

internal import ApusLink

enum RemoteLibraries {
    static let request: Request = ["FUNCTION", "LIST", "WITHCODE"]

    /// Returns the source of each library by its name. Servers before version 7 reply with an error, and have none.
    static func sources(in reply: Reply) -> [String: [UInt8]] {
        let pairs = reply.elements.map(\.fields).map {
            ($0["library_name"]?.text ?? "", $0["library_code"]?.bytes ?? [])
        }
        return Dictionary(pairs) { $1 }
    }
}
