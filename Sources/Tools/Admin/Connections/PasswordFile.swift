// Reads a password from a file, as an editor may have saved it.

internal import ApusConfiguration
internal import ApusSystem

package enum PasswordFile {
    /// Returns the first line that is no comment. Its spaces stay, because a password may have them.
    package static func read(_ path: String) throws -> [UInt8] {
        guard let bytes = Files.read(path) else {
            throw AdminError("Cannot read \(path): \(SystemError("open").reason).")
        }
        return SavedText.secrets(in: SavedText.lines(of: bytes, hasQuotes: false)).first ?? []
    }
}
