// The sound of a word, for PHONETIC fields. Words that sound alike, such as "Jon" and "John", have the same code.
//
// Source: the rules of Double Metaphone (Lawrence Philips, 2000). As in Redis, only the primary code counts, and one
// set of rules serves all languages.

internal import ApusProtocol

struct Metaphone {
    /// The code of the letters at the offset, and their number.
    private typealias Step = (code: StaticString, letterCount: Int)

    /// A document has no code for a word of fewer bytes.
    static let shortestIndexedWord = 3
    private static let codeLength = 4
    /// The bytes after these are not read.
    private static let longestWord = 256

    /// In lower case. A character outside of ASCII is one byte.
    private var letters: [UInt8] = []
    private var offset = 0
    private var isSlavicOrGermanic = false

    /// - Parameter word: in lower case.
    /// - Returns: up to four capitals, with 0 for "th". Nil for a word without a sound, such as a number.
    static func code(of word: Bytes) -> [UInt8]? {
        var (reader, code) = (Metaphone(), [UInt8]())
        word[0..<min(word.count, longestWord)].forEachCharacter { reader.letters.append($0 <= 0xFF ? UInt8($0) : 0xFF) }
        reader.isSlavicOrGermanic = reader.letters.indices.contains { reader.has("w|k|cz", at: $0) }
        if reader.begins("gn|kn|pn|wr|ps|x") { reader.offset = 1 }
        if reader.begins("x") { code.append(UInt8(ascii: "S")) }
        while code.count < codeLength, reader.offset < reader.letters.count {
            let step = reader.nextStep()
            code += step.code.bytes.array
            reader.offset += step.letterCount
        }
        return code.isEmpty ? nil : Array(code.prefix(codeLength))
    }

    // MARK: Looking around

    /// Whether one of the choices, which `|` separates, stands at a distance from the offset. Spaces follow the word.
    private func has(_ choices: StaticString, at distance: Int = 0) -> Bool {
        let (text, start) = (choices.bytes, offset + distance)
        guard start >= 0, start < letters.count + 1 else { return false }
        var (place, fits) = (start, true)
        for index in 0..<text.count {
            if text[index] == UInt8(ascii: "|") {
                if fits { return true }
                (place, fits) = (start, true)
            } else {
                fits = fits && text[index] == (place < letters.count ? letters[place] : 0x20)
                place += 1
            }
        }
        return fits
    }

    private func begins(_ choices: StaticString) -> Bool { has(choices, at: -offset) }
    private func isVowel(at distance: Int) -> Bool { has("a|e|i|o|u|y", at: distance) }

    /// The letters after the offset.
    private var restCount: Int { letters.count - offset - 1 }
    private var isGermanic: Bool { begins("van |von |sch") }

    /// A step that also takes the next letter if it is one of `followers`.
    private func step(_ code: StaticString, absorbing followers: StaticString) -> Step {
        (code, has(followers, at: 1) ? 2 : 1)
    }

    // MARK: Rules

    private func nextStep() -> Step {
        switch Unicode.Scalar(letters[offset]) {
        case "a", "e", "i", "o", "u", "y": (offset == 0 ? "A" : "", 1)
        case "b": step("P", absorbing: "b")
        case "c": stepOfC()
        case "ç": ("S", 1)
        case "d": has("dge|dgi|dgy") ? ("J", 3) : has("dg") ? ("TK", 2) : step("T", absorbing: "t|d")
        case "f": step("F", absorbing: "f")
        case "g": has("gh") ? (codeOfGH, 2) : stepOfG()
        case "h": (offset == 0 || isVowel(at: -1)) && isVowel(at: 1) ? ("H", 2) : ("", 1)
        case "j": stepOfJ()
        case "k": step("K", absorbing: "k")
        case "l": step("L", absorbing: "l")
        case "m": has("umb", at: -1) && (restCount == 1 || has("er", at: 2)) ? ("M", 2) : step("M", absorbing: "m")
        case "n": step("N", absorbing: "n")
        case "ñ": ("N", 1)
        case "p": has("ph") ? ("F", 2) : step("P", absorbing: "p|b")
        case "q": step("K", absorbing: "q")
        case "r": step(isSilentFrenchR ? "" : "R", absorbing: "r")
        case "s": has("sc") ? stepOfSC() : stepOfS()
        case "t": stepOfT()
        case "v": step("F", absorbing: "v")
        case "w": stepOfW()
        case "x": step(restCount == 0 && has("au|ou", at: -2) ? "" : "KS", absorbing: "c|x")
        case "z": has("zh") ? ("J", 2) : step("S", absorbing: "z")
        default: ("", 1)
        }
    }

    /// As in "Rogier".
    private var isSilentFrenchR: Bool {
        restCount == 0 && has("ie", at: -2) && !has("me|ma", at: -4) && !isSlavicOrGermanic
    }

    private func stepOfC() -> Step {
        let isHardACH = has("ach", at: -1) && offset > 1 && !isVowel(at: -2)
        if isHardACH, !has("i|e", at: 2) || has("bacher|macher", at: -2) { return ("K", 2) }
        if offset == 0, has("caesar") { return ("S", 2) }
        if has("ch") { return (isHardCH ? "K" : "X", 2) }
        if has("cz"), !has("wicz", at: -2) { return ("S", 2) }
        if has("ccia") { return ("X", 3) }
        if has("cc"), !(offset == 1 && begins("m")) {
            guard has("i|e|h", at: 2), !has("hu", at: 2) else { return ("K", 2) }
            return (offset == 1 && begins("a") || has("uccee|ucces", at: -1) ? "KS" : "X", 3)
        }
        if has("ck|cg|cq") { return ("K", 2) }
        if has("ci|ce|cy") { return ("S", 2) }
        if has("c c|c q|c g") { return ("K", 3) }
        return ("K", has("cc") && !has("cce|cci") ? 2 : 1)
    }

    private var isHardCH: Bool {
        if has("chia") || offset > 0 && has("chae") { return true }
        if offset == 0, has("charac|charis|chor|chym|chem"), !has("chore") { return true }
        if isGermanic || has("orches|archit|orchid", at: -2) || has("t|s", at: 2) { return true }
        if offset == 0 || has("a|o|u|e", at: -1), has("l|r|n|m|b|h|f|v|w| ", at: 2) { return true }
        return offset > 0 && begins("mc")
    }

    private func stepOfG() -> Step {
        if has("gn") {
            return (offset == 1 && isVowel(at: -1) || has("gney") || isSlavicOrGermanic ? "KN" : "N", 2)
        }
        if has("gli"), !isSlavicOrGermanic { return ("KL", 2) }
        if offset == 0, has("y|es|ep|eb|el|ey|ib|il|in|ie|ei|er", at: 1) { return ("K", 2) }
        if has("ger|gy"), !begins("danger|ranger|manger"), !has("e|i|rgy|ogy", at: -1) { return ("K", 2) }
        if has("ge|gi|gy") || has("aggi|oggi", at: -1) { return (isGermanic || has("get") ? "K" : "J", 2) }
        return step("K", absorbing: "g")
    }

    private var codeOfGH: StaticString {
        if offset == 0 { return has("ghi") ? "J" : "K" }
        if !isVowel(at: -1) { return "K" }
        // As in "Hugh", "bough" and "Broughton".
        if has("b|h|d", at: -2) || has("b|h|d", at: -3) || has("b|h", at: -4) { return "" }
        // As in "laugh" and "tough".
        if has("u", at: -1), has("c|g|l|r|t", at: -3) { return "F" }
        return has("i", at: -1) ? "" : "K"
    }

    private func stepOfJ() -> Step {
        if begins("san ") || offset == 0 && has("jose ") { return ("H", 1) }
        if has("jose") { return ("J", 1) }
        let isSilent = offset > 0 && (has("l|t|k|s|n|m|b|z", at: 1) || restCount > 0 && has("s|k|l", at: -1))
        return step(isSilent ? "" : "J", absorbing: "j")
    }

    private func stepOfS() -> Step {
        if has("isl|ysl", at: -1) { return ("", 1) }
        if offset == 0, has("sugar") { return ("X", 1) }
        if has("sh") { return (has("heim|hoek|holm|holz", at: 1) ? "S" : "X", 2) }
        if has("sio|sia") { return ("S", 3) }
        return step(restCount == 0 && has("ai|oi", at: -2) ? "" : "S", absorbing: "s|z")
    }

    private func stepOfSC() -> Step {
        guard has("sch") else { return (has("sci|sce|scy") ? "S" : "SK", 3) }
        return (has("oo|uy|ed|em", at: 3) ? "SK" : "X", 3)
    }

    private func stepOfT() -> Step {
        if has("tion|tia|tch") { return ("X", 3) }
        if has("th|tth") { return (has("om|am", at: 2) || isGermanic ? "T" : "0", 2) }
        return step("T", absorbing: "t|d")
    }

    private func stepOfW() -> Step {
        if has("wr") { return ("R", 2) }
        let isOpening = offset == 0 && (isVowel(at: 1) || has("wh"))
        if has("wicz|witz"), !begins("sch") { return (isOpening ? "ATS" : "TS", 4) }
        return (isOpening ? "A" : "", 1)
    }
}

extension StaticString {
    /// Only for a literal of a string, whose bytes are never freed.
    fileprivate var bytes: Bytes { unsafe Bytes(base: utf8Start, count: utf8CodeUnitCount) }
}
