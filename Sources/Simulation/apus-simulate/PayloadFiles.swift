// Extracts DUMP payloads from text files, as input for the fuzzer. For example, the sources of the Persistence tests
// contain values in all RDB formats.

import ApusProtocol
import Glibc

enum PayloadFiles {
    /// Returns the decoded bytes of each quoted hexadecimal string in the files of `folder` that has a valid DUMP
    /// checksum.
    static func payloads(inFolder folder: String) -> [[UInt8]] {
        names(in: folder).flatMap { payloads(in: "\(folder)/\($0)") }
    }

    /// The file names in `folder`. They are sorted, so that a seed has the same effect on all machines.
    private static func names(in folder: String) -> [String] {
        guard let directory = unsafe opendir(folder) else { return [] }
        defer { unsafe closedir(directory) }
        var names: [String] = []
        while let entry = unsafe readdir(directory) {
            unsafe withUnsafePointer(to: &entry.pointee.d_name) { name in
                names.append(unsafe String(cString: UnsafeRawPointer(name).assumingMemoryBound(to: CChar.self)))
            }
        }
        return names.sorted()
    }

    private static func payloads(in path: String) -> [[UInt8]] {
        text(of: path).split(separator: UInt8(ascii: "\"")).compactMap { bytes(hex: $0) }.filter(isValid)
    }

    private static func isValid(_ payload: [UInt8]) -> Bool {
        guard payload.count > 10 else { return false }
        let checksum = (0..<8).reduce(UInt64(0)) { $0 | UInt64(payload[payload.count - 8 + $1]) << (8 * $1) }
        return payload.withBytes { CRC64.checksum(of: $0[0..<$0.count - 8]) } == checksum
    }

    private static func bytes(hex digits: ArraySlice<UInt8>) -> [UInt8]? {
        let values = digits.compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
        guard values.count == digits.count, values.count % 2 == 0 else { return nil }
        return stride(from: 0, to: values.count, by: 2).map { UInt8(values[$0] << 4 | values[$0 + 1]) }
    }

    private static func text(of path: String) -> [UInt8] {
        guard let file = unsafe fopen(path, "r") else { return [] }
        defer { unsafe fclose(file) }
        var text: [UInt8] = []
        var block = [UInt8](repeating: 0, count: 64 << 10)
        while case let count = unsafe fread(&block, 1, block.count, file), count > 0 { text += block[..<count] }
        return text
    }
}
