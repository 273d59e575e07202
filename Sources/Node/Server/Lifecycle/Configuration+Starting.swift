// Completes the configuration of a node that is about to start, and checks that this machine can run it.

package import ApusConfiguration
internal import ApusEngine
internal import ApusKeyspace
internal import ApusStorage
internal import ApusSystem
internal import Glibc

extension Configuration {
    /// Reads the shared settings and the cluster's secret, and throws if a node cannot run with this configuration.
    package mutating func prepareForStart() throws(Refusal) {
        // Tables unmap their buckets in pieces. With larger pages, the kernel would also erase the buckets beside them.
        guard SystemMemory.pageByteCount <= Pages.greatestByteCount else {
            throw Refusal(
                "The pages of this kernel have \(SystemMemory.pageByteCount >> 10) KiB, but \(Product.name) needs "
                    + "\(Pages.greatestByteCount >> 10) KiB or less."
            )
        }
        if isClusterEnabled { adopt(try SharedStateFile(self).load()) }
        do throws(ApplyError) {
            try readClusterSecretFile()
            try checkClusterFeatures()
        } catch {
            throw Refusal("\(error.directive): \(error.reason)")
        }
        let partitionCount = Core.partitionCount(workers: workerCount, runsScriptsConcurrently: runsScriptsConcurrently)
        let each = Keyspace.emptyDatabaseByteCount * partitionCount
        let memory = SystemMemory.physicalByteCount
        guard isClusterEnabled || memory == 0 || databases * each <= memory else {
            throw Refusal("databases: \(databases) empty databases need more memory than this machine has")
        }
    }

    /// Throws if the log file cannot be written.
    package func checkLogFile() throws(Refusal) {
        guard !logFile.isEmpty else { return }
        let file = unsafe open(logFile, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o644)
        guard file >= 0 else { throw Refusal("Can't open the log file: \(SystemError(logFile).reason)") }
        close(file)
    }
}
