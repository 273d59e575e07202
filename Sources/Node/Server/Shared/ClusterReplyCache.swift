// A cache of replies about the cluster's topology. They are long in a large cluster, and many clients ask for them.

package import ApusCluster
package import ApusProtocol

/// The last reply to each of a few commands, for each kind of client. Thread: the cluster's.
package final class ClusterReplyCache {
    private struct Form: Hashable {
        let command: String
        let view: ClientView
        /// The version of RESP.
        let version: UInt8
    }

    private struct Kept {
        let version: ViewVersion
        let reply: [UInt8]
    }

    private var kept: [Form: Kept] = [:]

    /// Writes the cached reply if its data have not changed. Otherwise calls `write`, and caches the result.
    ///
    /// - Parameters:
    ///   - name: the command's name.
    ///   - version: the present version of the data in the reply; nil to bypass the cache.
    package func write(
        _ name: String,
        for view: ClientView,
        at version: ViewVersion?,
        to reply: ReplyBuffer,
        _ write: () -> Void
    ) {
        // A client can choose among many local addresses, and each would need an entry.
        guard let version, view.localIP.isEmpty else { return write() }
        let form = Form(command: name, view: view, version: reply.version)
        if let known = kept[form], known.version == version { return known.reply.withBytes { reply.append($0) } }
        let mark = reply.mark
        write()
        kept[form] = Kept(version: version, reply: reply.bytes(since: mark).array)
    }
}
