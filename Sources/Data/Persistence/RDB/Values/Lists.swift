// Encodes and decodes lists in RDB format. They are written as nodes, as in Redis 7. All older encodings are decoded.

internal import ApusKeyspace
internal import ApusProtocol

/// The encodings of a list node, with their numbers in the format.
private enum NodeContainer {
    static let element: UInt64 = 1
    static let listpack: UInt64 = 2
}

extension RDBEncoder {
    mutating func write(list: ListValue) {
        begin(listOf: list.nodeCount)
        list.forEachNode { write(node: $0) }
    }

    mutating func begin(listOf nodeCount: Int) {
        write(type: .listOfListpacks)
        write(length: UInt64(nodeCount))
    }

    mutating func write(node: ListNodeContent) {
        switch node {
        case .listpack(let pack):
            write(length: NodeContainer.listpack)
            write(listpack: pack)
        case .element(let bytes):
            write(length: NodeContainer.element)
            write(string: bytes)
        }
    }
}

extension RDBDecoder {
    /// Adds the elements of a value of `type` to `list`.
    mutating func readList(of type: RDBType, into list: ListValue) throws(RDBError) {
        let start = offset
        switch type {
        case .list:
            try repeatRead { (decoder) throws(RDBError) in
                try decoder.readString().withBytes { list.push($0, at: .tail) }
            }
        case .listAsZiplist: try readZiplist(into: list)
        case .listOfZiplists: try repeatRead { (decoder) throws(RDBError) in try decoder.readZiplist(into: list) }
        default: try repeatRead { (decoder) throws(RDBError) in try decoder.readNode(into: list) }
        }
        guard list.count > 0 else { throw .emptyCollection(offset: start) }
    }

    /// Reads a count and then calls `read` that many times.
    private mutating func repeatRead(_ read: (inout RDBDecoder) throws(RDBError) -> Void) throws(RDBError) {
        var left = try readLength()
        while left > 0 {
            try read(&self)
            left -= 1
        }
    }

    private mutating func readZiplist(into list: ListValue) throws(RDBError) {
        let start = offset
        try readString().withBytes { (bytes) throws(RDBError) in
            var reader = try ZiplistReader(bytes, at: start)
            while let element = try reader.next() { element.withBytes { list.push($0, at: .tail) } }
        }
    }

    private mutating func readNode(into list: ListValue) throws(RDBError) {
        let start = offset
        let container = try readLength()
        let isValid = try withString { content in
            guard container != NodeContainer.listpack else { return list.append(listpack: content) }
            guard container == NodeContainer.element, !content.isEmpty else { return false }
            list.push(content, at: .tail)
            return true
        }
        guard isValid else { throw .brokenCollection(offset: start) }
    }
}
