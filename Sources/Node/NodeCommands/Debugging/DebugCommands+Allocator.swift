// DEBUG MALLCTL and MALLCTL-STR, which give access to jemalloc, the allocator of large blocks.

internal import ApusCommands
internal import ApusProtocol
internal import CApusSystem
internal import Glibc

extension DebugCommands {
    static let allocatorFigure = Command(
        "debug mallctl",
        "Returns a statistic of jemalloc, which allocates large blocks.",
        arity: .exactly(3),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<name:string>"
    ) { call throws(CommandError) in
        var figure = 0
        let error = unsafe apus_allocator_figure(call.arguments[2].text, &figure)
        guard error == 0 else { throw failure(error) }
        call.reply.integer(Int64(figure))
    }

    static let allocatorAction = Command(
        "debug mallctl-str",
        "Runs a jemalloc control that has no arguments and no result.",
        arity: .exactly(4),
        flags: flags,
        group: .server,
        since: "7.0.0",
        scope: .nothing,
        syntax: "<name:string> VOID"
    ) { call throws(CommandError) in
        guard call.arguments[3].isWord("VOID") else { throw .syntax }
        let error = unsafe apus_allocator_act(call.arguments[2].text)
        guard error == 0 else { throw failure(error) }
        call.reply.ok()
    }

    private static func failure(_ error: Int32) -> CommandError {
        error == ENOENT ? .text("ERR No such file or directory") : .text("ERR Invalid argument")
    }
}
