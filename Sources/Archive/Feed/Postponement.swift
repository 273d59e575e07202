// Keeps another server from letting keys expire while it loads a snapshot and catches up. The source may have prolonged
// them meanwhile, and the feed has a DEL for each key that really expires.
//
// Near expiries get an offset of a thousand years. One script takes it off at the end, wherever the keys are by then.

internal import ApusProtocol

package struct Postponement: Sendable {
    private static let offset: Int64 = 1 << 45
    /// No copy takes so long, so later expiries stay as they are.
    private static let reachMilliseconds: Int64 = 30 * 86_400_000
    /// A key that is overdue at the end waits so long for the verdict of the source.
    private static let graceMilliseconds = 60_000

    /// The script's arguments are the first and the last postponed time, the offset, and the grace.
    private static let script = """
        local first, last, offset, grace = tonumber(ARGV[1]), tonumber(ARGV[2]), tonumber(ARGV[3]), tonumber(ARGV[4])
        local function due(time)
          if time < first or time > last then return end
          local clock = redis.call('TIME')
          local now = clock[1] * 1000 + math.floor(clock[2] / 1000)
          return string.format('%.0f', time - offset > now and time - offset or now + grace)
        end
        local function settle(key)
          local fields = redis.call('TYPE', key).ok == 'hash' and redis.call('HKEYS', key) or {}
          for i = 1, #fields, 1000 do
            local count = math.min(1000, #fields - i + 1)
            for j, time in ipairs(redis.pcall('HPEXPIRETIME', key, 'FIELDS', count, unpack(fields, i, i + count - 1))) do
              if due(time) then redis.call('HPEXPIREAT', key, due(time), 'FIELDS', 1, fields[i + j - 1]) end
            end
          end
          local time = due(redis.call('PEXPIRETIME', key))
          if time then redis.call('PEXPIREAT', key, time) end
        end
        for db = 0, math.huge do
          if redis.pcall('SELECT', db).err then break end
          local page = {'0'}
          repeat
            page = redis.call('SCAN', page[1], 'COUNT', 1000)
            for _, key in ipairs(page[2]) do settle(key) end
          until page[1] == '0'
        end
        """

    /// The time of the snapshot, in Unix milliseconds.
    package let wallTime: Int64
    /// Whether the server may have a postponed expiry.
    package private(set) var isInUse: Bool

    package init(around wallTime: Int64, isInUse: Bool) { (self.wallTime, self.isInUse) = (wallTime, isInUse) }

    private var times: ClosedRange<Int64> { wallTime - Self.reachMilliseconds...wallTime + Self.reachMilliseconds }

    /// Returns the place of the absolute time in a command of a log.
    static func placeOfExpiry(in words: [[UInt8]]) -> Int? {
        guard words.count > 2 else { return nil }
        switch words[0].text.uppercased() {
        case "PEXPIREAT", "HPEXPIREAT", "RESTORE": return 2
        case "SET": return words.count == 5 && words[3].text == "PXAT" ? 4 : nil
        case "HSETEX":
            return words[2...].prefix { $0.text.uppercased() != "FIELDS" }.firstIndex { $0.text == "PXAT" }.map {
                $0 + 1
            }
        default: return nil
        }
    }

    mutating func postponing(_ time: Int64) -> Int64 {
        guard time <= times.upperBound else { return time }
        isInUse = true
        return max(time, times.lowerBound) + Self.offset
    }

    /// - Parameter isFinal: whether the feed ends, so that overdue keys must go at once.
    func endingCommand(isFinal: Bool) -> [String] {
        ["EVAL", Self.script, "0"] + [times.lowerBound, times.upperBound, 0].map { "\($0 + Self.offset)" }
            + ["\(isFinal ? -1 : Self.graceMilliseconds)"]
    }
}
