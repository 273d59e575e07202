// Checks and loads the libraries that all nodes of a cluster share, or that come with slots or a file.

internal import ApusCommands
internal import ApusKeyspace
internal import ApusProtocol
internal import ApusScripting

public struct LibraryInstaller {
    let executor: Executor

    /// A library as it must be on every node.
    public struct SharedLibrary: Sendable {
        let name: String
        /// Nil if the library must not exist.
        let source: [UInt8]?

        public init(name: String, source: [UInt8]?) { (self.name, self.source) = (name, source) }
    }

    public enum LibraryCheck: Sendable {
        case valid(name: String)
        /// The error of FUNCTION LOAD, with its code.
        case invalid(String)
    }

    /// Makes the checks of FUNCTION LOAD REPLACE, and loads nothing. No script may be running on this worker.
    public func checkLibrary(_ source: [UInt8]) -> LibraryCheck {
        do throws(ScriptError) {
            var libraries = executor.core.scripts.libraries
            let library = try compileLibrary(source, isKnown: false)
            try libraries.insert(library)
            return .valid(name: library.name)
        } catch {
            return .invalid(error.text)
        }
    }

    /// Loads and deletes libraries as FUNCTION does, so that replicas and the append-only file get the changes.
    ///
    /// - Parameter shared: newest first. Of two libraries with the same function, only the first is loaded.
    /// - Returns: the errors by the name of the library; nil if this node must not write now.
    public func adopt(_ shared: [SharedLibrary]) -> [String: String]? {
        var failures: [String: String]?
        executor.withPartitions(executor.core.partitions.all) {
            executor.confirmConditions()
            let conditions = executor.core.conditions.current
            guard !conditions.isReplica, !conditions.isLoading, !conditions.isStaging, !executor.isHeldBack(.write)
            else {
                return
            }
            failures = install(shared)
        }
        return failures
    }

    /// Loads the libraries whose names are neither in use nor barred, as FUNCTION LOAD does. Returns the errors, for
    /// example that another library has a function of the same name.
    public func addMissingLibraries(_ sources: [[UInt8]], isBarred: (String) -> Bool) -> [String] {
        var failures: [String] = []
        executor.withPartitions(executor.core.partitions.all) {
            guard !executor.core.conditions.current.isReplica else { return }
            for source in sources {
                do throws(ScriptError) {
                    let name = try source.withBytes { text throws(ScriptError) in try ScriptHeader.libraryName(of: text)
                    }
                    guard executor.core.scripts.libraries[name] == nil, !isBarred(name) else { continue }
                    failures += install([SharedLibrary(name: name, source: source)]).values
                } catch {
                    failures.append(error.text)
                }
            }
        }
        return failures
    }

    /// Changes the libraries, and records the changes. All partitions must be locked. Returns the errors by name.
    private func install(_ shared: [SharedLibrary]) -> [String: String] {
        let present = executor.core.scripts.libraries
        let (libraries, failures) = merge(shared, into: present)
        let changed = shared.map(\.name).filter { present[$0] !== libraries[$0] }
        guard !changed.isEmpty else { return failures }
        executor.core.scripts.changeLibraries { $0 = libraries }
        // All deletions come first, because a function may have moved to another library.
        for name in changed where present[name] != nil { executor.call.propagate("FUNCTION", "DELETE" as String, name) }
        for library in changed.compactMap({ libraries[$0] }) {
            library.source.withBytes { executor.call.propagate("FUNCTION", "LOAD" as String, "REPLACE" as String, $0) }
        }
        executor.core.addChanges(changed.count)
        return failures
    }

    private func merge(_ shared: [SharedLibrary], into present: Libraries) -> (
        libraries: Libraries, failures: [String: String]
    ) {
        var (libraries, failures) = (present, [String: String]())
        for wanted in shared { libraries.remove(wanted.name) }
        for wanted in shared {
            guard let source = wanted.source else { continue }
            // The former version stays if the new one does not compile here.
            var library = present[wanted.name]
            do throws(ScriptError) {
                if library?.source != source {
                    let compiled = try compileLibrary(source, isKnown: true)
                    guard compiled.name == wanted.name else { throw ScriptError("The library has another name") }
                    library = compiled
                }
            } catch {
                failures[wanted.name] = error.text
            }
            do throws(ScriptError) { if let library { try libraries.insert(library) } } catch {
                failures[wanted.name] = error.text
            }
        }
        return (libraries, failures)
    }

    private func compileLibrary(_ source: [UInt8], isKnown: Bool) throws(ScriptError) -> Program {
        try source.withBytes { source throws(ScriptError) in
            try executor.scriptRunner.loadLibrary(source, isKnown: isKnown)
        }
    }

    /// Adds a library of a file that is being loaded, or replaces the one with its name.
    ///
    /// - Parameter isStaged: whether the file is loaded beside the present data.
    /// - Returns: the reason why the library is refused; nil if it was added.
    public func restoreLibrary(_ source: [UInt8], isStaged: Bool) -> String? {
        do throws(ScriptError) {
            let library = try compileLibrary(source, isKnown: true)
            try executor.core.scripts.changeLibraries(isStaged: isStaged) { all throws(ScriptError) in
                try all.insert(library)
            }
            return nil
        } catch {
            return error.text
        }
    }
}
