// The configuration in force, for all threads. Each worker also has a copy, which needs no lock.

package import ApusConfiguration
internal import Synchronization

/// Thread: any.
package final class ConfigurationStore: Sendable {
    private let value: Mutex<Configuration>

    package init(_ configuration: Configuration) { value = Mutex(configuration) }

    package var current: Configuration { value.withLock { $0 } }

    package func withLock<Result: Sendable, Failure>(
        _ body: (inout Configuration) throws(Failure) -> Result
    ) throws(Failure) -> Result {
        try value.withLock { (configuration) throws(Failure) in try body(&configuration) }
    }
}
