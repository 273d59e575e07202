// Splits a text at a word. The standard library's method for this would link its regular expressions.

extension String {
    /// Returns the text before, between and after the places of a separator that is not empty.
    package func pieces(around separator: some StringProtocol) -> [Substring] {
        var (pieces, start, place) = ([Substring](), startIndex, startIndex)
        while place < endIndex {
            guard self[place...].starts(with: separator) else {
                place = index(after: place)
                continue
            }
            pieces.append(self[start..<place])
            place = index(place, offsetBy: separator.count)
            start = place
        }
        return pieces + [self[start...]]
    }
}
