// Tests that the multiplier of the command table still suits the commands.

import ApusCommands
import Testing

@testable import ApusNodeCommands

@Suite struct `The standard command table` {
    @Test func `has nearly every name in its first slot`() {
        let displaced = CommandFamilies.standardTable.displacedNames

        // TDIGEST.MIN and TDIGEST.MAX collide with every multiplier.
        #expect(displaced.count == 1, "choose another multiplier in FoldedName.place: \(displaced)")
    }
}
