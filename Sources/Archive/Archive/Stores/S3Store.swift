// An archive in a bucket of S3, or of a store that imitates it.

internal import ApusConfiguration

struct S3Store: ObjectStore {
    /// The words with which stores refuse to change a locked object.
    private static let lockRefusals = ["objectlock", "wormprotected", "immutable", "retentionpolicy", "legalhold"]

    private let bucket: S3Bucket
    private let prefix: String
    private var uploadHeaders = ["content-type": "application/octet-stream"]

    init(bucket: String, prefix: String, _ settings: ArchiveSettings, attemptCount: Int) throws {
        (self.bucket, self.prefix) = (try S3Bucket(bucket, settings, attemptCount: attemptCount), prefix)
        let (method, key) = (settings.serverSideEncryption, settings.kmsKeyID)
        guard method != "AES256" || key.isEmpty else {
            throw ArchiveError("archive-kms-key-id needs archive-server-side-encryption aws:kms or aws:kms:dsse.")
        }
        if !(method + key).isEmpty {
            uploadHeaders["x-amz-server-side-encryption"] = method.isEmpty ? "aws:kms" : method
        }
        if !key.isEmpty { uploadHeaders["x-amz-server-side-encryption-aws-kms-key-id"] = key }
    }

    /// Some stores ignore or reject the condition. There, two nodes can both create an object at the same moment.
    func put(_ name: String, _ object: Blob, replaces: Bool) throws -> Bool {
        guard try replaces || get(name) == nil else { return false }
        var headers = uploadHeaders.merging(object.withBytes(HTTPRequest.checksumHeader)) { $1 }
        headers["if-none-match"] = replaces ? nil : "*"
        let response = try bucket.send("PUT", key: prefix + name, headers: headers, body: object)
        if !replaces, [304, 409, 412].contains(response.status) { return false }
        if !replaces, [400, 501].contains(response.status) { return try put(name, object, replaces: true) }
        // The reply to an earlier upload of this object was lost, and a lock protects it already.
        if !response.isSuccess, ObjectName(name) != nil, response.mentions(Self.lockRefusals), try get(name) != nil {
            return true
        }
        guard response.isSuccess else { throw failure("PUT", name, response) }
        return true
    }

    func get(_ name: String) throws -> Blob? {
        let response = try bucket.send("GET", key: prefix + name)
        if response.isSuccess { return response.body }
        if isMissing(name, response) { return nil }
        throw failure("GET", name, response)
    }

    func list(_ folder: String, after: String, _ visit: (String) throws -> Bool) throws {
        var position = after.isEmpty ? [:] : ["start-after": prefix + after]
        while true {
            let page = try page(startingWith: folder + "/", position)
            for name in page.names where after.utf8.lexicographicallyPrecedes(name.utf8) {
                guard try visit(name) else { return }
            }
            // In a bucket with versions, a page can be empty, so its last name cannot replace the token.
            guard let next = page.next else { return }
            position = ["continuation-token": next]
        }
    }

    func remove(_ name: String) throws {
        let response = try bucket.send("DELETE", key: prefix + name)
        guard
            response.isSuccess || response.status == 404 && isMissing(name, response)
                || response.mentions(Self.lockRefusals)
        else {
            throw failure("DELETE", name, response)
        }
    }

    private func page(startingWith start: String, _ options: [String: String]) throws -> (
        names: [String], next: String?
    ) {
        let response = try bucket.send(
            "GET",
            query: options.merging(["list-type": "2", "prefix": prefix + start]) { $1 }
        )
        guard response.code != "NoSuchKey" else {
            throw ArchiveError(
                "\(bucket.endpoint) cannot be listed. If its host names the bucket, write \(Endpoint.bucketPlaceholder) there."
            )
        }
        guard response.isSuccess else { throw failure("LIST", start, response) }
        let page = XMLElements(response.body.array)
        let (isTruncated, next) = (page["IsTruncated"].first == "true", page["NextContinuationToken"].first ?? "")
        guard !page["/ListBucketResult"].isEmpty, !isTruncated || !next.isEmpty && next != options["continuation-token"]
        else {
            throw ArchiveError("\(bucket.endpoint) does not answer with a whole list of objects. Is it an S3 store?")
        }
        // Stores escape unusual characters in different ways, so only the slashes of the prefix are counted.
        let slash = UInt8(ascii: "/")
        let depth = prefix.utf8.count { $0 == slash }
        let names = page["Key"].compactMap {
            Array($0.utf8).split(separator: slash, maxSplits: depth, omittingEmptySubsequences: false).last
        }
        return (names.map { String(decoding: $0, as: UTF8.self) }, isTruncated ? next : nil)
    }

    /// Only NoSuchKey proves a miss, and a list decides other cases. MinIO answers 404 for an object whose KMS key is gone.
    /// Ceph denies access to a missing object if the right to list is bound to a prefix.
    private func isMissing(_ name: String, _ response: HTTPResponse) -> Bool {
        if response.status == 404, response.code == "NoSuchKey" { return true }
        guard response.status == 404 || response.code == "AccessDenied",
            let page = try? page(startingWith: name, ["max-keys": "1"])
        else { return false }
        return page.names.first.map { $0 != name } ?? (page.next == nil)
    }

    private func failure(_ action: String, _ name: String, _ response: HTTPResponse) -> ArchiveError {
        let key = String((prefix + name).filter { $0 >= " " })
        return ArchiveError("\(action) of \(key) at \(bucket.endpoint) has failed: \(response.reason)")
    }
}
