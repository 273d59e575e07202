// Lets a script wait for another node, while its worker serves other clients.
//
// A coroutine of Lua cannot pause inside `table.sort` or `string.gsub`. A thread could, but each call would then cost
// two wake-ups, and the simulator could not repeat a run.

internal import CApusLua

/// Memory: owns its stack, and must not be released while it is suspended. Thread: the one that has started it.
@safe
package final class Fiber {
    private var handle: OpaquePointer?
    /// Nil while nothing runs.
    private var body: (() -> Void)?

    /// Fails if the system refuses the memory.
    package init?() {
        unsafe handle = apus_fiber_create(
            { unsafe Unmanaged<Fiber>.fromOpaque($0).takeUnretainedValue().runBody() },
            Unmanaged.passUnretained(self).toOpaque()
        )
        if unsafe handle == nil { return nil }
    }

    deinit { if let handle = unsafe handle { unsafe apus_fiber_destroy(handle) } }

    /// Sets the work that the next `resume` begins.
    package func prepare(_ body: @escaping () -> Void) {
        assert(self.body == nil, "a fiber runs one body at a time")
        self.body = body
    }

    /// Runs the body until it suspends or returns. Returns whether it has returned.
    package func resume() -> Bool {
        if let handle = unsafe handle { unsafe apus_fiber_resume(handle) }
        return body == nil
    }

    /// Called by the body.
    package func suspend() { if let handle = unsafe handle { unsafe apus_fiber_suspend(handle) } }

    private func runBody() {
        let running = body
        running?()
        body = nil
    }
}
