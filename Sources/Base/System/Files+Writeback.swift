// Lets the disk begin to write a file that is synced later.

internal import CApusSystem

extension Files {
    package static func startWriteback(of descriptor: Int32) { apus_start_writeback(descriptor) }
}
