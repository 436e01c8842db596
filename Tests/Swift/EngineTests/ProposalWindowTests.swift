import RaftoralBase
import XCTest

@testable import RaftoralEngine

final class ProposalWindowTests: XCTestCase {
    func test_anOriginWindowAgreesWithASet() throws {
        for seed in UInt64(1)...20 {
            var random = SeededRandom(seed: seed)
            var window = ProposalWindow(incarnation: 1)
            var seen: Set<UInt64> = []
            let wordCountMax = 4
            var highest: UInt64 = 0
            for _ in 0..<3000 {
                let sequence: UInt64
                switch random.next() % 20 {
                case 0: sequence = highest + random.next() % 600 + 1
                case 1: sequence = random.next() % (highest + 1) + 1
                default: sequence = max(1, highest &- min(highest, random.next() % 100)) + random.next() % 4
                }
                highest = max(highest, sequence)
                switch window.admit(sequence, wordCountMax: wordCountMax) {
                case .new: XCTAssertTrue(seen.insert(sequence).inserted, "\(sequence) was taken twice")
                case .seen: XCTAssertTrue(seen.contains(sequence), "\(sequence) had never been there")
                case .tooOld: XCTAssertLessThan(sequence + UInt64(wordCountMax - 1) * 64, highest)
                }
                var writer = ByteWriter()
                window.write(to: &writer)
                XCTAssertLessThan(writer.bytes.count, wordCountMax * 8 + 40)
                var reader = ByteReader(writer.bytes)
                XCTAssertEqual(try ProposalWindow(from: &reader), window)
            }
        }
    }

    func test_anOriginWindowTakesTheLargestSequences() throws {
        var window = ProposalWindow(incarnation: 1)
        XCTAssertEqual(window.admit(1, wordCountMax: 2), .new)
        XCTAssertEqual(window.admit(.max, wordCountMax: 2), .new)
        XCTAssertEqual(window.admit(.max, wordCountMax: 2), .seen)
        XCTAssertEqual(window.admit(.max - 1, wordCountMax: 2), .new)
        XCTAssertEqual(window.admit(1, wordCountMax: 2), .tooOld)
        XCTAssertEqual(window.admit(0, wordCountMax: 2), .tooOld)
        var writer = ByteWriter()
        window.write(to: &writer)
        var reader = ByteReader(writer.bytes)
        XCTAssertEqual(try ProposalWindow(from: &reader), window)
    }

    func test_fullWordsLeaveTheWindowAsSeen() {
        var window = ProposalWindow(incarnation: 1)
        for sequence in UInt64(1)...1000 { XCTAssertEqual(window.admit(sequence, wordCountMax: 2), .new) }
        for sequence in UInt64(1)...1000 { XCTAssertEqual(window.admit(sequence, wordCountMax: 2), .seen) }
    }
}
