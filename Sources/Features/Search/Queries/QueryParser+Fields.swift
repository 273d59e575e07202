// Parses the conditions on one field: tags, numbers, places, shapes and vectors.

internal import ApusCommands
internal import ApusScatterGather

extension QueryParser {
    /// Reads what follows `@`.
    mutating func fieldCondition() throws -> Condition? {
        var names = [try fieldName()]
        while cursor.take("|") {
            _ = cursor.take("@")
            names.append(try fieldName())
        }
        if names.count == 1, !isOldDialect, let comparison = try comparison(of: names[0]) { return comparison }
        try cursor.expect(":")
        if names.count == 1, cursor.take("{") { return try tags(of: try field(names[0], "TAG")) }
        if names.count == 1, cursor.take("[") { return try range(of: names[0]) }
        let outer = fields
        defer { fields = outer }
        fields &= try names.reduce(0) { mask, name in mask | (try field(name, "TEXT").map { schema.masks[$0] } ?? 0) }
        return try isOldDialect ? union { try $0.part() } : part()
    }

    private mutating func fieldName() throws -> [UInt8] {
        let name = cursor.word()
        guard !name.isEmpty else { throw cursor.syntaxError }
        return name
    }

    /// Returns nil for a field that matches nothing. In dialect 1, these include unknown ones and those of another type.
    private func field(_ name: [UInt8], _ typeName: String) throws -> Int? {
        guard let number = schema.number(ofField: name) else {
            if isOldDialect { return nil }
            throw SearchError("Unknown field at offset \(cursor.offset) near \(name.shown)")
        }
        if schema.fields[number].typeName == typeName {
            return schema.fields[number].options.contains(.noIndex) ? nil : number
        }
        if isOldDialect { return nil }
        throw cursor.failure("`\(name.shown)` is no \(typeName) field")
    }

    mutating func missingField() throws -> Condition {
        try cursor.expect("@")
        let name = try fieldName()
        try cursor.expect(")")
        guard let number = schema.number(ofField: name), schema.fields[number].options.contains(.indexMissing) else {
            throw SearchError("'ismissing' requires field '\(name.shown)' to be defined with 'INDEXMISSING'")
        }
        return .terms(Terms(exact: [(Term.missing(number), .max)], areWords: false))
    }

    // MARK: Tags

    private mutating func tags(of number: Int?) throws -> Condition {
        var terms = Terms(areWords: false)
        let (head, field) = (Term.tags(of: number ?? 0), number.map { schema.fields[$0] })
        func folded(_ tag: [UInt8]) -> [UInt8] { field?.isCaseSensitive == true ? tag : tag.lowered }
        repeat {
            cursor.skipSpaces()
            if let wildcard = try takeWildcard() {
                try cursor.countPart()
                terms.patterns.append((Pattern(head, wildcard: folded(wildcard)), .max))
                continue
            }
            let isOpenBefore = cursor.take("*")
            let tag = folded(try tag())
            let isOpenAfter = cursor.take("*")
            if !isOpenBefore, !isOpenAfter {
                guard !tag.isEmpty || field?.options.contains(.indexEmpty) != false else {
                    throw Self.emptyIsNotIndexed
                }
                terms.exact.append((head + tag, .max))
            } else if tag.count >= options.settings.shortestPrefix {
                try cursor.countPart()
                terms.patterns.append((Pattern(head, tag, isOpenBefore: isOpenBefore, isOpenAfter: isOpenAfter), .max))
            }
        } while cursor.take("|")
        try cursor.expect("}")
        return number == nil ? .nothing : .terms(terms)
    }

    /// Spaces within a tag need no backslash.
    private mutating func tag() throws -> [UInt8] {
        if !isOldDialect, cursor.take("$") { return try cursor.parameter() }
        if cursor.next == "\"" || cursor.next == "'" && cursor.closingQuote != nil { return try cursor.quoted() }
        var tag: [UInt8] = []
        while true {
            tag += cursor.read { byte in
                switch Unicode.Scalar(byte) {
                case "|", "}", "{", "*", "-", "@", ":", ";", "(", ")", "[", "]", "~", "%", "\"": false
                default: !byte.isSpace
                }
            }
            let end = cursor.offset
            cursor.skipSpaces()
            if cursor.isAtEnd || ["|", "}", "*"].contains(cursor.next) { break }
            if cursor.offset > end {
                tag.append(0x20)
            } else if cursor.next == "-", cursor[1].isDigit {
                tag.append(cursor[0])
                cursor.offset += 1
            } else {
                throw cursor.failure("punctuation in a tag needs a backslash")
            }
        }
        guard !tag.isEmpty else { throw cursor.syntaxError }
        return tag
    }

    // MARK: Numbers and places

    private mutating func comparison(of name: [UInt8]) throws -> Condition? {
        let marks: [StaticString] = ["==", "!=", "<=", ">=", "<", ">"]
        guard let kind = marks.firstIndex(where: { cursor.take($0) }) else { return nil }
        let number = try bound().number(for: "a comparison")
        let (least, greatest): (Double, Double) =
            switch kind {
            case 2: (-.infinity, number)
            case 3: (number, .infinity)
            case 4: (-.infinity, number.nextDown)
            case 5: (number.nextUp, .infinity)
            default: (number, number)
            }
        let condition = try field(name, "NUMERIC").map { Condition.numbers(field: $0, least...greatest) } ?? .nothing
        return kind == 1 ? .not(condition) : condition
    }

    /// Reads a number or a word. A parenthesis and a sign may come before a parameter.
    private mutating func bound() throws -> [UInt8] {
        let opening: [UInt8] = cursor.take("(") ? [UInt8(ascii: "(")] : []
        guard !isOldDialect, cursor.has("-$") || cursor.has("+$") else { return opening + (try value()) }
        let sign: Double = cursor.next == "-" ? -1 : 1
        cursor.offset += 1
        return opening + Array("\(sign * (try value().number(for: "a range")))")
    }

    private mutating func range(of name: [UInt8]) throws -> Condition {
        if !isOldDialect, cursor.take("vector_range") {
            let radius = try value().number(for: "VECTOR_RANGE")
            try cursor.expect("$")
            vectorClauses.append(
                try VectorClause(field: name, blob: try cursor.parameter(), reach: .radius(radius), schema)
            )
            try cursor.expect("]")
            return .vectors(vectorClause: vectorClauses.count - 1)
        }
        if !isOldDialect, let shape = try shape(of: name) { return shape }
        var words: [[UInt8]] = []
        while words.count < 4, !cursor.take("]") {
            words.append(try bound())
            _ = cursor.take(",")
        }
        switch words.count {
        case 1 where !isOldDialect, 2:
            return try .numbers(field: try field(name, "NUMERIC"), from: words[0], to: words[words.count - 1])
        case 4:
            try cursor.expect("]")
            return try .circle(field: try field(name, "GEO"), words)
        default: throw cursor.failure("a range has two numbers, and a circle three and a unit")
        }
    }

    /// Reads a relation and a parameter, if they follow.
    private mutating func shape(of name: [UInt8]) throws -> Condition? {
        cursor.skipSpaces()
        guard !cursor[0].isDigit else { return nil }
        var ahead = cursor
        guard let relation = Geometry.Relation(rawValue: ahead.word().keyword) else { return nil }
        cursor = ahead
        try cursor.expect("$")
        let text = try cursor.parameter()
        try cursor.expect("]")
        guard let number = try field(name, "GEOSHAPE"), let system = schema.fields[number].coordinateSystem else {
            return .nothing
        }
        let query = try ShapeQuery(field: number, relation, text: text, in: system)
        // One parameter can serve many conditions.
        shapePointCount += max(query.pointCount, text.count / 64)
        guard shapePointCount <= 2 * Shape.pointLimit else { throw cursor.failure("its shapes have too many points") }
        return .shape(query)
    }

    // MARK: Vectors

    /// Reads what follows `=>` at the end of a query.
    mutating func nearest() throws {
        try cursor.expect("[")
        try cursor.expect("knn")
        let count = try value().integer(for: "KNN", in: 0...QueryPlan.rowLimit)
        try cursor.expect("@")
        let name = try fieldName()
        try cursor.expect("$")
        var vectorClause = try VectorClause(field: name, blob: try cursor.parameter(), reach: .nearest(count), schema)
        vectorClause.name = Array("__") + name + Array("_score")
        while !cursor.take("]") { try vectorClause.set(try value().keyword, to: try value()) }
        for (option, value) in try attributes() { try vectorClause.set(option, to: value) }
        vectorClauses.append(vectorClause)
    }
}

extension Condition {
    /// A parenthesis before a bound excludes it. A nil field matches nothing.
    static func numbers(field: Int?, from lower: [UInt8], to upper: [UInt8]) throws -> Condition {
        func read(_ word: [UInt8], _ side: String) throws -> (number: Double, isExcluded: Bool) {
            let isExcluded = word.first == UInt8(ascii: "(")
            guard let number = Array(word.dropFirst(isExcluded ? 1 : 0)).number else {
                throw SearchError("Bad \(side) range: \(word.shown)")
            }
            return (number, isExcluded)
        }
        let (low, high) = (try read(lower, "lower"), try read(upper, "upper"))
        let (least, greatest) = (
            low.isExcluded ? low.number.nextUp : low.number, high.isExcluded ? high.number.nextDown : high.number
        )
        guard let field, least <= greatest else { return .nothing }
        return .numbers(field: field, least...greatest)
    }

    /// - Parameter words: the longitude, the latitude, the radius and its unit.
    static func circle(field: Int?, _ words: [[UInt8]]) throws -> Condition {
        guard let longitude = words[0].number, let latitude = words[1].number,
            let center = GeoPosition(checking: longitude, latitude)
        else { throw SearchError("Invalid GeoFilter lat/lon") }
        guard let radius = words[2].number, radius > 0 else { throw SearchError("Invalid GeoFilter radius") }
        let units: [String: Double] = ["M": 1, "KM": 1000, "MI": 1609.34, "FT": 0.3048]
        guard let unit = units[words[3].keyword] else { throw SearchError("Invalid GeoFilter unit") }
        return field.map { .circle(field: $0, center: center, metres: radius * unit) } ?? .nothing
    }
}
