import RaftoralBase
import XCTest

final class HeapTests: XCTestCase {
    func testRandomChangesGiveWhatASortedArrayGives() {
        for seed in UInt64(1)...100 {
            var random = SeededRandom(seed: seed)
            var sorted = (1..<seed).map { _ in Int.random(in: 0..<50, using: &random) }
            var heap = Heap(sorted)
            sorted.sort()
            for _ in 0..<200 {
                if Bool.random(using: &random) {
                    let value = Int.random(in: 0..<50, using: &random)
                    heap.insert(value)
                    sorted.insert(value, at: sorted.firstIndex { $0 > value } ?? sorted.count)
                } else {
                    XCTAssertEqual(heap.popMin(), sorted.isEmpty ? nil : sorted.removeFirst(), "seed \(seed)")
                }
                XCTAssertEqual(heap.min, sorted.first, "seed \(seed)")
                XCTAssertEqual(heap.count, sorted.count, "seed \(seed)")
            }
            let copy = heap
            XCTAssertEqual(sorted.map { _ in heap.removeMin() }, sorted, "seed \(seed)")
            XCTAssertTrue(heap.isEmpty)
            XCTAssertEqual(copy.unordered.sorted(), sorted, "seed \(seed)")
        }
    }
}
