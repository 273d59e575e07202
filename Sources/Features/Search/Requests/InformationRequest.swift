// FT.INFO: the definition of an index, and its figures summed over all shards.

internal import ApusCommands
internal import ApusProtocol
internal import ApusScatterGather
internal import ApusVectorSets

struct InformationRequest: IndexRequest {
    /// The columns of a shard's only row.
    private enum Figure: Int, CaseIterable {
        case failures, terms, postingBytes, segmentBytes, vectorBytes, unlinkedVectors, segments
        /// These include removed documents, until a merge drops them.
        case documents, postings, positionBytes, keyBytes, columnBytes
        case words
        /// Null after the end of the scan.
        case progress
        case lastFailure, lastFailedKey
        /// A list of the time, the key, the field and the reason for each.
        case openFailures
    }

    private let schema: Schema

    static func error(forUnknownIndex name: [UInt8]) -> SearchError { SearchError("Unknown index name") }

    init(_ words: inout OptionReader, _ setting: RequestSetting) { schema = setting.schema }

    var waitsForScan: Bool { false }

    func answer(in snapshot: IndexSnapshot, statistics: Statistics?, _ context: Context) -> ShardResult {
        let (segments, stores) = (snapshot.portions.map(\.segment), snapshot.vectors.values)
        func isReadable(_ key: [UInt8]) -> Bool { context.scope.allows.map(key.withBytes) ?? true }
        let failure = snapshot.failures.last.flatMap { isReadable($0.key) ? $0 : nil }
        let open = snapshot.failures.open.filter { isReadable($0.key) }.map { key, time, failure in
            Value.list([
                .number(Double(time)), .text(key), failure.field.map(Value.text) ?? .null, .text(Array(failure.reason)),
            ])
        }
        let values = Figure.allCases.map { figure -> Value in
            switch figure {
            case .failures: Value(snapshot.failures.count)
            case .terms: Value(segments.reduce(0) { $0 + $1.terms.count })
            case .postingBytes: Value(segments.reduce(0) { $0 + $1.postingByteCount })
            case .segmentBytes: Value(segments.reduce(0) { $0 + $1.usedBytes })
            case .vectorBytes: Value(stores.reduce(0) { $0 + $1.usedBytes })
            case .unlinkedVectors: Value(stores.reduce(0) { $0 + $1.backlog })
            case .segments: Value(segments.count)
            case .documents: Value(segments.reduce(0) { $0 + $1.count })
            case .postings: Value(segments.reduce(0) { $0 + $1.postingCount })
            case .positionBytes: Value(segments.reduce(0) { $0 + $1.positionByteCount })
            case .keyBytes: Value(segments.reduce(0) { $0 + $1.keys.usedBytes })
            case .columnBytes: Value(segments.reduce(0) { $0 + $1.columns.usedBytes })
            case .words: Value(snapshot.portions.reduce(0) { $0 + $1.totalLength })
            case .progress: snapshot.progress.map(Value.number) ?? .null
            case .lastFailure: failure.map { .text(Array($0.summary)) } ?? .null
            case .lastFailedKey: failure.map { .text($0.key) } ?? .null
            case .openFailures: .list(open)
            }
        }
        var part = ShardResult()
        part.total = snapshot.count
        part.lists = context.isSupplement ? [] : [[Row(key: [], values: values)]]
        return part
    }

    func write(_ parts: [ShardResult], to reply: ReplyBuffer, _ budget: Budget) {
        let (rows, definition) = (parts.flatMap { $0.lists.joined() }, schema.definition)
        func sum(_ figure: Figure) -> Int { rows.reduce(0) { $0 + $1[figure.rawValue].integer } }
        func megabytes(_ figures: Figure...) -> Fact { .double(Double(figures.map(sum).reduce(0, +)) / 1_048_576) }
        func mean(_ figure: Figure, for unit: Figure, times factor: Double = 1) -> Fact {
            .double(factor * Double(sum(figure)) / Double(max(1, sum(unit))))
        }
        let progress = rows.map { $0[Figure.progress.rawValue].number }
        let failed = rows.first { !$0[Figure.lastFailure.rawValue].isAbsent }
        let errors: [(String, Fact)] = [
            ("indexing failures", .integer(sum(.failures))),
            ("last indexing error", .text(failed?[Figure.lastFailure.rawValue].string ?? Array("N/A"))),
            ("last indexing error key", .bulk(failed?[Figure.lastFailedKey.rawValue].string ?? Array("N/A"))),
        ]
        var facts: [(String, Fact)] = [
            ("index_name", .text(definition.name)),
            ("index_options", .list(definition.optionNames.map(Fact.word))),
            ("index_definition", .map(Self.facts(of: definition))),
            ("attributes", .list(definition.fields.map { Self.fact(of: $0, version: reply.version) })),
            ("num_docs", .integer(parts.reduce(0) { $0 + $1.total })),
            ("max_doc_id", .integer(sum(.documents))),
            ("num_records", .integer(sum(.postings))),
            ("num_terms", .integer(sum(.terms))),
            ("num_segments", .integer(sum(.segments))),
            ("inverted_sz_mb", megabytes(.postingBytes)),
            ("vector_index_sz_mb", megabytes(.vectorBytes)),
            ("total_index_memory_sz_mb", megabytes(.segmentBytes, .vectorBytes)),
            ("offset_vectors_sz_mb", megabytes(.positionBytes)),
            ("doc_table_size_mb", megabytes(.columnBytes)),
            ("key_table_size_mb", megabytes(.keyBytes)),
            ("records_per_doc_avg", mean(.postings, for: .documents)),
            ("bytes_per_record_avg", mean(.postingBytes, for: .postings)),
            ("offsets_per_term_avg", mean(.words, for: .postings)),
            ("offset_bits_per_record_avg", mean(.positionBytes, for: .words, times: 8)),
            ("hash_indexing_failures", .integer(sum(.failures))),
            ("indexing", .integer(progress.contains { $0 != nil } ? 1 : 0)),
            ("percent_indexed", .double(progress.reduce(0) { $0 + ($1 ?? 1) } / Double(max(1, rows.count)))),
            ("unlinked_vectors", .integer(sum(.unlinkedVectors))),
            ("Index Errors", .map(errors)),
            ("failed_documents", Self.failures(in: rows)),
        ]
        if let words = definition.stopWords { facts.append(("stopwords_list", .list(words.map(Fact.bulk)))) }
        Fact.map(facts).write(to: reply)
    }

    /// The latest failures of all shards, the newest first.
    private static func failures(in rows: [Row]) -> Fact {
        let all = rows.flatMap { $0[Figure.openFailures.rawValue].elements.reversed() }.filter { !$0.isAbsent }
        let latest = all.sorted { $0[0].integer > $1[0].integer }.prefix(IndexFailures.listLength)
        return .list(
            latest.map { failure in
                .map(zip(["key", "field", "reason"], 1...).map { ($0, .bulk(failure[$1].string ?? [])) })
            }
        )
    }

    private static func facts(of definition: Definition) -> [(String, Fact)] {
        let facts: [(String, Fact?)] = [
            ("key_type", .word(definition.isJSON ? "JSON" : "HASH")),
            ("prefixes", .list(definition.prefixes.map(Fact.text))),
            ("filter", definition.filter.map(Fact.text)),
            ("default_language", definition.language == .english ? nil : .word(definition.language.name)),
            ("language_field", definition.languageField.map(Fact.text)),
            ("default_score", .double(definition.score)),
            ("score_field", definition.scoreField.map(Fact.text)),
            ("payload_field", definition.payloadField.map(Fact.text)),
        ]
        return facts.compactMap { name, fact in fact.map { (name, $0) } }
    }

    private static func facts(of vamana: VamanaSettings) -> [(String, Fact)] {
        let facts: [(String, Fact?)] = [
            ("graph_max_degree", .integer(vamana.degree)),
            ("construction_window_size", .integer(vamana.constructionWindow)),
            ("compression", .word(vamana.compression.name)),
            ("training_threshold", vamana.trainingThreshold.map(Fact.integer)),
            ("reduced_dim", vamana.reducedDimension.map(Fact.integer)),
        ]
        return facts.compactMap { name, fact in fact.map { (name, $0) } }
    }

    private static func fact(of field: Field, version: UInt8) -> Fact {
        var facts: [(String, Fact)] = [
            ("identifier", .text(field.identifier)), ("attribute", .text(field.name)), ("type", .word(field.typeName)),
        ]
        switch field.kind {
        case .text(let weight): facts.append(("WEIGHT", .double(weight)))
        case .tag(let separator, _): facts.append(("SEPARATOR", .text(separator.map { [$0] } ?? [])))
        case .vector(let settings):
            facts += [("algorithm", .word(settings.algorithmName)), ("data_type", .word(settings.element.name))]
            facts += [("dim", .integer(settings.dimension)), ("distance_metric", .word(settings.metric.name))]
            if let vamana = settings.vamana {
                facts += Self.facts(of: vamana)
            } else if let graph = settings.graph {
                facts += [("M", .integer(graph.linkCount)), ("ef_construction", .integer(graph.efConstruction))]
            }
        case .shape(let system): facts.append(("coord_system", .word(system.name)))
        case .numeric, .geo: break
        }
        let flags = field.flags.map(Fact.word)
        return version == 3
            ? .map(facts + [("flags", .list(flags))]) : .list(facts.flatMap { [.word($0), $1] } + flags)
    }
}

/// A part of the reply.
private enum Fact {
    case text([UInt8])
    case bulk([UInt8])
    case integer(Int)
    case double(Double)
    case list([Fact])
    case map([(String, Fact)])

    static func word(_ word: String) -> Fact { .text(Array(word)) }

    func write(to reply: ReplyBuffer) {
        switch self {
        case .text(let text) where !text.contains(where: { $0 == 10 || $0 == 13 }): reply.simple(quoting: text)
        case .text(let text), .bulk(let text): reply.bulk(text)
        case .integer(let integer): reply.integer(integer)
        case .double(let double): reply.double(double)
        case .list(let facts):
            reply.array(facts.count)
            for fact in facts { fact.write(to: reply) }
        case .map(let pairs):
            reply.map(pairs.count)
            for (name, fact) in pairs {
                reply.simple(name)
                fact.write(to: reply)
            }
        }
    }
}
