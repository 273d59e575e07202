// The kinds of values for a cluster: announced addresses and names, the availability zone, and seeds.

internal import ApusCluster

extension Kind where Value == [SeedNode] {
    /// Any number of `host:port[@bus-port]`. A single empty argument means no seeds.
    static var seeds: Kind {
        Kind(
            several: { (arguments, _) throws(Refusal) in
                if arguments == [[]] { return [] }
                var seeds: [SeedNode] = []
                for argument in arguments {
                    guard let seed = SeedNode(String(decoding: argument, as: UTF8.self)) else {
                        throw Refusal("A seed is host:port or host:port@bus-port, with an IPv6 address in brackets")
                    }
                    seeds.append(seed)
                }
                return seeds
            },
            show: { Array($0.map(\.description).joined(separator: " ").utf8) },
            lines: { seeds, standard in
                let text = seeds.isEmpty ? "\"\"" : seeds.map(\.description).joined(separator: " ")
                return [Directive.Line(text: Array(text.utf8), isDefault: seeds == standard)]
            }
        )
    }
}

extension Kind where Value == String {
    /// An IPv6 address if `ipv6` is true, else an IPv4 address. The empty string is also valid.
    static func address(ipv6: Bool) -> Kind {
        text { text in
            let isLiteral = IPAddress.canonical(text) != nil && IPAddress.isIPv6(text) == ipv6
            return text.isEmpty || isLiteral ? nil : "Invalid \(ipv6 ? "IPv6" : "IPv4") address"
        }
    }

    /// The address that the node announces to other nodes. It must fit into a packet and into a line of nodes.conf.
    static var nodeAddress: Kind {
        text { AnnouncedText.isAddress($0) ? nil : "Announced address contained invalid character or is too long" }
    }

    /// A name for humans, which must fit into a line of nodes.conf.
    static var nodename: Kind {
        text { AnnouncedText.isName($0) ? nil : "Announced human node name contained invalid character" }
    }

    static var sentinelName: Kind {
        text(whenEmpty: .value) { AnnouncedText.isName($0) ? nil : "The name contains an invalid character" }
    }

    static var availabilityZone: Kind {
        text { AnnouncedText.isName($0) ? nil : "Availability zone contained invalid character" }
    }
}
