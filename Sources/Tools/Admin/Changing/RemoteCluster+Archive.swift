// Keeps a node in its cluster until the archive has the end of its log. No other node may have that part.

internal import ApusCluster

extension RemoteCluster {
    private static let uploadPatienceSeconds = 60
    /// A store that has failed gets the time for a few more attempts.
    private static let failurePatienceSeconds = 15

    /// Waits as long as the upload of a node without slots advances.
    func waitForArchive(of node: Survey.Node, _ reporter: any Reporter) throws {
        var info = try connection(to: node).info("archive")
        guard info["archive_pending"] == "1" else { return }
        reporter.note("Waiting for \(node.address) to upload the end of its log to the archive.")
        while info["archive_pending"] == "1" {
            let (uploaded, isFailing) = (info["archive_uploaded_bytes"], info["archive_status"] == "err")
            let hasNews = try poll(forSeconds: isFailing ? Self.failurePatienceSeconds : Self.uploadPatienceSeconds) {
                info = try connection(to: node).info("archive")
                return info["archive_pending"] != "1" || info["archive_uploaded_bytes"] != uploaded
                    || !isFailing && info["archive_status"] == "err"
            }
            guard hasNews else {
                throw AdminError(
                    "\(node.address) has not uploaded the end of its log to the archive, so it stays in the cluster. "
                        + (info["archive_error"].isEmpty ? "" : "It reports: \(info["archive_error"]) ")
                        + "Keep it running, and run the command again when the store works. "
                        + "To give up the times in that log, stop the node, and remove it by its id \(node.id)."
                )
            }
        }
    }
}
