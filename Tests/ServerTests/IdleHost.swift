// A host for nodes that tests create without starting them.

import ApusConfiguration

@testable import ApusServer

struct IdleHost: NodeHost {
    let supervision = Supervision.no
    let heapByteCount: Int? = nil
    let directory: String? = nil

    func enterDirectory(_ path: String) -> String { path }
    func raiseFileLimit(to count: Int) {}
    func apply(_ directive: String, of configuration: Configuration) {}
    func warning(about directive: String) -> String? { nil }
    func configurationDidChange(_ configuration: Configuration) {}
    func roleDidChange(isReplica: Bool) {}
    func workerDidStart(_ pulse: Pulse) {}
    func nodeIsReady() {}
    func nodeDidEnd(failure: String?) {}
}
