// The lines of FT.EXPLAIN, which show how a query was understood.

internal import ApusCommands
internal import ApusProtocol

extension Query {
    func explanation(_ schema: Schema) -> [String] {
        let lines = self.lines(of: root, schema)
        guard let (vectorClause, count) = nearest else { return lines }
        return ["VECTOR {"] + lines.map { "  " + $0 } + [
            "} => {K=\(count) nearest vectors of @\(schema.fields[vectorClauses[vectorClause].field].name.shown)}"
        ]
    }

    private func lines(of condition: Condition, _ schema: Schema) -> [String] {
        func block(_ name: String, _ lines: [String]) -> [String] { [name + " {"] + lines.map { "  " + $0 } + ["}"] }
        func block(_ name: String, of parts: [Condition]) -> [String] {
            block(name, parts.flatMap { lines(of: $0, schema) })
        }
        func name(_ field: Int) -> String { "@" + schema.fields[field].name.shown }
        func text(_ number: Double) -> String {
            number.isFinite ? withFixedText(number, digitsAfterPoint: 6, \.text) : "\(number)"
        }
        switch condition {
        case .everything: return ["<WILDCARD>"]
        case .nothing: return ["<empty>"]
        case .terms(let terms):
            let all =
                terms.exact.map { line(of: $0.term, $0.fields, schema) }
                + terms.patterns.map { "PATTERN{\($0.pattern.shown)}" }
            return all.count == 1 ? all : block("UNION", all)
        case .numbers(let field, let range):
            return ["NUMERIC {\(text(range.lowerBound)) <= \(name(field)) <= \(text(range.upperBound))}"]
        case .circle(let field, let center, let metres):
            return ["GEO \(name(field)):{\(text(center.longitude)),\(text(center.latitude)) --> \(text(metres)) m}"]
        case .shape(let query): return ["GEOSHAPE {\(name(query.field)) \(query.relation.rawValue)}"]
        case .vectors(let vectorClause):
            return ["VECTOR {within a range of \(name(vectorClauses[vectorClause].field))}"]
        case .all(let parts, let proximity):
            return block(proximity?.slop == 0 && proximity?.isOrdered == true ? "EXACT" : "INTERSECT", of: parts)
        case .any(let parts): return block("UNION", of: parts)
        case .not(let part): return block("NOT", of: [part])
        case .optional(let part): return block("OPTIONAL", of: [part])
        case .weighted(let part, let weight): return block("WEIGHT \(weight)", of: [part])
        }
    }

    private func line(of term: [UInt8], _ fields: FieldMask, _ schema: Schema) -> String {
        guard term[0] == Term.word || term[0] == Term.stem || term[0] == Term.sound else {
            let (field, rest) = (Int(term[1]) << 8 | Int(term[2]), Array(term.dropFirst(3)))
            let name = schema.fields[field].name.shown
            return term == Term.missing(field)
                ? "ISMISSING{\(name)}" : "\(schema.fields[field].typeName):@\(name) {\(rest.shown)}"
        }
        let names = zip(schema.fields, schema.masks).filter { $1 & fields != 0 }.map(\.0.name.shown)
        let scope = names.count == schema.masks.count { $0 != 0 } ? "" : "@\(names.joined(separator: "|")):"
        return scope + Term.shown(word: term) + (term[0] == Term.word ? "" : "(expanded)")
    }
}
