// The URL of a service or of a bucket.

internal import ApusConfiguration

struct Endpoint: CustomStringConvertible, Hashable {
    static let bucketPlaceholder = "{bucket}"
    /// The domains of the partitions of AWS, by the start of a region's name.
    private static let domains = [
        "cn-": "amazonaws.com.cn", "eusc-": "amazonaws.eu", "us-iso-": "c2s.ic.gov", "us-isob-": "sc2s.sgov.gov",
        "eu-isoe-": "cloud.adc-e.uk", "us-isof-": "csp.hci.ic.gov",
    ]

    let scheme: String
    /// Includes the port, unless it is the default port of the scheme.
    private(set) var host: String
    /// Is encoded, and does not end with a slash.
    private(set) var path = ""

    init(_ url: String) throws {
        if let fault = ArchiveLocation.fault(ofEndpoint: url) {
            throw ArchiveError("The endpoint is invalid: \(fault).")
        }
        let parts = url.split(separator: "/").map(String.init)
        guard parts.count >= 2 else { throw ArchiveError("The endpoint is invalid: it has no host.") }
        scheme = String(parts[0].dropLast())
        let port = scheme == "https" ? ":443" : ":80"
        host = String(parts[1].dropLast(parts[1].hasSuffix(port) ? port.count : 0))
        path = parts.dropFirst(2).map { "/" + HTTPRequest.encoded($0, keeping: "%") }.joined()
    }

    /// The usual STS of GovCloud has FIPS.
    init(ofAWS service: String, region: String, usesFIPS: Bool = false) {
        let suffix = usesFIPS && !(service == "sts" && region.hasPrefix("us-gov-")) ? "-fips" : ""
        scheme = "https"
        host =
            "\(service)\(suffix).\(region).\(Self.domains.first { region.hasPrefix($0.key) }?.value ?? "amazonaws.com")"
    }

    var description: String { "\(scheme)://\(host)\(path)" }

    /// Whether the host is an IP address, in which no bucket can stand.
    var isNumeric: Bool { host.hasPrefix("[") || !host.contains(where: \.isLetter) }
    var hasPlaceholder: Bool { labels.contains(Self.bucketPlaceholder) }

    private var labels: [String] { host.split(separator: ".").map(String.init) }

    func withBucket(inPath bucket: String) -> Endpoint {
        var result = self
        result.path += "/" + bucket
        return result
    }

    func withBucket(inHost bucket: String) -> Endpoint {
        var result = self
        result.host =
            hasPlaceholder
            ? labels.map { $0 == Self.bucketPlaceholder ? bucket : $0 }.joined(separator: ".") : "\(bucket).\(host)"
        return result
    }
}
