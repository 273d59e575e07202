// The reader of a compressed file uses each codec through this protocol.

internal import ApusProtocol

/// An incremental decompressor. Call `append` or `fill` with the next bytes, then `next` until it returns nil, and so on.
protocol FrameReader: AnyObject {
    var input: InputBuffer { get }
    /// The number of bytes that were read.
    var position: Int { get }
    var isAtEnd: Bool { get }

    /// Returns the next part of the content, which is valid until the next call; nil if more bytes are needed or the
    /// end was reached.
    func next() throws -> Bytes?
}

extension FrameReader {
    /// The unread bytes. Once `isAtEnd` is true, these are the bytes after the frame.
    var rest: Bytes { input.bytes }

    func append(_ bytes: Bytes) { if !bytes.isEmpty { input.append(bytes) } }

    func fill(atMost limit: Int, _ fill: (UnsafeMutableRawPointer, Int) -> Int) -> Int {
        unsafe input.fill(atMost: limit, fill)
    }
}
