// Gives members of a set an expiry, and records exactly that.
//
// A replica keeps expired members until its primary removes them. So it gets only the members that have changed, with an
// absolute time and without a condition.

internal import ApusKeyspace
internal import ApusProtocol

struct MemberChanges {
    /// Whether the expiry has passed, so that the members are removed.
    let removes: Bool
    private let set: SetValue
    private let key: Key
    private let expiry: Int64?
    private let wasVolatile: Bool
    private let call: Call
    private var positions: [Int] = []

    /// - Parameter expiry: in Unix milliseconds; nil for none.
    init(of set: SetValue, _ key: Key, expiry: Int64?, mayRemove: Bool = true, _ call: Call) {
        (self.set, self.key, self.expiry, self.call) = (set, key, expiry, call)
        (removes, wasVolatile) = (mayRemove && expiry.map(call.isPast) == true, set.isVolatile)
    }

    var count: Int { positions.count }

    /// Adds the member if it is missing.
    mutating func apply(toMemberAt position: Int) {
        if removes { set.remove(call.arguments[position]) } else { set.put(call.arguments[position], expiry: expiry) }
        positions.append(position)
    }

    /// Records the changes and publishes their events, if there are any. Removes the key if the set is empty.
    ///
    /// - Parameter addsMembers: false if all changed members had existed.
    func report(_ event: KeyEvent, then second: KeyEvent? = nil, addsMembers: Bool = true) {
        guard count > 0 else { return }
        if call.isRecorded { propagate(addsMembers: addsMembers) }
        call.didChangeMembers(of: set, key, removes ? .set("srem") : event)
        if let second, !removes { call.notify(second, key) }
    }

    private func propagate(addsMembers: Bool) {
        guard !removes, wasVolatile || expiry != nil else {
            return call.propagating(removes ? "SREM" : "SADD", key, addMembers)
        }
        call.propagating(addsMembers ? "SADDEX" : expiry == nil ? "SPERSIST" : "SPEXPIREAT", key) { effect in
            if let expiry {
                if addsMembers { effect.add("PXAT") }
                effect.add(expiry)
            }
            effect.add("MEMBERS")
            effect.add(count)
            addMembers(to: effect)
        }
    }

    private func addMembers(to effect: EffectWriter) {
        for position in positions { effect.add(call.arguments[position]) }
    }
}

extension Call {
    /// Reports a change that may concern members with an expiry. Removes the key if the set is empty.
    func didChangeMembers(of set: SetValue, _ key: Key, _ event: KeyEvent) {
        withKeyspace(of: key) { $0.noteMembers(of: set, under: key, in: database) }
        didChange(key, event, isGone: removeIfEmpty(set, key))
    }
}
