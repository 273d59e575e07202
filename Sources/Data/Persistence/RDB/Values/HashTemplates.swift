// Reads the compact hashes of Redis 8.10, which share their field names, as plain hashes.
//
//     a template in a file      id; count; the names
//     a hash in a file          a listpack of the id and the values, or the id and the values
//     a hash in a payload       names; a listpack of any id and the values, or the values
//     names                     0 and a listpack, or 1, a count and the names

internal import ApusKeyspace
internal import ApusProtocol

/// The templates that a file has defined so far.
struct HashTemplates {
    private var names: [UInt64: [[UInt8]]] = [:]

    mutating func read(from decoder: inout RDBDecoder) throws(RDBError) {
        let (start, id) = (decoder.offset, try decoder.readLength())
        guard names[id] == nil else { throw .invalidValue("the hash template \(id) is defined twice", offset: start) }
        let count = try decoder.readLength()
        names[id] = try decoder.readStrings(count)
    }

    func names(of id: UInt64, at offset: Int) throws(RDBError) -> [[UInt8]] {
        guard let found = names[id] else { throw .invalidValue("the hash template \(id) is missing", offset: offset) }
        return found
    }

    /// Reads a hash of a file, and returns it in the format of `RDBType.hash`, which is complete without the file.
    func expand(_ type: RDBType, from decoder: inout RDBDecoder) throws(RDBError) -> [UInt8] {
        let start = decoder.offset
        let fields: [[UInt8]]
        var values: [[UInt8]]
        if type == .hashWithTemplate {
            fields = try names(of: try decoder.readLength(), at: start)
            values = try decoder.readStrings(UInt64(fields.count))
        } else {
            values = try decoder.readListpackElements()
            guard !values.isEmpty, let id = UInt64(values.removeFirst().text) else {
                throw .brokenCollection(offset: start)
            }
            fields = try names(of: id, at: start)
        }
        guard values.count == fields.count else { throw .brokenCollection(offset: start) }
        var encoder = RDBEncoder(compresses: false)
        encoder.write(length: UInt64(fields.count))
        for (field, value) in zip(fields, values) {
            field.withBytes { encoder.write(string: $0) }
            value.withBytes { encoder.write(string: $0) }
        }
        return encoder.bytes
    }
}

extension RDBDecoder {
    /// Reads a compact hash of a payload.
    mutating func readNamesAndValues(of type: RDBType, into hash: HashValue) throws(RDBError) {
        let start = offset
        let fields =
            switch try readLength() {
            case 0: try readListpackElements()
            case 1: try readStrings(try readLength())
            case let form: throw RDBError.invalidValue("the form \(form) of field names is unknown", offset: start)
            }
        let values =
            type == .hashWithNames ? try readStrings(UInt64(fields.count))[...] : try readListpackElements().dropFirst()
        hash.prepare(for: fields.count)
        guard values.count == fields.count,
            zip(fields, values).allSatisfy({ field, value in
                field.withBytes { field in value.withBytes { hash.load(field, $0) } }
            })
        else { throw .brokenCollection(offset: start) }
    }

    /// Reads a string with a listpack, and returns its elements as texts.
    mutating func readListpackElements() throws(RDBError) -> [[UInt8]] {
        let start = offset
        var elements: [[UInt8]] = []
        try readString().withBytes { (bytes) throws(RDBError) in
            guard Listpack.isValid(bytes) else { throw .brokenCollection(offset: start) }
            Listpack.forEachElement(of: bytes) { element in elements.append(element.withBytes { $0.array }) }
        }
        return elements
    }

    fileprivate mutating func readStrings(_ count: UInt64) throws(RDBError) -> [[UInt8]] {
        var strings: [[UInt8]] = []
        for _ in 0..<count { strings.append(try readString().array) }
        return strings
    }
}
