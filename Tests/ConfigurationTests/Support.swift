// Helpers for the tests of the configuration: text as bytes, and files in a dictionary.

import ApusConfiguration

func bytes(_ text: String) -> [UInt8] { Array(text.utf8) }
func text(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self) }

/// An environment with the given files, and the commands GET and SET. Entering a directory fails if its path is empty
/// or `/nonexistent`.
func environment(files: [String: String] = [:]) -> LoadingEnvironment {
    LoadingEnvironment(
        read: { path throws(Refusal) in
            guard let file = files[path] else { throw Refusal("No such file or directory") }
            return bytes(file)
        },
        expand: { pattern in
            let prefix = pattern.prefix { $0 != "*" }
            return files.keys.filter { $0.hasPrefix(prefix) }.sorted()
        },
        enterDirectory: { path throws(Refusal) in
            guard path != "/nonexistent", !path.isEmpty else { throw Refusal("No such file or directory") }
            return path.hasPrefix("/") ? path : "/start/" + path
        },
        isCommand: { ["get", "set"].contains($0) }
    )
}

extension Configuration {
    static func load(
        _ text: [UInt8],
        in environment: LoadingEnvironment
    ) throws(LoadingError) -> (configuration: Configuration, warnings: [String]) {
        try load([(.standardInput, text)], in: environment)
    }
}

func load(_ file: String, files: [String: String] = [:]) throws(LoadingError) -> Configuration {
    try Configuration.load(bytes(file), in: environment(files: files)).configuration
}

/// Returns the value of the directive `name` as text.
func shown(_ name: String, in configuration: Configuration) -> String? { configuration.value(of: name).map(text) }
