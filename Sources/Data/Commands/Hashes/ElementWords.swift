// The commands about the expiry of hash fields and of set members have the same syntax in Redis, except for these words.

internal import ApusKeyspace

struct ElementWords {
    let type: ValueType
    let keyword: StaticString
    /// The errors about the keyword.
    let missing, repeated, misplaced, tooShort: CommandError
    /// The errors for a count that is not positive, in commands like HTTL, HEXPIRE and HSETEX.
    let countAfterKey, countAfterTime, countAmongOptions: CommandError
    /// The error for a count that differs from the number of arguments.
    let otherCount: CommandError

    static var fields: ElementWords {
        ElementWords(
            type: .hash,
            keyword: "FIELDS",
            missing: .text("ERR missing FIELDS argument"),
            repeated: .text("ERR FIELDS keyword specified multiple times"),
            misplaced: .text("ERR Mandatory argument FIELDS is missing or not at the right position"),
            tooShort: .text("ERR FIELDS requires at least numfields and one field argument"),
            countAfterKey: .text("ERR Number of fields must be a positive integer"),
            countAfterTime: .text("ERR Parameter `numFields` should be greater than 0"),
            countAmongOptions: .text("ERR invalid number of fields"),
            otherCount: .text("ERR The `numfields` parameter must match the number of arguments")
        )
    }

    static var members: ElementWords {
        ElementWords(
            type: .set,
            keyword: "MEMBERS",
            missing: .text("ERR missing MEMBERS argument"),
            repeated: .text("ERR MEMBERS keyword specified multiple times"),
            misplaced: .text("ERR Mandatory argument MEMBERS is missing or not at the right position"),
            tooShort: .text("ERR MEMBERS requires at least nummembers and one member argument"),
            countAfterKey: .text("ERR Number of members must be a positive integer"),
            countAfterTime: .text("ERR Parameter `numMembers` should be greater than 0"),
            countAmongOptions: .text("ERR invalid number of members"),
            otherCount: .text("ERR The `nummembers` parameter must match the number of arguments")
        )
    }
}
