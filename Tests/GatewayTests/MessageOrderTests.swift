// Tests that the messages of one publisher keep their order, wherever its commands run.

import ApusConfiguration
import ApusGateway
import Testing

@testable import ApusNodeSimulator

@Suite struct `The messages of one publisher` {
    @Test(arguments: [false, true])
    func `keep their order for a subscriber that is behind`(isPerKey: Bool) {
        let cluster = GatewayCluster.warm()
        cluster[0].gateway.settings.consistency = isPerKey ? .perKey : .strict
        let subscriber = cluster.begin(["SUBSCRIBE news"], on: 1)
        cluster.replies(to: subscriber)
        cluster.stopped = [1]
        let script = #"EVAL "return redis.call('PUBLISH', 'news', ARGV[1])""#

        let reply = cluster.say(
            "\(script) 1 a u",
            "\(script) 1 b v",
            "MULTI",
            "INCR a",
            "PUBLISH news w",
            "EXEC",
            "PUBLISH news x",
            "\(script) 2 a b y",
            "PUBLISH news z"
        )
        cluster.stopped = []
        cluster.run(milliseconds: 200)

        #expect(reply == ":1 :1 +OK +QUEUED +QUEUED *2 :1 :1 :1 :1 :1")
        #expect(cluster.replies(to: subscriber).split(separator: " ").filter { $0.count == 1 }.joined() == "uvwxyz")
    }
}
