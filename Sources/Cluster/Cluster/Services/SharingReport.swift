// The result of a change that all members share.

/// The reply to CLUSTER EVERYWHERE. The lists are sorted.
public struct SharingReport: Equatable, Sendable {
    /// The members that have saved and applied the change.
    public package(set) var confirmed: [NodeID] = []
    /// The members that have not answered in time. They get the change later.
    public package(set) var pending: [NodeID] = []
    public package(set) var failures: [NodeID: String] = [:]

    package init() {}
}
