// A failure of the archive, in words for an operator.

package struct ArchiveError: Error, CustomStringConvertible {
    package let description: String
    /// Set if this object is damaged, missing or foreign. The others may still serve.
    package var badObject: String?

    package init(_ description: String, badObject: String? = nil) {
        (self.description, self.badObject) = (description, badObject)
    }
}
