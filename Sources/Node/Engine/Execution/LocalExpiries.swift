// The keys that a writable replica must examine, because its clients may have given them an expiry.

/// The keys that may have to be removed, ordered by the time at which they must be examined.
struct LocalExpiries {
    private final class Appointment: Timed {
        let key: KeyName
        /// Unix milliseconds.
        let deadline: Int64?
        var heapIndex = 0

        init(_ key: KeyName, at time: Int64) {
            self.key = key
            deadline = time
        }
    }

    private var appointments: [KeyName: Appointment] = [:]
    private var order = Deadlines<Appointment>()

    var count: Int { appointments.count }

    func due(at now: Int64) -> KeyName? { order.due(at: now)?.key }

    /// - Parameter time: nil to forget the key.
    mutating func examine(_ key: KeyName, at time: Int64?) {
        if let former = appointments.removeValue(forKey: key) { order.remove(former) }
        guard let time else { return }
        let appointment = Appointment(key, at: time)
        appointments[key] = appointment
        order.insert(appointment)
    }
}
