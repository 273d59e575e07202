// Tests the mailbox with several senders and a receiver that sleeps.

import Foundation
import Testing

@testable import ApusEngine

@Suite struct `A mailbox` {
    @Test func `delivers every message, and those of each sender in order`() {
        let (senders, each) = (4, 2000)
        let bell = DispatchSemaphore(value: 0)
        let mailbox = Mailbox<(sender: Int, number: Int)> { bell.signal() }
        for sender in 0..<senders {
            Thread.detachNewThread {
                for number in 0..<each { mailbox.post((sender, number)) }
            }
        }

        var next = [Int](repeating: 0, count: senders)
        var batch: [(sender: Int, number: Int)] = []
        while next.reduce(0, +) < senders * each {
            mailbox.takeAll(swapping: &batch)
            for message in batch {
                #expect(message.number == next[message.sender])
                next[message.sender] = message.number + 1
            }
            batch.removeAll(keepingCapacity: true)
            if next.reduce(0, +) < senders * each, mailbox.prepareToSleep() { bell.wait() }
            mailbox.didWake()
        }
    }
}
