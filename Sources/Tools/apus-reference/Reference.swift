// Writes the files that are generated from the declarations of directives, commands and metrics. Run it in the
// repository's root.

internal import ArgumentParser
internal import Foundation

@main
struct Reference: ParsableCommand {
    static let configuration = CommandConfiguration(
        commandName: "apus-reference",
        abstract: "Writes the reference pages, the sample configuration, and the settings of the chart and Compose."
    )

    @Flag(help: "Writes nothing, and fails if a file is out of date.")
    var check = false

    func run() throws {
        let files = [
            "apus.conf": try DirectiveReference().sample,
            "docs/configuration.md": try DirectiveReference().page,
            "docs/commands.md": CommandReference().page,
            "docs/metrics.md": MetricReference().page,
            FormatReference.path: try FormatReference.page(),
            "deploy/helm/apus/recommended.yaml": DeploymentReference.chartSettings,
            DeploymentReference.composePath: try DeploymentReference.compose(),
        ]
        let outdated = files.filter { (try? String(contentsOfFile: $0.key, encoding: .utf8)) != $0.value }
        if check, !outdated.isEmpty {
            let names = outdated.keys.sorted().joined(separator: ", ")
            throw Failure("out of date: \(names). `swift run apus-reference` writes them again")
        }
        for (path, text) in outdated { try text.write(toFile: path, atomically: true, encoding: .utf8) }
    }
}

/// Returns the text of a file with a new part between two marks.
func replacing(between start: String, and end: String, in path: String, with part: String) throws -> String {
    let text = try String(contentsOfFile: path, encoding: .utf8)
    guard let first = text.range(of: start), let last = text.range(of: end), first.upperBound <= last.lowerBound else {
        throw Failure("\(path) lacks the comments around its generated part")
    }
    return "\(text[..<first.upperBound])\(part)\(text[last.lowerBound...])"
}

struct Failure: Error, CustomStringConvertible {
    let description: String

    init(_ description: String) { self.description = description }
}

/// Builds the parts of a Markdown page.
enum Markdown {
    static let notice = "<!-- `swift run apus-reference` generates this page from the declarations. -->"

    static func table(_ columns: [String], _ rows: [[String]]) -> String {
        let cells = rows.map { $0.map { $0.replacingOccurrences(of: "|", with: "\\|") } }
        return ([columns, columns.map { _ in "---" }] + cells)
            .map { "| \($0.joined(separator: " | ")) |" }
            .joined(separator: "\n")
    }

    static func link(toHeading title: String) -> String {
        "[\(title)](#\(title.lowercased().replacingOccurrences(of: " ", with: "-")))"
    }
}
