// A rate per second, for the instantaneous values of INFO.

/// The mean of the last sixteen samples. A sample is taken at each tick.
package struct Rate: Sendable {
    private var samples = [Double](repeating: 0, count: 16)
    private var next = 0
    private var last: (time: Int64, total: Int64)?

    package var perSecond: Double { samples.reduce(0, +) / Double(samples.count) }

    mutating func note(_ total: Int64, at milliseconds: Int64) {
        defer { last = (milliseconds, total) }
        guard let last, milliseconds > last.time else { return }
        samples[next] = Double(total - last.total) * 1000 / Double(milliseconds - last.time)
        next = (next + 1) % samples.count
    }
}
