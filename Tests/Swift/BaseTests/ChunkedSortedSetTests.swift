import XCTest

@testable import RaftoralBase

final class ChunkedSortedSetTests: XCTestCase {
    func test_sortedBucketsAgreeWithASet() {
        for seed in UInt64(1)...6 {
            var random = SeededRandom(seed: seed)
            var buckets = ChunkedSortedSet<UInt64>()
            var twin: Set<UInt64> = []
            let range = seed % 2 == 0 ? 5000 : UInt64(300)
            for step in 0..<5000 {
                let value = random.next() % range
                if random.next() % 100 < (step < 2500 ? 70 : 30) {
                    XCTAssertEqual(buckets.insert(value), twin.insert(value).inserted)
                } else {
                    XCTAssertEqual(buckets.remove(value), twin.remove(value) != nil)
                }
                XCTAssertEqual(buckets.count, twin.count)
                guard step % 250 == 0 else { continue }
                let sorted = twin.sorted()
                XCTAssertEqual(buckets.first, sorted.first)
                XCTAssertEqual(ascending(buckets, nil), sorted)
                XCTAssertEqual(descending(buckets, nil), sorted.reversed())
                for bound in [0, value, random.next() % range, range] {
                    XCTAssertEqual(ascending(buckets, bound), sorted.filter { $0 > bound })
                    XCTAssertEqual(descending(buckets, bound), sorted.reversed().filter { $0 < bound })
                }
            }
            for value in twin.sorted() { XCTAssertTrue(buckets.remove(value)) }
            XCTAssertTrue(buckets.isEmpty)
            XCTAssertNil(buckets.first)
        }
    }

    func test_visitsEndWhenTold() {
        var buckets = ChunkedSortedSet<Int>()
        for value in 0..<1000 { buckets.insert(value) }
        var seen: [Int] = []
        buckets.ascending(above: 10) { value in
            seen.append(value)
            return seen.count < 3
        }
        XCTAssertEqual(seen, [11, 12, 13])
        seen = []
        buckets.descending(below: 10) { value in
            seen.append(value)
            return seen.count < 3
        }
        XCTAssertEqual(seen, [9, 8, 7])
    }

    private func ascending(_ buckets: ChunkedSortedSet<UInt64>, _ bound: UInt64?) -> [UInt64] {
        var found: [UInt64] = []
        buckets.ascending(above: bound) {
            found.append($0)
            return true
        }
        return found
    }

    private func descending(_ buckets: ChunkedSortedSet<UInt64>, _ bound: UInt64?) -> [UInt64] {
        var found: [UInt64] = []
        buckets.descending(below: bound) {
            found.append($0)
            return true
        }
        return found
    }
}
