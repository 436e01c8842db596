import RaftoralBase
import XCTest

@testable import RaftoralEngine

final class DeadlineQueueTests: XCTestCase {
    private var queue = DeadlineQueue()
    private var namespaces: [LogIndex: Namespace.Number] = [:]

    /// Each run is due at the time of its number.
    private func add(_ numbers: ClosedRange<UInt64>, namespace: Namespace.Number) {
        for number in numbers {
            namespaces[LogIndex(rawValue: number)] = namespace
            queue.insert(.init(milliseconds: Int64(number), run: LogIndex(rawValue: number)))
        }
    }

    private func advance(at time: Int64, limit: Int) -> [Int64] {
        let due = queue.due(at: time, limit: limit) { namespaces[$0.run] }
        for deadline in due { namespaces[deadline.run] = nil }
        return due.map(\.milliseconds)
    }

    func test_aQuietNamespacePassesTheBacklogOfALoudOne() {
        add(1...100, namespace: 1)
        add(101...103, namespace: 2)
        XCTAssertEqual(advance(at: 102, limit: 4), [1, 2, 3, 4], "a search looks 16 batches ahead")
        XCTAssertEqual(advance(at: 102, limit: 4), [5, 6, 101, 102])
        XCTAssertEqual(advance(at: 102, limit: .max), Array(7...100))
        XCTAssertEqual(queue.first { namespaces[$0.run] }?.milliseconds, 103)
        XCTAssertEqual(queue.count, 1)
    }

    func test_aRunIsDueOnceUntilItAdvances() {
        for _ in 1...2 {
            add(1...2, namespace: 1)
            XCTAssertEqual(queue.due(at: 5, limit: 9) { namespaces[$0.run] }.map(\.milliseconds), [1, 2])
        }
        XCTAssertEqual(queue.first { namespaces[$0.run] }?.milliseconds, 1)
        XCTAssertEqual(advance(at: 1, limit: 9), [1], "an earlier search for a later time makes nothing due")
    }
}
