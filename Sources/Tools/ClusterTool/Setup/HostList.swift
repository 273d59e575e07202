// The host names and IP addresses of a command line, in the form that certificates and `http-hosts` need.

internal import ApusAdmin
internal import ApusCluster
internal import ApusSystem
internal import ArgumentParser

struct HostList {
    let hosts: Set<String>

    /// Debian's /etc/hosts gives this address to the machine's own name. No node announces it.
    private static let placeholderAddress = "127.0.1.1"

    /// Commas and spaces separate hosts. Ports, brackets and a final dot are dropped.
    init(_ texts: [String], option: String) throws(ValidationError) {
        var hosts: Set<String> = []
        for text in texts {
            let words = text.split { $0 == "," || $0 == " " }.map(String.init)
            for word in words.isEmpty ? [text] : words {
                guard let host = Self.host(in: word) else {
                    throw ValidationError("\(option) needs a host name or an IP address, and '\(word)' is neither.")
                }
                hosts.insert(host)
            }
        }
        self.hosts = hosts
    }

    /// The hosts that are neither addresses nor patterns, nor `localhost`.
    var names: [String] {
        hosts.filter { IPAddress.canonical($0) == nil && $0.first != "*" && $0 != "localhost" }.sorted()
    }

    /// Adds the addresses of the names, because redirections lead cluster clients to addresses. This asks the name server.
    func resolved() -> (hosts: Set<String>, unresolved: [String]) {
        let found = concurrently(names) { Socket.addresses(of: $0) }.map { result in
            ((try? result.get()) ?? []).compactMap(IPAddress.canonical).filter { $0 != Self.placeholderAddress }
        }
        return (hosts.union(found.joined()), zip(names, found).filter(\.1.isEmpty).map(\.0))
    }

    private static func host(in word: String) -> String? {
        if let address = IPAddress.canonical(word) { return address }
        let wildcard = word.hasPrefix("*.") ? "*." : ""
        guard !word.allSatisfy(\.isNumber), var host = NodeAddress(String(word.dropFirst(wildcard.count)))?.host
        else { return nil }
        if host.last == "." { host.removeLast() }
        if wildcard.isEmpty, let address = IPAddress.canonical(host) { return address }
        let labels = host.split(separator: ".", omittingEmptySubsequences: false)
        // A last label of digits is a mistyped address.
        guard host.count <= 253, !host.contains(where: ":%".contains), labels.last?.allSatisfy(\.isNumber) == false,
            labels.allSatisfy({ (1...63).contains($0.count) && $0.first != "-" })
        else { return nil }
        return wildcard + host.lowercased()
    }
}
