// A heap ordered by deadline. Each member stores its index, so that it can be removed without a search.

/// Something with a deadline, in at most one heap.
protocol Timed: AnyObject {
    /// Milliseconds; nil for none.
    var deadline: Int64? { get }
    /// The index in the heap. Only the heap sets it.
    var heapIndex: Int { get set }
}

/// A heap with the first deadline at its top.
struct Deadlines<Member: Timed> {
    private var heap: [Member] = []

    var count: Int { heap.count }
    /// The first deadline; `Int64.max` if there is none.
    var first: Int64 { heap.first.map(time) ?? .max }

    /// Returns the member with the first deadline if that has passed. The member stays in the heap.
    func due(at now: Int64) -> Member? { heap.first.flatMap { time($0) <= now ? $0 : nil } }

    mutating func insert(_ member: Member) {
        heap.append(member)
        member.heapIndex = heap.count - 1
        siftUp(from: member.heapIndex)
    }

    mutating func remove(_ member: Member) {
        precondition(
            member.heapIndex < heap.count && heap[member.heapIndex] === member,
            "the member is not in this heap"
        )
        let last = heap.removeLast()
        guard last !== member else { return }
        put(last, at: member.heapIndex)
        siftUp(from: last.heapIndex)
        siftDown(from: last.heapIndex)
    }

    private func time(_ member: Member) -> Int64 { member.deadline ?? .max }

    private mutating func put(_ member: Member, at place: Int) {
        heap[place] = member
        member.heapIndex = place
    }

    private mutating func exchange(_ first: Int, _ second: Int) {
        let member = heap[first]
        put(heap[second], at: first)
        put(member, at: second)
    }

    private mutating func siftUp(from start: Int) {
        var place = start
        while place > 0, time(heap[place]) < time(heap[(place - 1) / 2]) {
            exchange(place, (place - 1) / 2)
            place = (place - 1) / 2
        }
    }

    private mutating func siftDown(from start: Int) {
        var place = start
        while 2 * place + 1 < heap.count {
            var child = 2 * place + 1
            if child + 1 < heap.count, time(heap[child + 1]) < time(heap[child]) { child += 1 }
            guard time(heap[child]) < time(heap[place]) else { return }
            exchange(place, child)
            place = child
        }
    }
}
