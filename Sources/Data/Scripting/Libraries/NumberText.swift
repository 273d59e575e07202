// Numbers as Lua 5.1 writes them.

internal import ApusProtocol
internal import CApusLua

extension Double {
    /// Calls `body` with the text of `%.14g`, or with fewer digits. The bytes are valid only during the call.
    func withLuaText(digitCount: Int = 14, _ body: (Bytes) -> Void) {
        unsafe withUnsafeTemporaryAllocation(of: CChar.self, capacity: 32) { buffer in
            let text = unsafe buffer.baseAddress.unsafelyUnwrapped
            unsafe body(Bytes(base: text, count: Int(apus_lua_format(text, self, Int32(digitCount)))))
        }
    }
}
