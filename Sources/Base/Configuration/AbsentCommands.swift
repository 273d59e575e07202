// Lists the commands of Redis and Valkey that Apus lacks.

/// A configuration may forbid or rename these commands, which has no effect. Any other unknown name stays an error,
/// because it may be a misspelled command that would then be allowed.
public enum AbsentCommands {
    public static let categories: Set<String> = ["pathhash"]

    private static let names = Set(
        """
        backup backup|abort backup|cleanup backup|help backup|list backup|seal backup|start backup|status \
        bitrangeintarray cf.debug config|info gcra module|load module|loadex module|unload phdel phget phgetall phmget \
        phmset phpathcount phpathdel phpathexists phpathscan phprefixes phscan phset sentinel ts.nrange ts.nrevrange \
        ts.querylabels ts.read
        """.split(separator: " ").map(String.init)
    )

    /// - Parameter name: in lower case, and with a bar before a subcommand.
    public static func contains(_ name: String) -> Bool { names.contains(name) }
}
