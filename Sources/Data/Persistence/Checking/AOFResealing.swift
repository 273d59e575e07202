// Gives an append-only file new checksums after an operator has edited it.

public import ApusProtocol

public enum AOFResealing {
    /// Returns the new content. It has no `AOFPosition`, because replicas do not have the edited history.
    ///
    /// - Parameter start: where the commands begin, after an RDB file.
    public static func reseal(_ file: Bytes, from start: Int) throws(AOFError) -> [UInt8] {
        var (output, scanner) = (file[0..<start].array, AOFScanner())
        var (block, logOffset) = (AOFBlock?.none, Int64(0))
        scanner.offset = start
        while case let offset = scanner.offset, offset < file.count {
            do throws(AOFSyntaxError) {
                guard try scanner.skip(file) else { throw .missingLineEnd }
            } catch {
                throw AOFError(.syntax(error), at: offset)
            }
            let item = file[offset..<scanner.offset]
            if item[0] == UInt8(ascii: "#") { try AOFFormat.check(item, at: offset) }
            if item.hasPrefix(AOFBlock.endPrefix) {
                logOffset = AOFBlock.numbers(in: item)?.logOffset ?? logOffset
                output += block.take()?.end(logOffset: logOffset) ?? []
            } else if item.isEqual(to: AOFBlock.begin) {
                output += (exchange(&block, with: AOFBlock())?.end(logOffset: logOffset) ?? []) + AOFBlock.begin
            } else if AOFPosition(item) == nil {
                block?.update(with: item)
                output += item.array
            }
        }
        return output + (block?.end(logOffset: logOffset) ?? [])
    }
}
