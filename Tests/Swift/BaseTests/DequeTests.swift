import RaftoralBase
import XCTest

final class DequeTests: XCTestCase {
    func testRandomChangesGiveWhatAnArrayGivesAndLeaveCopiesAlone() {
        for seed in UInt64(1)...100 {
            var random = SeededRandom(seed: seed)
            // The elements are optional, because nil also marks an empty slot.
            var deque = Deque<Int?>()
            var array: [Int?] = []
            for step in 0..<300 {
                let copies = Bool.random(using: &random) ? (deque, array) : ([], [])
                switch Int.random(in: 0..<6, using: &random) {
                case 0:
                    deque.prepend(step)
                    array.insert(step, at: 0)
                case 1: XCTAssertEqual(deque.popFirst(), array.isEmpty ? .none : .some(array.removeFirst()))
                default:
                    var same = random
                    XCTAssertEqual(change(&deque, step, &random), change(&array, step, &same))
                }
                guard Array(deque) == array, Array(copies.0) == copies.1, deque == Deque(array) else {
                    return XCTFail("seed \(seed), step \(step): \(Array(deque)) instead of \(array)")
                }
            }
        }
    }

    private func change<List: RangeReplaceableCollection<Int?> & MutableCollection & RandomAccessCollection>(
        _ list: inout List, _ step: Int, _ random: inout SeededRandom
    ) -> Int?? where List.Index == Int {
        let start = Int.random(in: 0...list.count, using: &random)
        let range = start..<min(list.count, start + Int.random(in: 0...4, using: &random))
        let values = (0..<Int.random(in: 0...8, using: &random)).map { $0 == 3 ? nil : step * 1000 + $0 }
        switch Int.random(in: 0..<14, using: &random) {
        case 0: list.append(contentsOf: values)
        case 1: list.insert(step, at: start)
        case 2: list.replaceSubrange(range, with: values)
        case 3: list.removeSubrange(range)
        case 4: list.removeFirst(range.count)
        case 5: list.removeLast(range.count)
        case 6: list.removeAll { $0?.isMultiple(of: 7) == true }
        case 7: return list.popLast()
        case 8 where !range.isEmpty: return list.remove(at: start)
        case 9 where !range.isEmpty: list[start]? += 1
        case 10 where !range.isEmpty: return list.removeFirst()
        case 11 where step.isMultiple(of: 10): list.removeAll(keepingCapacity: range.isEmpty)
        case 12: list.reserveCapacity(start * 2)
        default: list.append(range.isEmpty ? nil : step)
        }
        return .none
    }

    func testARemovedElementIsReleasedAtOnce() {
        final class Element {}
        struct Watch { weak var element: Element? }
        var deque = Deque((0..<10).map { _ in Element() })
        let watches = deque.map { Watch(element: $0) }
        deque.removeFirst()
        deque.removeLast()
        deque.remove(at: 1)
        deque.removeSubrange(4..<6)
        XCTAssertEqual(watches.indices.filter { watches[$0].element != nil }, [1, 3, 4, 5, 8])
        deque.removeAll(keepingCapacity: true)
        withExtendedLifetime(deque) { XCTAssertTrue(watches.allSatisfy { $0.element == nil }) }
    }
}
