// Tests that features do not clear each other's obstacles.

import Testing

@testable import ApusEngine

@Suite struct `The obstacles of a worker` {
    @Test func `keep the bits of other features when the conditions change`() {
        var obstacles = WorkerObstacles()
        obstacles.setCongested(true)
        obstacles.setMeasured(true)
        obstacles.replace([], with: .paused, isStalled: false)

        obstacles.replace(.paused, with: .loading, isStalled: false)
        obstacles.setMeasured(false)

        #expect(obstacles.all == [.congested, .loading])
    }

    @Test func `show a stall until it ends`() {
        var obstacles = WorkerObstacles()

        obstacles.replace([], with: [], isStalled: true)
        #expect(obstacles.all == .besideScript)
        obstacles.replace([], with: [], isStalled: false)
        #expect(obstacles.all == [])
    }
}
