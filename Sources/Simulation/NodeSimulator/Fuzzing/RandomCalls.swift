// Generates random calls of commands from their declared syntax. Most calls are valid or nearly valid, so that they get
// past the first argument checks.

internal import ApusCluster
internal import ApusCommands

struct RandomCalls {
    var random: SeededGenerator
    var payloads: RandomPayloads
    /// The words of the latest call.
    private(set) var words: [[UInt8]] = []
    private let usual: [CallPattern]
    private let rare: [CallPattern]
    private let keys: [[UInt8]]
    private let fillings: [[[UInt8]]]
    private let counts = (0...400).map { Array("\($0)".utf8) }

    /// - Parameters:
    ///   - prefix: the beginning of most keys, such as a hash tag.
    ///   - usesLargeValues: whether some values are so large that commands on them may run on separate threads.
    init(
        _ table: CommandTable,
        random: SeededGenerator,
        prefix: String,
        usesLargeValues: Bool,
        payloads: [[UInt8]]
    ) {
        var random = random
        self.payloads = RandomPayloads(payloads)
        var commands = table.all.filter(Self.mayCall)
        // Half of the runs use only a random quarter of the commands. Values live longer in such a run, because fewer
        // commands remove or replace them.
        if Bool.random(using: &random) {
            commands.removeAll { !["get", "keys"].contains($0.name) && Int.random(in: 0..<4, using: &random) > 0 }
        }
        self.random = random
        let patterns = commands.map { CallPattern($0, prefix: prefix) }
        // RESTORE is called four times as often, because it decodes many serialization formats.
        let restore = patterns.filter(\.isRestore)
        usual = patterns.filter { !$0.isRare } + restore + restore + restore
        rare = patterns.filter(\.isRare)
        // Two keys lack the prefix, so that some calls use other hash slots.
        let names = Words.allKeys.map { prefix + $0 } + (prefix.isEmpty ? [] : ["text", "list"])
        keys = names.map { Array($0.utf8) }
        fillings = (Words.fillings + (usesLargeValues ? Words.largeFillings : [])).map { words in
            var words = words
            // Find the key by its name, because it is not always the second word.
            let key = words.firstIndex { word in Words.allKeys.contains { Array($0.utf8) == word } } ?? 1
            words[key] = Array(prefix.utf8) + words[key]
            return words
        }
    }

    /// Whether the fuzzer may call `command`. It skips containers of subcommands; PFSELFTEST, which is slow and has no
    /// input; and SUBSCRIBE and its variants, which have several replies.
    static func mayCall(_ command: Command) -> Bool {
        command.subcommands.isEmpty && command.name != "pfselftest"
            && !command.flags.isSuperset(of: [.pubsub, .noscript])
    }

    // MARK: Chance

    /// Returns true in one of `count` cases.
    mutating func happens(oneIn count: Int) -> Bool { number(below: count) == 0 }

    /// Returns true in `percent` of 100 cases.
    mutating func happens(percent: Int) -> Bool { number(below: 100) < percent }

    mutating func number(below bound: Int) -> Int {
        Int(truncatingIfNeeded: ((random.next() >> 32) &* UInt64(truncatingIfNeeded: bound)) >> 32)
    }

    /// - Parameter options: at least one.
    mutating func choice<Option>(_ options: [Option]) -> Option { options[number(below: options.count)] }

    // MARK: Calls

    /// Generates the next call in `words`.
    mutating func makeNext() {
        words.removeAll(keepingCapacity: true)
        if happens(oneIn: 40) {
            words = choice(fillings)
            return
        }
        let pattern = happens(oneIn: 100) ? choice(rare) : choice(usual)
        words += pattern.name
        add(pattern.arguments)
        if pattern.isRestore, happens(percent: 80) { words.append(Array("REPLACE".utf8)) }
        if happens(percent: 8) { mutate(from: pattern.name.count) }
    }

    /// Sets `words` to an EXEC, which may have conditions.
    mutating func makeExec() {
        words = [Array("EXEC".utf8)]
        while happens(oneIn: 3) {
            let (name, key) = (choice(["IFEQ", "IFNE", "NX", "XX"]), choice(keys))
            words += [Array(name.utf8), key]
            if name.hasPrefix("IF") { words.append(choice(Words.extremes)) }
        }
    }

    /// Removes, repeats, replaces or adds a word after the first `first` ones.
    private mutating func mutate(from first: Int) {
        let index = first + number(below: words.count - first + 1)
        switch number(below: 4) {
        case 0 where index < words.count: words.remove(at: index)
        case 1 where index < words.count: words.insert(words[index], at: index)
        case 2 where index < words.count: words[index] = choice(Words.extremes)
        default: words.insert(choice(Words.extremes), at: index)
        }
    }

    // MARK: Arguments

    private mutating func add(_ arguments: [ArgumentPattern]) {
        /// The index in `words` of a count such as `numkeys`, which is filled in when the next argument is generated.
        var countIndex: Int?
        var keyCount = 0
        for argument in arguments {
            if argument.isOptional, happens(percent: 55) { continue }
            var repetitions = argument.isMultiple ? repetitions() : 1
            if argument.followsKeys, happens(percent: 95) { repetitions = keyCount }
            if let index = countIndex, happens(percent: 93) { words[index] = counts[repetitions] }
            countIndex = argument.isCount ? words.count : nil
            keyCount = repetitions
            for repetition in 0..<repetitions {
                if let keyword = argument.keyword, repetition == 0 || argument.repeatsKeyword { words.append(keyword) }
                add(argument.form)
            }
        }
    }

    private mutating func repetitions() -> Int {
        guard !happens(oneIn: 100) else { return 300 }
        return choice([1, 1, 1, 2, 2, 3, 5])
    }

    private mutating func add(_ form: ArgumentPattern.Form) {
        switch form {
        case .keyword: break
        case .alternatives(let arguments):
            let chosen = choice(arguments)
            if let keyword = chosen.keyword { words.append(keyword) }
            add(chosen.form)
        case .block(let arguments): add(arguments)
        case .key(let usual): words.append(choice(happens(percent: 80) ? usual : keys))
        case .payload: words.append(payloads.next(using: &random))
        case .word(let typical):
            switch number(below: 100) {
            case 0..<8: words.append(choice(Words.extremes))
            case 8..<20: words.append(choice(Words.manyElements))
            default: words.append(choice(typical))
            }
        }
    }
}
