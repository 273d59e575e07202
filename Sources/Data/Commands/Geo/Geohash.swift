// Converts positions on earth to scores and back. A score interleaves 26 bits of the longitude with 26 bits of the
// latitude, so that positions near each other mostly have similar scores.
//
// - Source: the geohash of Gustavo Niemeyer, in the variant that Redis documents: latitudes end where Web Mercator
//   ends.

internal import ApusProtocol
internal import Glibc

/// A position in degrees.
package struct GeoPosition: Equatable, Sendable {
    package var longitude: Double
    package var latitude: Double

    package static let longitudes = -180.0...180.0
    package static let latitudes = -85.05112878...85.05112878

    package init(longitude: Double, latitude: Double) {
        self.longitude = longitude
        self.latitude = latitude
    }

    /// Returns the great-circle distance in metres, by the haversine formula.
    package func distance(to other: GeoPosition) -> Double {
        let longitudes = sin((other.longitude.inRadians - longitude.inRadians) / 2)
        if longitudes == 0 { return latitudeDistance(to: other) }
        let latitudes = sin((other.latitude.inRadians - latitude.inRadians) / 2)
        let square =
            latitudes * latitudes
            + cos(latitude.inRadians) * cos(other.latitude.inRadians) * longitudes * longitudes
        // Near the antipode, rounding can exceed 1, and `asin` would return NaN.
        return 2 * Earth.radius * asin(min(1, square).squareRoot())
    }

    /// Returns the distance in metres between the parallels of the two positions.
    func latitudeDistance(to other: GeoPosition) -> Double {
        Earth.radius * abs(other.latitude.inRadians - latitude.inRadians)
    }
}

enum Earth {
    /// In metres.
    static let radius = 6372797.560856
    /// Half of the equator in the Mercator projection, in metres.
    static let greatestDistance = 20037726.37
}

extension Double {
    var inRadians: Double { self * (.pi / 180) }
    var inDegrees: Double { self / (.pi / 180) }
}

/// A cell of a grid with 2^`step` columns and rows.
struct GeoCell: Equatable {
    var bits: UInt64
    let step: Int

    /// The step of the finest grid, whose cells are scores.
    static let finestStep = 26

    private static let latitudeMask: UInt64 = 0x5555_5555_5555_5555
    private static let longitudeMask: UInt64 = 0xAAAA_AAAA_AAAA_AAAA

    init(bits: UInt64, step: Int) { (self.bits, self.step) = (bits, step) }

    /// Creates the cell that contains `position`.
    init(
        _ position: GeoPosition,
        step: Int = finestStep,
        latitudes: ClosedRange<Double> = GeoPosition.latitudes
    ) {
        let scale = Double(UInt64(1) << UInt64(step))
        let row = (position.latitude - latitudes.lowerBound) / (latitudes.upperBound - latitudes.lowerBound)
        let longitudes = GeoPosition.longitudes
        let column = (position.longitude - longitudes.lowerBound) / (longitudes.upperBound - longitudes.lowerBound)
        bits = Self.spread(UInt32(row * scale)) | Self.spread(UInt32(column * scale)) << 1
        self.step = step
    }

    /// Creates the cell of a score. ZADD can store scores that are not geohashes; these are converted to an integer as
    /// Redis does on x86.
    init(score: Double) {
        let bits: UInt64
        if score < -0x1p63 {
            bits = 1 << 63
        } else if score < 0x1p63 {
            bits = UInt64(bitPattern: Int64(score))
        } else {
            bits = score < 0x1p64 ? UInt64(score) : 0
        }
        self.init(bits: bits, step: Self.finestStep)
    }

    var score: Double { Double(bits) }

    /// The range of scores in the cell. The upper bound is excluded.
    var scores: (Double, Double) {
        let shift = UInt64(2 * (Self.finestStep - step))
        return (Double(bits << shift), Double((bits &+ 1) << shift))
    }

    /// Inserts a zero before each bit.
    private static func spread(_ number: UInt32) -> UInt64 {
        var bits = UInt64(number)
        bits = (bits | bits << 16) & 0x0000_FFFF_0000_FFFF
        bits = (bits | bits << 8) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits << 4) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits << 2) & 0x3333_3333_3333_3333
        return (bits | bits << 1) & latitudeMask
    }

    /// Removes every second bit. This reverses `spread`.
    private static func gather(_ bits: UInt64) -> UInt32 {
        var bits = bits & latitudeMask
        bits = (bits | bits >> 1) & 0x3333_3333_3333_3333
        bits = (bits | bits >> 2) & 0x0F0F_0F0F_0F0F_0F0F
        bits = (bits | bits >> 4) & 0x00FF_00FF_00FF_00FF
        bits = (bits | bits >> 8) & 0x0000_FFFF_0000_FFFF
        return UInt32(truncatingIfNeeded: bits | bits >> 16)
    }

    private static func edges(_ index: UInt32, step: Int, in range: ClosedRange<Double>) -> (low: Double, high: Double)
    {
        // A product with 2^-step is as exact as a quotient, and faster.
        let (share, width) = (Double(bitPattern: UInt64(1023 - step) << 52), range.upperBound - range.lowerBound)
        return (
            range.lowerBound + Double(index) * share * width, range.lowerBound + (Double(index) + 1) * share * width
        )
    }

    var latitudes: (low: Double, high: Double) {
        Self.edges(Self.gather(bits), step: step, in: GeoPosition.latitudes)
    }

    var longitudes: (low: Double, high: Double) {
        Self.edges(Self.gather(bits >> 1), step: step, in: GeoPosition.longitudes)
    }

    var center: GeoPosition {
        func middle(_ edges: (low: Double, high: Double), _ range: ClosedRange<Double>) -> Double {
            min(max((edges.low + edges.high) / 2, range.lowerBound), range.upperBound)
        }
        return GeoPosition(
            longitude: middle(longitudes, GeoPosition.longitudes),
            latitude: middle(latitudes, GeoPosition.latitudes)
        )
    }

    /// Returns the adjacent cell in the direction of `east` and `north` (each −1, 0 or 1), wrapping around the edges of
    /// the grid. A position at the maximum longitude or latitude gives a cell with an overflow bit. A move along that
    /// axis clears the bit, but a direction of 0 keeps it, as in Redis.
    func neighbor(east: Int, north: Int) -> GeoCell {
        let columns = Self.moved(bits & Self.longitudeMask, by: east, among: Self.longitudeMask, step: step)
        let rows = Self.moved(bits & Self.latitudeMask, by: north, among: Self.latitudeMask, step: step)
        return GeoCell(bits: columns | rows, step: step)
    }

    /// Increments or decrements the coordinate that is stored in the bits of `mask`. The bits between them are set to
    /// one, so that a carry propagates.
    private static func moved(_ bits: UInt64, by direction: Int, among mask: UInt64, step: Int) -> UInt64 {
        if direction == 0 { return bits }
        let used = UInt64.max >> UInt64(64 - 2 * step)
        let gaps = ~mask & used
        return (direction > 0 ? bits &+ (gaps &+ 1) : (bits | gaps) &- (gaps &+ 1)) & mask & used
    }

    /// Calls `body` with the standard geohash of the cell, whose latitudes range from −90 to 90. It has eleven
    /// characters. The last one is always `0`, since 52 bits fill only ten.
    func withName(_ body: (Bytes) -> Void) {
        let name = GeoCell(center, latitudes: -90...90)
        let alphabet: StaticString = "0123456789bcdefghjkmnpqrstuvwxyz"
        var letters = [UInt8](repeating: UInt8(ascii: "0"), count: 11)
        for index in 0..<10 {
            let letter = Int(name.bits >> UInt64(52 - 5 * (index + 1)) & 0x1F)
            letters[index] = unsafe alphabet.utf8Start[letter]
        }
        letters.withBytes(body)
    }
}
