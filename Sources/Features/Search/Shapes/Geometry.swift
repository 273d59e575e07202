// A safe interface to GEOS, which checks and compares shapes of the plane.
//
// The library has 3 MB, so the first GEOSHAPE field loads it. Its C interface is stable, so the build needs no header.

internal import ApusScatterGather
internal import Glibc

/// Memory: owns a handle of GEOS. Thread: one at a time, together with all its geometries.
@safe
final class GeometryContext {
    fileprivate let library: GeometryLibrary
    fileprivate let handle: OpaquePointer

    /// Throws if the library is not installed.
    init() throws {
        library = try GeometryLibrary.shared.get()
        guard let handle = unsafe library.start() else { throw Geometry.failure }
        unsafe self.handle = handle
    }

    deinit { unsafe library.finish(handle) }
}

/// Memory: owns a geometry of GEOS, and its prepared form. Thread: that of its context.
@safe
final class Geometry {
    /// The raw values are the words of a query.
    enum Relation: String {
        case within = "WITHIN"
        case contains = "CONTAINS"
        case intersects = "INTERSECTS"
        case disjoint = "DISJOINT"
    }

    fileprivate static let failure = SearchError("ERR The library GEOS has failed")

    private let context: GeometryContext
    private let geometry: OpaquePointer
    /// Has an index of the edges, for many comparisons.
    private var prepared: OpaquePointer?

    /// - Parameter shape: has straight edges.
    init(_ shape: Shape, in context: GeometryContext) throws {
        let (library, first) = (context.library, shape.rings[0][0])
        let made =
            unsafe shape.isPoint ? library.makePoint(context.handle, first.x, first.y) : Self.polygon(shape, context)
        guard let made = unsafe made else { throw Self.failure }
        self.context = context
        unsafe geometry = made
    }

    deinit {
        if let prepared = unsafe prepared { unsafe context.library.freePrepared(context.handle, prepared) }
        unsafe context.library.free(context.handle, geometry)
    }

    /// Each constructor of GEOS takes over its arguments.
    private static func polygon(_ shape: Shape, _ context: GeometryContext) -> OpaquePointer? {
        let library = context.library
        var rings: [OpaquePointer] = unsafe []
        for ring in shape.rings {
            let numbers = ring.flatMap { [$0.x, $0.y] }
            guard let points = unsafe library.makePoints(context.handle, numbers, UInt32(ring.count), 0, 0),
                let made = unsafe library.makeRing(context.handle, points)
            else {
                while let made = unsafe rings.popLast() { unsafe library.free(context.handle, made) }
                return nil
            }
            unsafe rings.append(made)
        }
        let outline = unsafe rings.removeFirst()
        return unsafe library.makePolygon(context.handle, outline, rings, UInt32(rings.count))
    }

    func check() throws {
        guard unsafe context.library.isValid(context.handle, geometry) == 1 else {
            throw Shape.invalid("its edges cross, it has no area, or a hole is outside")
        }
    }

    /// Whether `other` is within this geometry, contains it, and so on.
    func has(_ other: Geometry, as relation: Relation) throws -> Bool {
        let library = context.library
        if unsafe prepared == nil { unsafe prepared = library.prepare(context.handle, geometry) }
        guard let prepared = unsafe prepared else { throw Self.failure }
        let answer =
            switch relation {
            case .within: unsafe library.contains(context.handle, prepared, other.geometry)
            case .contains: unsafe library.isWithin(context.handle, prepared, other.geometry)
            case .intersects, .disjoint: unsafe library.intersects(context.handle, prepared, other.geometry)
            }
        guard answer <= 1 else { throw Self.failure }
        return (answer == 1) != (relation == .disjoint)
    }
}

/// The functions of GEOS 3.10 and later. The first argument of each is the handle. The library is never unloaded.
@safe
private final class GeometryLibrary: @unchecked Sendable {
    typealias Converter = @convention(c) (OpaquePointer, OpaquePointer) -> OpaquePointer?
    typealias Destructor = @convention(c) (OpaquePointer, OpaquePointer) -> Void
    /// Returns 1 for true, 0 for false, and 2 for a failure.
    typealias Comparison = @convention(c) (OpaquePointer, OpaquePointer, OpaquePointer) -> UInt8

    /// ./package reads this name, and adds the library to the packages.
    private static let loadedLibrary = "libgeos_c.so.1"

    static let shared = Result<GeometryLibrary, SearchError>(of: { try GeometryLibrary() })

    let start: @convention(c) () -> OpaquePointer?
    let finish: @convention(c) (OpaquePointer) -> Void
    let makePoint: @convention(c) (OpaquePointer, Double, Double) -> OpaquePointer?
    let makePoints: @convention(c) (OpaquePointer, UnsafePointer<Double>, UInt32, Int32, Int32) -> OpaquePointer?
    let makePolygon:
        @convention(c) (OpaquePointer, OpaquePointer, UnsafePointer<OpaquePointer>?, UInt32) -> OpaquePointer?
    let isValid: @convention(c) (OpaquePointer, OpaquePointer) -> UInt8
    let makeRing, prepare: Converter
    let free, freePrepared: Destructor
    let contains, isWithin, intersects: Comparison

    private init() throws {
        func failure() -> SearchError {
            let reason = unsafe dlerror().map { unsafe String(cString: $0) } ?? Self.loadedLibrary
            return SearchError("ERR GEOSHAPE needs the library GEOS: \(reason)")
        }
        guard let library = unsafe dlopen(Self.loadedLibrary, RTLD_NOW | RTLD_LOCAL) else { throw failure() }
        func function<Function>(_ name: String) throws -> Function {
            guard let address = unsafe dlsym(library, name) else { throw failure() }
            return unsafe unsafeBitCast(address, to: Function.self)
        }
        unsafe start = try function("GEOS_init_r")
        unsafe finish = try function("GEOS_finish_r")
        unsafe makePoint = try function("GEOSGeom_createPointFromXY_r")
        unsafe makePoints = try function("GEOSCoordSeq_copyFromBuffer_r")
        unsafe makePolygon = try function("GEOSGeom_createPolygon_r")
        unsafe isValid = try function("GEOSisValid_r")
        unsafe makeRing = try function("GEOSGeom_createLinearRing_r")
        unsafe prepare = try function("GEOSPrepare_r")
        unsafe free = try function("GEOSGeom_destroy_r")
        unsafe freePrepared = try function("GEOSPreparedGeom_destroy_r")
        unsafe contains = try function("GEOSPreparedContains_r")
        unsafe isWithin = try function("GEOSPreparedWithin_r")
        unsafe intersects = try function("GEOSPreparedIntersects_r")
    }
}
