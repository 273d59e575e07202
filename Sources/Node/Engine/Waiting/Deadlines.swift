// A heap ordered by deadline. Each member stores its index, so that it can be removed without a search.

internal import ApusProtocol

/// Something with a deadline, in at most one heap.
protocol Timed: AnyObject {
    /// Milliseconds; nil for none.
    var deadline: Int64? { get }
    /// The index in the heap. Only the heap sets it.
    var heapIndex: Int { get set }
}

/// A heap with the first deadline at its top.
struct Deadlines<Member: Timed> {
    private struct Item: HeapElement {
        let member: Member

        var time: Int64 { member.deadline ?? .max }

        func precedes(_ other: Item) -> Bool { time < other.time }
        func didMove(to index: Int) { member.heapIndex = index }
    }

    private var heap = Heap<Item>()

    var count: Int { heap.count }
    /// The first deadline; `Int64.max` if there is none.
    var first: Int64 { heap.first?.time ?? .max }

    /// Returns the member with the first deadline if that has passed. The member stays in the heap.
    func due(at now: Int64) -> Member? { first <= now ? heap.first?.member : nil }

    mutating func insert(_ member: Member) { heap.insert(Item(member: member)) }

    mutating func remove(_ member: Member) {
        precondition(heap.elements[member.heapIndex].member === member, "the member is not in this heap")
        heap.remove(at: member.heapIndex)
    }
}
