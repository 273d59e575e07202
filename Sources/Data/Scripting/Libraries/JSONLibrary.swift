// The library `cjson`, with the interface and the error texts of Lua CJSON 2.1.0.

internal import ApusProtocol

/// The settings of one instance of the library.
struct JSONSettings: BitwiseCopyable {
    /// The values of a switch. Only `encode_invalid_numbers` accepts `null`.
    enum Switch: String, BitwiseCopyable { case off, on, null }

    /// Whether a sparse array becomes an object. Otherwise it is an error.
    var convertsSparseArrays = Switch.off
    /// An array is sparse if its last index exceeds both its count times `sparseRatio`, and `sparseMinimum`. With a
    /// ratio of 0, no array is sparse.
    var sparseRatio = 2
    var sparseMinimum = 10
    var encodingDepth = 1000
    var decodingDepth = 1000
    var digitCount = 14
    /// Scripts can set and read `encode_keep_buffer`, but it has no effect here.
    var keepsBuffer = Switch.on
    var encodesInvalidNumbers = Switch.off
    var decodesInvalidNumbers = Switch.on
}

/// Creates instances of `cjson`. The settings of an instance are stored in a box (Lua userdata) that is attached to
/// each of its functions.
final class JSONLibrary {
    private var members: [(name: StaticString, function: LuaMachine.FunctionNumber)] = []
    /// The box of the global `cjson`.
    private let sharedSettings: LuaReference
    private var hasChangedSettings = false

    init(_ machine: LuaMachine) {
        machine.stack.pushBox(JSONSettings())
        sharedSettings = machine.stack.retain()
        let functions: KeyValuePairs<StaticString, LuaMachine.Function> = [
            "encode": JSONWriter.encode,
            "decode": JSONReader.decode,
            "encode_sparse_array": accessor(
                .switch(\.convertsSparseArrays),
                .number(\.sparseRatio, least: 0),
                .number(\.sparseMinimum, least: 0)
            ),
            "encode_max_depth": accessor(.number(\.encodingDepth)),
            "decode_max_depth": accessor(.number(\.decodingDepth)),
            "encode_number_precision": accessor(.number(\.digitCount, most: 14)),
            "encode_keep_buffer": accessor(.switch(\.keepsBuffer)),
            "encode_invalid_numbers": accessor(.switch(\.encodesInvalidNumbers, allowsNull: true)),
            "decode_invalid_numbers": accessor(.switch(\.decodesInvalidNumbers)),
            "new": { [unowned self] _, stack in
                stack.pushBox(JSONSettings())
                makeInstance(on: stack)
                return 1
            },
        ]
        members = functions.map { ($0, machine.register($1)) }
    }

    /// Pushes the global `cjson`.
    func push(on stack: LuaStack) {
        stack.push(sharedSettings)
        makeInstance(on: stack)
    }

    /// Restores the default settings of the global `cjson`, so that a script's settings do not apply to later scripts.
    func resetSettings(on stack: LuaStack) {
        guard hasChangedSettings else { return }
        hasChangedSettings = false
        stack.push(sharedSettings)
        stack[box: -1] = JSONSettings()
        stack.pop()
    }

    /// Replaces a box of settings by a library that uses it.
    private func makeInstance(on stack: LuaStack) {
        stack.pushTable()
        for (name, function) in members {
            stack.pushCopy(of: -2)
            stack.attach(to: function)
            stack.setField(name)
        }
        stack.pushNullPointer()
        stack.setField("null")
        stack.push("cjson")
        stack.setField("_NAME")
        stack.push("2.1.0")
        stack.setField("_VERSION")
        stack.insert(at: -2)
        stack.pop()
    }

    /// Returns a function that changes the settings for which it gets arguments, and returns all of them.
    private func accessor(_ options: Option...) -> LuaMachine.Function {
        { [unowned self] _, stack throws(LuaError) in
            guard stack.count <= options.count else { throw .argument(options.count + 1, "found too many arguments") }
            var settings: JSONSettings = stack[box: LuaStack.attachment]
            for (position, option) in zip(1..., options) where !stack.isNil(at: position) {
                try option.read(at: position, of: stack, into: &settings)
            }
            stack[box: LuaStack.attachment] = settings
            hasChangedSettings = true
            for option in options { option.push(from: settings, on: stack) }
            return options.count
        }
    }
}

/// One setting, as an argument and a result.
private enum Option {
    case number(WritableKeyPath<JSONSettings, Int>, least: Int = 1, most: Int = Int(Int32.max))
    case `switch`(WritableKeyPath<JSONSettings, JSONSettings.Switch>, allowsNull: Bool = false)

    func read(at position: Int, of stack: LuaStack, into settings: inout JSONSettings) throws(LuaError) {
        switch self {
        case .number(let path, let least, let most):
            settings[keyPath: path] = try stack.integerArgument(position)
            guard (least...most).contains(settings[keyPath: path]) else {
                throw .argument(1, "expected integer between \(least) and \(most)")
            }
        case .switch(let path, _) where stack.kind(at: position) == .boolean:
            settings[keyPath: path] = stack.isTrue(at: position) ? .on : .off
        case .switch(let path, let allowsNull):
            let word = try stack.stringArgument(position).text
            guard let value = JSONSettings.Switch(rawValue: word), value != .null || allowsNull else {
                throw .argument(position, "invalid option '\(word)'")
            }
            settings[keyPath: path] = value
        }
    }

    func push(from settings: JSONSettings, on stack: LuaStack) {
        switch self {
        case .number(let path, _, _): stack.push(settings[keyPath: path])
        case .switch(let path, _) where settings[keyPath: path] == .null: stack.push("null")
        case .switch(let path, _): stack.push(settings[keyPath: path] == .on)
        }
    }
}
