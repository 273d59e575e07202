// Stores a key through a socket of swift-nio, reads it in process, and reports how long a server takes to start.

import Apus
import Configuration
import NIOCore
import NIOPosix

@main
enum Consumer {
    struct Mismatch: Error { let found: String }

    static func main() async throws {
        let settings = ConfigReader(provider: InMemoryProvider(values: ["greeting": "hello"]))
        let server = try await ApusServer.start(.init(port: .any))
        let channel = try await ClientBootstrap(group: .singletonMultiThreadedEventLoopGroup)
            .connect(host: server.address.host, port: server.address.port) { channel in
                channel.eventLoop.makeCompletedFuture {
                    try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
                }
            }
        let answer = try await channel.executeThenClose { input, output in
            let greeting = settings.string(forKey: "greeting", default: "missing")
            try await output.write(ByteBuffer(string: "SET greeting \(greeting)\r\nQUIT\r\n"))
            var answer = ""
            for try await piece in input { answer += String(buffer: piece) }
            return answer
        }
        let stored = try await server.call("GET", "greeting")
        await server.shutdown()
        guard answer == "+OK\r\n+OK\r\n", stored == "hello" else { throw Mismatch(found: "\(answer) \(stored)") }
        print("a key was stored through a socket; the median start takes \(try await medianStart())")
    }

    private static func medianStart() async throws -> Duration {
        var durations: [Duration] = []
        for _ in 0..<51 {
            let start = ContinuousClock.now
            let server = try await ApusServer.start()
            durations.append(.now - start)
            await server.shutdown()
        }
        return durations.sorted()[durations.count / 2]
    }
}
