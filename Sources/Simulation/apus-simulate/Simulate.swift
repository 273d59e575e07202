// The simulator as a program: runs of many seeds, fuzzers, and measurements of large clusters.

import ArgumentParser

@main
struct Simulate: AsyncParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apus-simulate",
        abstract: "Runs whole clusters, or single nodes, in virtual time.",
        subcommands: [
            SeedsTool.self, ScaleTool.self, FailoverTool.self, AutopilotTool.self, FuzzTool.self, CommandsTool.self,
        ],
        defaultSubcommand: SeedsTool.self
    )
}
