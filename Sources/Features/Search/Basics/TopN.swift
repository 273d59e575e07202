// Keeps the first elements of an order, without storing all that it is offered.

struct TopN<Element> {
    private let limit: Int
    private let precedes: (Element, Element) -> Bool
    private(set) var elements: [Element] = []
    /// Only an element that precedes this one can be among the first.
    private(set) var bound: Element?

    init(limit: Int, by precedes: @escaping (Element, Element) -> Bool) {
        self.limit = limit
        self.precedes = precedes
    }

    /// The number of stored elements, which is at most twice the limit.
    var count: Int { elements.count }

    func accepts(_ element: Element) -> Bool { limit > 0 && bound.map { precedes(element, $0) } ?? true }

    mutating func offer(_ element: Element) { if accepts(element) { add(element) } }

    /// Adds an element that it `accepts`.
    mutating func add(_ element: Element) {
        elements.append(element)
        guard elements.count / 2 >= limit else { return }
        cut()
        bound = elements.last
    }

    mutating func finish() -> [Element] {
        cut()
        return exchange(&elements, with: [])
    }

    private mutating func cut() {
        elements.sort(by: precedes)
        elements.removeLast(max(0, elements.count - limit))
    }
}
