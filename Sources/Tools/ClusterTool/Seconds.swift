// Reads the options that are durations: a number of seconds, or a duration with units, such as 500ms or 2m.

internal import ApusConfiguration
internal import ArgumentParser

@Sendable func fractionalSeconds(_ text: String) throws -> Double {
    if let count = Double(text) ?? TimeUnit.microseconds.count(in: text).map({ Double($0) / 1e6 }) { return count }
    throw ValidationError("It needs seconds, or a duration such as 30s or 2m.")
}

@Sendable func wholeSeconds(_ text: String) throws -> Int {
    if let count = Int(exactly: try fractionalSeconds(text)) { return count }
    throw ValidationError("It needs whole seconds.")
}
