// Tests the settings that an executor derives from the configuration.

import ApusConfiguration
import Testing

@testable import ApusEngine

@Suite struct `The settings of an executor` {
    @Test(arguments: [(100, 0, 100), (10_000, 0, 10_000), (10_000, 2, 2000), (-1, 2, 2000), (-1, 0, UInt64.max)])
    func `call a command slow from the lower threshold on`(slowlog: Int, monitor: Int, ticks: UInt64) {
        var configuration = Configuration()
        configuration.slowlogLogSlowerThanMicroseconds = slowlog
        configuration.latencyMonitorThresholdMilliseconds = monitor

        let settings = ExecutionSettings(configuration, Ticks(perMicrosecond: 1) { 0 })

        #expect(settings.slowTicks == ticks)
    }
}
