// List commands that move an element from one list to another: LMOVE and RPOPLPUSH.

internal import ApusKeyspace
internal import ApusProtocol

extension ListCommands {
    static let lmove = Command(
        "lmove",
        "Moves an element from an end of one list to an end of another.",
        arity: .exactly(5),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom],
        traits: .movesElements,
        group: .list,
        since: "6.2.0",
        syntax: "<source:key> <destination:key> wherefrom(LEFT | RIGHT) whereto(LEFT | RIGHT)",
        isQuick: true
    ) { call throws(CommandError) in
        let (source, target) = (try call.listEnd(3), try call.listEnd(4))
        if try !move(call, from: source, to: target) { call.storeNothing(nil) }
    }

    static let rpoplpush = Command(
        "rpoplpush",
        "Moves the last element of one list to the head of another.",
        arity: .exactly(3),
        keys: .one(at: 1, [.readWrite, .access, .delete]),
        .one(at: 2, [.readWrite, .insert]),
        flags: [.write, .denyoom],
        traits: .movesElements,
        group: .list,
        since: "1.2.0",
        syntax: "<source:key> <destination:key>",
        isQuick: true
    ) { call throws(CommandError) in
        if try !move(call, from: .tail, to: .head) { call.storeNothing(nil) }
    }

    /// Moves an element from the list at the first key to the list at the second, and replies with it. Returns false if
    /// the first list does not exist.
    static func move(_ call: Call, from source: ListEnd, to target: ListEnd) throws(CommandError) -> Bool {
        let (sourceKey, targetKey) = (call.key(1), call.key(2))
        guard let list = try call.find(sourceKey, as: ListValue.self) else { return false }
        if sourceKey.bytes.isEqual(to: targetKey.bytes) {
            rotate(call, list, from: source, to: target)
            call.didChange(sourceKey, target.pushEvent)
            call.notify(source.popEvent, sourceKey)
            return true
        }
        let destination = try call.findOrMake(targetKey, as: ListValue.self)
        list.pop(at: source) { element in
            call.reply.bulk(element)
            element.withBytes { destination.push($0, at: target) }
            guard call.recordsMoveInHalves else { return }
            call.propagate(source == .head ? "LPOP" : "RPOP", sourceKey)
            call.propagate(target == .head ? "LPUSH" : "RPUSH", targetKey, element)
        }
        let isGone = call.removeIfEmpty(list, sourceKey)
        call.didChange(targetKey, target.pushEvent)
        call.didChange(sourceKey, source.popEvent, isGone: isGone)
        return true
    }

    private static func rotate(_ call: Call, _ list: ListValue, from source: ListEnd, to target: ListEnd) {
        guard source != target else { return call.reply.bulk(list.element(at: source)) }
        // The element must be copied, because a list cannot push bytes from its own memory.
        var copy: [UInt8] = []
        list.pop(at: source) { element in
            call.reply.bulk(element)
            copy = element.withBytes { $0.array }
        }
        copy.withBytes { list.push($0, at: target) }
    }
}
