// The steps of a run of a pipeline (docs/internals/pipelines.md). They need `ClusterFeature.pipelineRuns`.
//
// A command is named by its index in the run. An `end` is the index of the first command that does not belong to it.

internal import ApusProtocol

public enum RunStep: Sendable {
    /// Prepares the commands up to the first command that cannot run at once. The step never waits for a lock.
    case prepare(Step.Prepare)
    /// Drops the commands from `end` on, because another shard has not taken that command.
    ///
    /// The participant gets another name. So if a crash takes this step back, the decision does not cover the longer intent.
    case shorten(TransactionID, end: Int, as: ParticipantID)
    /// The home runs the commands that it has prepared, up to `end`.
    case decide(TransactionID, HomeTerm, participants: [ParticipantID], end: Int)
}

/// The command at which a shard has stopped preparing a run.
public struct RunCut: Equatable, Sendable {
    package enum Reason: Int, Sendable {
        /// Another transaction has one of its keys for a moment.
        case locked
        /// Others often want one of its keys, which should stay out of runs for a while.
        case contended
        /// The command's slot is moving, the command needs too much memory, or a blocked client must be served first.
        case unfit
    }

    package let end: Int
    package let reason: Reason
}

// MARK: - Encoding

extension RunStep: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        switch try reader.number() {
        case 0: self = .prepare(try reader.value())
        case 1: self = try .shorten(reader.value(), end: reader.number(), as: reader.value())
        case 2: self = try .decide(reader.value(), reader.value(), participants: reader.list(), end: reader.number())
        default: throw MalformedMessage()
        }
    }

    func write(to writer: inout WireWriter) {
        switch self {
        case .prepare(let request): writer.variant(0, request)
        case .shorten(let id, let end, let participant):
            writer.variant(1, id)
            writer.number(end)
            writer.value(participant)
        case .decide(let id, let term, let participants, let end):
            writer.variant(2, id)
            writer.value(term)
            writer.list(participants)
            writer.number(end)
        }
    }
}

extension RunCut: WireValue {
    init(from reader: inout WireReader) throws(MalformedMessage) {
        end = try reader.number()
        reason = try reader.choice()
    }

    func write(to writer: inout WireWriter) {
        writer.number(end)
        writer.number(reason.rawValue)
    }
}
