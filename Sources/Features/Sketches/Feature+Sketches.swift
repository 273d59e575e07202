// The feature of the five probabilistic types, which are one module in Redis.

public import ApusCommands

extension Feature {
    public static let sketches = Feature(
        commands: BloomCommands.all + CuckooCommands.all + CountMinCommands.all + TopKCommands.all + DigestCommands.all,
        valueTypes: [BloomFilter.self, CuckooFilter.self, CountMin.self, TopK.self, TDigest.self],
        module: Module("bf", version: 80800, isAlwaysListed: true)
    )
}
