// Subscribes clients, publishes messages, and delivers them to the clients of this worker.
//
//     publisher's worker                        subscriber's worker
//     find the workers with subscribers
//     encode the message
//     post it to these workers            ->    push it to each subscriber
//
// A worker also posts messages to itself. So a subscriber gets the messages in the order in which they were published,
// whatever workers the publishers belong to. Only messages that are published at the same time can reach two workers in
// different orders.
//
// The messages of a commit across shards first wait in the node's `MessageGate`, and later messages wait behind them.

public import ApusCluster
internal import ApusCommands
public import ApusProtocol

/// Thread: the worker's.
public final class Broker {
    @safe private unowned(unsafe) let executor: Executor
    private let core: Core
    private let call: Call
    private var shardChannelCheck = ShardChannelCheck()
    /// The number of subscriptions that have begun or ended on this worker.
    package private(set) var changeCount = 0

    init(_ executor: Executor) {
        self.executor = executor
        core = executor.core
        call = executor.call
    }

    // MARK: Publishing

    /// Publishes a message: to the subscribers on this node, and to the other nodes of the cluster or the replicas.
    ///
    /// - Parameter sharded: whether the channel is a shard channel.
    /// - Returns: the number of receivers on this node.
    @discardableResult
    public func publish(_ message: Bytes, to channel: Bytes, sharded: Bool = false) -> Int {
        var publication: Publication { Publication(channel: channel.array, message: message.array) }
        if let tentative = executor.frame.tentative {
            tentative.hold(HeldMessage(publication, sharded ? .sharded : .plain))
            // The message keeps its place among the changes for the replicas.
            if !core.isClusterEnabled { call.propagateMessage(sharded ? "SPUBLISH" : "PUBLISH", channel, message) }
            return core.channels.receiverCount(of: channel, sharded: sharded)
        }
        if executor.frame.heldMessages != nil {
            executor.frame.heldMessages?.append((publication, sharded))
            return core.channels.receiverCount(of: channel, sharded: sharded)
        }
        if executor.frame.commitMessages != nil {
            executor.frame.commitMessages?.append(HeldMessage(publication, sharded ? .sharded : .plain))
            return core.channels.receiverCount(of: channel, sharded: sharded)
        }
        // The messages of a shard channel all begin at the owner of its slot.
        if !sharded, executor.isRouted, router?.relays(message, to: channel) == true {
            return core.channels.receiverCount(of: channel, sharded: false)
        }
        if core.messageGate.isClosed, queues(HeldMessage(publication, sharded ? .sharded : .plain)) {
            return core.channels.receiverCount(of: channel, sharded: sharded)
        }
        let count = deliver(message, to: channel, sharded: sharded)
        if core.isClusterEnabled {
            publishOnBus(publication, sharded: sharded)
        } else {
            call.propagateMessage(sharded ? "SPUBLISH" : "PUBLISH", channel, message)
        }
        return count
    }

    /// The way to the entry node of the running command's client.
    private var router: (any SessionRouter)? { executor.frame.isRecoveringCommit ? nil : executor.session?.router }

    /// Publishes a message that another node has relayed. No command may be running.
    package func publishRelayed(_ message: Bytes, to channel: Bytes) {
        assert(executor.session == nil)
        if !core.reserves(channel) { publish(message, to: channel) }
        executor.wakeOthers()
    }

    func publish(_ publication: Publication, sharded: Bool) {
        publication.channel.withBytes { channel in
            publication.message.withBytes { _ = publish($0, to: channel, sharded: sharded) }
        }
    }

    /// - Parameter isOfMove: whether the key only changes its shard, which the clients of the gateway do not see.
    func publish(keyEvent message: Bytes, to channel: Bytes, isOfMove: Bool = false) {
        var held: HeldMessage { HeldMessage(Publication(channel: channel.array, message: message.array), .keyEvent) }
        if let tentative = executor.frame.tentative {
            tentative.hold(held)
        } else if executor.frame.commitMessages != nil {
            executor.frame.commitMessages?.append(held)
        } else if isOfMove {
            _ = deliver(message, to: channel, sharded: false, isCopy: true)
        } else if !core.messageGate.isClosed || !queues(held) {
            deliver(message, to: channel)
        }
    }

    /// Publishes a message whose transaction has committed.
    func release(_ held: HeldMessage) {
        let (publication, isSharded) = (held.publication, held.kind == .sharded)
        guard held.kind == .keyEvent || !core.isClusterEnabled else { return publish(publication, sharded: isSharded) }
        publication.channel.withBytes { channel in
            publication.message.withBytes { message in
                guard held.kind != .keyEvent else { return publish(keyEvent: message, to: channel) }
                deliver(message, to: channel, sharded: isSharded)
            }
        }
    }

    /// Publishes a message on this node only. Returns the number of receivers.
    @discardableResult
    func deliver(_ message: Bytes, to channel: Bytes, sharded: Bool = false) -> Int {
        deliver(message, to: channel, sharded: sharded, isCopy: makesCopies)
    }

    /// Whether the running commands repeat those of the primary or of a file, where their messages have begun. The
    /// events of a standby's batch begin here, because no other node of its cluster publishes them.
    private var makesCopies: Bool { !executor.origin.isClient && !executor.frame.isInChange }

    private func deliver(_ message: Bytes, to channel: Bytes, sharded: Bool, isCopy: Bool) -> Int {
        let count = core.channels.publish(message, to: channel, sharded: sharded, isCopy: isCopy) {
            executor.post(.publish($0), to: $1)
        }
        if count > 0, core.channels.isCongested { executor.workerObstacles.setCongested(true) }
        return count
    }

    private func publishOnBus(_ publication: Publication, sharded: Bool) {
        executor.host.publishOnBus(publication, sharded: sharded)
        guard executor.host.isBusCongested else { return }
        executor.workerObstacles.setCongested(true)
        if let session = executor.session { notePublication(to: publication.channel, by: session) }
    }

    /// Lets a session wait from now on if its message goes to a slow node.
    package func notePublication(to channel: @autoclosure () -> [UInt8], by session: Session) {
        guard executor.host.isBusCongested, case let prefix = ChannelFilter.prefix(of: channel(), isPattern: false),
            executor.host.isBusCongested(for: prefix)
        else { return }
        session.slowChannel = prefix
    }

    /// The channels of a script are known only afterwards.
    private func waitsForBus(_ command: Command, _ arguments: Arguments, of session: Session) -> Bool {
        if command.traits.contains(.publishes) { return executor.host.isBusCongested(for: arguments[1].array) }
        return command.flags.contains(.runsScript) && executor.host.isBusCongested(for: session.slowChannel)
    }

    /// Whether a command must wait because it may cause messages, and too many are on their way to workers or nodes.
    func waitsForSubscribers(_ work: WorkUnit) -> Bool {
        var senders: CommandFlags = []
        if core.messageGate.isCrowded { senders.formUnion([.write, .mayReplicate]) }
        if core.isCongested {
            senders.formUnion(
                executor.adopted.monitors.isEmpty ? [.write, .mayReplicate] : [.write, .mayReplicate, .readonly]
            )
        }
        let isBusCongested = executor.host.isBusCongested
        guard !senders.isEmpty || isBusCongested else {
            executor.workerObstacles.setCongested(false)
            return false
        }
        // A worker that loads a file delivers no messages meanwhile.
        guard !executor.isReplaying || executor.isFollowing else { return false }
        return !work.flags.isDisjoint(with: senders)
            || isBusCongested && work.flags.contains(.mayReplicate)
                && work.contains { waitsForBus($0, $1, of: work.session) }
    }

    /// Whether a session that has published must wait, because too many messages are on their way.
    package func isCongested(for session: Session) -> Bool {
        core.isCongested || core.messageGate.isCrowded || executor.host.isBusCongested(for: session.slowChannel)
    }

    // MARK: Commits across shards

    /// Passes on the messages of the commit that the session's step has just recorded. Its partitions must still be
    /// locked, so that no later event of its keys comes first.
    func concludeCommit() {
        defer { executor.frame.isRecoveringCommit = false }
        guard var messages = executor.frame.commitMessages.take(), !messages.isEmpty else { return }
        guard let point = executor.host.openCommitPoint else { return messages.forEach(release) }
        let plain = messages.filter { $0.kind == .plain }
        if !plain.isEmpty, router?.relaysWithReply(CommittedMessages(messages: plain, point: point)) == true {
            messages.removeAll { $0.kind == .plain }
        }
        if !messages.isEmpty { publishWhenSafe(CommittedMessages(messages: messages, point: point)) }
    }

    /// Lets messages begin on this node as soon as their commit is safe.
    package func publishWhenSafe(_ commit: CommittedMessages) {
        core.messageGate.append(commit)
        if core.messageGate.isCrowded { executor.workerObstacles.setCongested(true) }
    }

    /// Whether `releaseSafeMessages` has work.
    package var canReleaseMessages: Bool {
        core.messageGate.isClosed && core.messageGate.firstPoint.map(executor.host.safety) ?? .open != .open
    }

    /// Publishes the messages whose commits have become safe, and drops those of lost commits. Each worker calls it in
    /// each turn while the gate is closed.
    package func releaseSafeMessages() {
        core.messageGate.release(at: executor.now, safety: executor.host.safety) { held in
            let (publication, isSharded) = (held.publication, held.kind == .sharded)
            publication.channel.withBytes { channel in
                publication.message.withBytes { _ = deliver($0, to: channel, sharded: isSharded, isCopy: false) }
            }
            if held.kind != .keyEvent { publishOnBus(publication, sharded: isSharded) }
        }
        executor.wakeOthers()
    }

    /// Returns whether a message stays behind those of an earlier commit.
    @inline(never)
    private func queues(_ message: HeldMessage) -> Bool {
        guard !makesCopies else { return false }
        // A message may pass an overdue commit, but not one that has just become safe, whose client has its reply.
        if message.kind == .plain, canReleaseMessages { releaseSafeMessages() }
        let isTaken = core.messageGate.takes(message) {
            executor.report("Messages are dropped, because too many wait for the commit of a transaction across shards")
        }
        if core.messageGate.isCrowded { executor.workerObstacles.setCongested(true) }
        return isTaken
    }

    /// Pushes a published message to its subscribers on this worker.
    ///
    /// - Parameter view: the kind of connection that the message is for; nil for all.
    func deliver(_ delivery: ChannelRegistry.Delivery, for view: ClientView? = nil) {
        core.channels.didReceive(delivery)
        guard !delivery.list.subscriptions.isEmpty else { return }
        let frame = delivery.content.frame()
        for subscription in delivery.list.subscriptions where subscription.start < delivery.number {
            guard !delivery.isCopy || !subscription.session.isRouted else { continue }
            if view == nil || view == subscription.session.view { executor.host.push(frame, to: subscription.session) }
        }
    }

    /// Pushes a message that has begun on another node to the clients of this worker's gateway.
    ///
    /// - Parameters:
    ///   - words: as a subscriber gets them.
    ///   - serial: later subscriptions were not known there yet.
    package func deliver(relayed words: [Bytes], _ kind: ChannelKind, upTo serial: Int) {
        guard let list = core.channels.list(of: HashableBytes(words[1]), kind, worker: executor.index) else { return }
        let frame = PushedFrame(words)
        for subscription in list.subscriptions where subscription.serial <= serial {
            let session = subscription.session
            if session.isRouted, !session.isRemote { executor.host.push(frame, to: session) }
        }
    }

    // MARK: Subscribing

    /// - Returns: a prefix for the `ChannelFilter`, if some members may not send the messages yet.
    @discardableResult
    func subscribe(_ session: Session, to name: Bytes, _ kind: ChannelKind) -> [UInt8]? {
        let (subscriptions, name) = (session.subscriptions ?? Subscriptions(), HashableBytes(name))
        guard subscriptions[kind][name] == nil else { return nil }
        let subscription = core.channels.subscribe(session, to: name, kind)
        subscription.list.add(subscription)
        subscriptions[kind].insert(subscription)
        session.subscriptions = subscriptions
        noteChange(of: subscription, isOn: true)
        subscription.needsBus = core.isClusterEnabled && !session.isRouted
        guard subscription.needsBus, case let prefix = subscription.channel.filterPrefix else { return nil }
        return core.busInterest.add(prefix) ? nil : prefix
    }

    /// Lets one session stand for a number of subscribers, which may be 0.
    package func subscribe(_ session: Session, to topic: Topic, weight: Int) {
        topic.name.withBytes { name in
            guard weight > 0 else { return unsubscribe(session, from: name, topic.kind) }
            subscribe(session, to: name, topic.kind)
            if let subscription = session.subscriptions?[topic.kind][HashableBytes(name)] {
                core.channels.setWeight(of: subscription, to: weight)
            }
        }
    }

    func unsubscribe(_ session: Session, from name: Bytes, _ kind: ChannelKind) {
        guard let subscription = session.subscriptions?[kind].remove(HashableBytes(name)) else { return }
        end(subscription)
        if session.subscriptions?.count == 0 { session.subscriptions = nil }
    }

    /// Ends all subscriptions without a reply, because the client has disconnected or has sent RESET.
    public func endSubscriptions(of session: Session) {
        guard let subscriptions = session.subscriptions else { return }
        session.subscriptions = nil
        for kind in [ChannelKind.plain, .pattern, .sharded] { subscriptions[kind].all.forEach(end) }
    }

    private func end(_ subscription: Subscription) {
        subscription.list.remove(subscription)
        core.channels.unsubscribe(subscription)
        if subscription.needsBus { core.busInterest.remove(subscription.channel.filterPrefix) }
        noteChange(of: subscription, isOn: false)
    }

    private func noteChange(of subscription: Subscription, isOn: Bool) {
        changeCount += 1
        subscription.serial = changeCount
        let channel = subscription.channel
        subscription.session.router?.subscriptionDidChange(Topic(channel.kind, channel.name.bytes), isOn: isOn)
    }

    /// Ends the subscriptions of this worker's clients to shard channels whose slot this node has lost, and tells the
    /// clients. Called when conditions have changed.
    public func endLostSubscriptions() {
        guard let map = executor.adopted.publishedSlotMap, shardChannelCheck.begin(for: map) else { return }
        guard !core.channels.isEmpty else { return }
        for list in core.channels.shardLists(of: executor.index) {
            guard let channel = list.subscriptions.first?.channel else { continue }
            let name = channel.name.bytes
            guard !name.withBytes({ map.isMine(hashSlot(of: $0)) }) else { continue }
            for subscription in list.subscriptions where !subscription.session.isRouted {
                let session = subscription.session
                name.withBytes { unsubscribe(session, from: $0, .sharded) }
                let notice = ReplyBuffer(capacity: 128)
                notice.version = session.version
                name.withBytes { notice.subscription(ChannelKind.sharded.unsubscribingWord, $0, session, .sharded) }
                executor.host.push(PushedFrame(encoded: notice.unsent.array), to: session)
            }
        }
    }
}

extension Core {
    /// Delivers a message that another node has published. Thread: any.
    ///
    /// - Returns: false if the message was dropped, because a worker has not taken 256 MB of earlier ones.
    @discardableResult
    public func deliver(_ publication: Publication, sharded: Bool) -> Bool {
        guard inboxes.allSatisfy({ $0.byteCount < 256 << 20 }) else { return false }
        publication.channel.withBytes { channel in
            // The other node may have another version or configuration, which lets its clients use any channel.
            guard !reserves(channel) else { return }
            publication.message.withBytes { message in
                _ = channels.publish(message, to: channel, sharded: sharded, isCopy: true) {
                    post(.publish($0), to: $1)
                }
            }
        }
        return true
    }

    /// Delivers a message with addresses of nodes, which depend on the subscriber's connection. Thread: any.
    public func deliver(to channel: String, _ message: (ClientView) -> String) {
        for view in [false, true].flatMap({ tls in [false, true].map { ClientView(usesTLS: tls, isIPv6: $0) } }) {
            Array(channel.utf8).withBytes { channel in
                Array(message(view).utf8).withBytes { message in
                    _ = channels.publish(message, to: channel, sharded: false, isCopy: true) { delivery, worker in
                        post(.performWithoutKeys { $0.broker.deliver(delivery, for: view) }, to: worker)
                    }
                }
            }
        }
    }
}

extension Session {
    /// The number of subscriptions of one kind.
    public final func subscriptionCount(_ kind: ChannelKind) -> Int { subscriptions?[kind].count ?? 0 }
    /// The estimated memory of the client's subscriptions, in bytes.
    public final var subscriptionByteCount: Int { subscriptions?.byteCount ?? 0 }

    public final func isSubscribed(to name: Bytes, _ kind: ChannelKind) -> Bool {
        subscriptions?[kind][HashableBytes(name)] != nil
    }

    package final var topics: [Topic] {
        ChannelKind.allCases.flatMap { kind in (subscriptions?[kind].names ?? []).map { Topic(kind, $0) } }
    }

    /// Notes whether the client is a subscriber. With RESP2, it may then only send a few commands, because it could not
    /// tell their replies from messages.
    func subscriptionsDidChange() {
        isSubscriber = subscriptions != nil
        mayGetPushes = isSubscriber || tracking != nil || isTrackingTarget
        if isSubscriber, version == 2 {
            obstacles.insert(.onlySubscribes)
        } else {
            obstacles.remove(.onlySubscribes)
        }
    }
}

extension Command {
    /// Whether the replies are pushes, which CLIENT REPLY OFF does not omit.
    var repliesWithPushes: Bool { flags.isSuperset(of: [.pubsub, .noscript]) }

    /// Whether a subscriber with RESP2 may send the command.
    var isForSubscribers: Bool { repliesWithPushes || traits.contains(.forSubscribers) }
}
