// The facts that most code needs of an executor's parts, and the rules that have no state of their own.

internal import ApusCluster
internal import ApusCommands
internal import ApusKeyspace

extension Executor {
    // MARK: Rules

    public var slotMeter: SlotMeter { SlotMeter(executor: self) }
    public var keyMeter: KeyMeter { KeyMeter(executor: self) }
    public var access: AccessControl { AccessControl(executor: self) }
    var routing: SlotRouting { SlotRouting(executor: self) }
    public var libraries: LibraryInstaller { LibraryInstaller(executor: self) }
    public var keyEvents: KeyEventPublisher { KeyEventPublisher(executor: self) }
    var monitors: MonitorFeed { MonitorFeed(executor: self) }
}
