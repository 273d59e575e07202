// Tests `ContactQuery`, a small message that a primary sends instead of a PING to check that a peer receives its
// messages. An answer counts as a contact, and contacts renew the primary's lease (see `LeaseTests`).

import Testing

@testable import ApusCluster

@Suite struct `A contact query` {
    /// A healthy cluster of four nodes that understand light MODULE messages. Each peer has been sent its first query.
    private func serving() throws -> FourNodes {
        var cluster = try FourNodes()
        for index in cluster.peers.indices { cluster.peers[index].header.flags.insert(.understandsLightModule) }
        cluster.subject.live(.seconds(5), with: cluster.peers)
        return cluster
    }

    /// The queries and answers that the last step has sent.
    private func queries(of cluster: FourNodes) -> [(query: ContactQuery, link: LinkID)] {
        cluster.subject.effects.compactMap { effect in
            guard case .send(let bytes, let link) = effect,
                case .light(.module(let message))? = try? BusMessage(decoding: bytes[...]),
                let query = ContactQuery(message)
            else { return nil }
            return (query, link)
        }
    }

    /// Runs a tick in which all peers answer PINGs. Their gossip about each other makes most PINGs unnecessary.
    ///
    /// - Parameter answering: whether the peers also answer contact queries.
    /// - Returns: how many PINGs and queries were sent.
    private func step(_ cluster: inout FourNodes, answering: Bool) -> (pings: Int, questions: Int) {
        cluster.subject.wait(.milliseconds(100))
        let (effects, questions) = (cluster.subject.effects, queries(of: cluster))
        let pings = cluster.subject.sent(.ping).count
        for question in questions where answering { reply(to: question.query, on: question.link, in: &cluster) }
        cluster.subject.effects = effects
        cluster.subject.answer(as: cluster.peers)
        for (peer, link) in zip(cluster.peers, cluster.inbound) {
            var news = cluster.peers.filter { $0.id != peer.id }.map { $0.gossipEntry() }
            for index in news.indices { news[index].pongReceivedSeconds = cluster.subject.now.gossipSeconds }
            cluster.subject.receive(.ping(Heartbeat(gossip: news)), from: peer, on: link)
        }
        return (pings, questions.count)
    }

    private func reply(to query: ContactQuery, on link: LinkID, in cluster: inout FourNodes) {
        let answer = ContactQuery(.answer, askedAt: query.askedAt)
        cluster.subject.handle(.received(BusMessage.light(.module(answer.message)).encoded(), on: link))
    }

    @Test func `is a light MODULE message of 37 bytes`() {
        let packet = BusMessage.light(.module(ContactQuery(.question, askedAt: 0x0102_0304_0506_0708).message))
            .encoded()

        #expect(packet.count == 37)
        #expect(packet.suffix(9) == [0, 1, 2, 3, 4, 5, 6, 7, 8])
        // Captured from Redis and Valkey for a module with this name.
        #expect(ModuleMessage.moduleID("bustestab") == 0x6EEB_2D7A_CB5A_6C00)
    }

    @Test func `is answered on its link with the same time`() throws {
        var cluster = try serving()
        let question = ContactQuery(.question, askedAt: -5)

        cluster.subject.handle(
            .received(BusMessage.light(.module(question.message)).encoded(), on: cluster.inbound[0])
        )

        let answer = try #require(queries(of: cluster).first)
        #expect(answer.link == cluster.inbound[0])
        #expect(answer.query == ContactQuery(.answer, askedAt: -5))
    }

    @Test func `is not answered while the worker threads do not respond`() throws {
        var cluster = try serving()
        cluster.subject.handle(.workersRespond(false))
        let question = ContactQuery(.question, askedAt: 7)

        cluster.subject.handle(
            .received(BusMessage.light(.module(question.message)).encoded(), on: cluster.inbound[0])
        )

        #expect(queries(of: cluster).isEmpty)
    }

    @Test(arguments: [true, false])
    func `replaces PINGs for nodes that answer it, and the lease is always held`(answering: Bool) throws {
        var cluster = try serving()
        var (pings, questions) = (0, 0)

        for number in 0..<300 {
            let sent = step(&cluster, answering: answering)
            #expect(cluster.subject.state.core.holdsLease)
            guard number >= 100 else { continue }
            pings += sent.pings
            questions += sent.questions
        }

        // The lease needs two contacts per second. The PING that goes to a random node every second provides one of
        // them. The counts cover 20 seconds.
        if answering {
            #expect(questions >= 10 && pings <= 21, "\(questions) questions, \(pings) PINGs")
        } else {
            #expect(questions == 0 && pings >= 30, "each link was tried once: \(questions) questions, \(pings) PINGs")
        }
    }

    @Test func `is not sent any more when answers stop`() throws {
        var cluster = try serving()
        let peer = cluster.peers[0]
        let index = try #require(cluster.subject.state.nodes.index(of: peer.id))
        let link = try #require(cluster.subject.node(peer)?.outbound)
        cluster.subject.state.lease.contacts.answersQueries[index] = true

        cluster.subject.wait(.seconds(1))
        cluster.subject.wait(.seconds(1))

        #expect(cluster.subject.state.lease.contacts.answersQueries[index] == false)
        #expect(!cluster.subject.state.core.links.contains(link) || cluster.subject.state.nodes[index].pingSent != nil)
    }

    @Test func `makes no contact if the answer has a wrong time or comes on another link`() throws {
        var cluster = try serving()
        let index = try #require(cluster.subject.state.nodes.index(of: cluster.peers[0].id))
        let link = try #require(cluster.subject.state.nodes[index].outbound)
        let before = cluster.subject.state.nodes[index].leaseTimes.contactedAt
        let now = cluster.subject.now.milliseconds

        reply(to: ContactQuery(.question, askedAt: now + 1), on: link, in: &cluster)
        reply(to: ContactQuery(.question, askedAt: .max), on: link, in: &cluster)
        reply(to: ContactQuery(.question, askedAt: .min), on: link, in: &cluster)
        reply(to: ContactQuery(.question, askedAt: now), on: cluster.inbound[0], in: &cluster)

        #expect(cluster.subject.state.nodes[index].leaseTimes.contactedAt == before)
        reply(to: ContactQuery(.question, askedAt: now), on: link, in: &cluster)
        #expect(cluster.subject.state.nodes[index].leaseTimes.contactedAt == cluster.subject.now)
    }
}
