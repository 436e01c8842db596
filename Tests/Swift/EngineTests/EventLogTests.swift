import RaftoralBase
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// A history of which only pieces are in memory.
final class EventLogTests: XCTestCase {
    private func event(_ id: Int64) -> EventAttributes {
        let name = String(repeating: "s", count: Int(id * 37 % 200))
        return .workflowExecutionSignaled(signalName: name)
    }

    private func log(count: Int64) -> EventLog {
        (1...count).reduce(into: EventLog()) { $0.append(event($1), at: 0, index: 0, by: []) }
    }

    private func piece(_ ids: ClosedRange<Int64>) throws -> EventLog.Piece {
        let bytes = log(count: ids.upperBound).slice(from: ids.lowerBound, through: ids.upperBound)
        return try XCTUnwrap(EventLog.Piece(firstID: ids.lowerBound, Array(bytes)))
    }

    func test_anAppendedEventHasTheBytesOfItsMessage() {
        var (log, expected) = (EventLog(), [UInt8]())
        for attributes in [event(1), .workflowTaskStarted(), .workflowExecutionPaused()] {
            for extra: [UInt8] in [[], [8, 1]] {
                let number = Int64(extra.count) * 1_234_567
                let links: [[UInt8]] = extra.isEmpty ? [] : [extra, []]
                let message = Temporal.HistoryEvent(
                    eventID: log.nextEventID, eventTime: .init(milliseconds: number), eventType: attributes.eventType,
                    taskID: number, workerMayIgnore: attributes.eventType == .workflowExecutionPaused,
                    userMetadata: extra, links: links, principal: extra + extra, attributes: attributes)
                EventLog.append(message, to: &expected)
                log.append(
                    attributes, at: number, index: LogIndex(UInt64(number)), userMetadata: extra, links: links,
                    by: extra + extra)
            }
        }
        XCTAssertEqual(log.bytes, expected)
    }

    func test_piecesBehaveAsASetOfEvents() throws {
        var random = SeededRandom(seed: 1)
        for _ in 0..<20 {
            var (whole, log, known) = (log(count: 3), log(count: 3), Set<Int64>(1...3))
            for _ in 0..<40 {
                let id = Int64.random(in: 1...whole.count, using: &random)
                switch random.next() % 3 {
                case 0:
                    whole.append(event(whole.nextEventID), at: 0, index: 0, by: [])
                    log.append(event(log.nextEventID), at: 0, index: 0, by: [])
                    known.insert(whole.count)
                case 1:
                    let kept = known.sorted().filter { _ in random.next() % 3 == 0 }
                    let tail = (1...whole.count).last { !known.contains($0) } ?? 0
                    log.drop(before: id + 1, except: kept)
                    known = known.filter { $0 > max(id, tail) }.union(kept)
                default:
                    // A store may be ahead.
                    let ranges = [id...id + Int64(random.next() % 4), id + 5...id + 6]
                    log.insert(try ranges.map(piece))
                    known.formUnion(ranges.joined().filter { $0 <= whole.count })
                }
                XCTAssertEqual([log.count, Int64(log.byteCount)], [whole.count, Int64(whole.byteCount)])
                XCTAssertEqual((1...whole.count).filter(log.has), known.sorted())
                XCTAssertEqual(log.isWhole, known.count == whole.count)
                for first in known {
                    let last = (first...).first { !known.contains($0 + 1) } ?? 0
                    XCTAssertEqual(log.pageEnd(from: first, countMax: 1_000, byteCountMax: .max), last)
                    XCTAssertEqual(log.slice(from: first, through: last), whole.slice(from: first, through: last))
                }
            }
            log.insert([try piece(1...whole.count)])
            XCTAssertEqual(log, whole)
        }
    }

    func test_eventsAreWorthDroppingIfAQuarterGoes() {
        let log = log(count: 9)
        XCTAssertTrue(log.isWorthDropping(before: 9, except: [1, 1, 1, 1, 1, 1, 1, 1, 9]))
        XCTAssertFalse(log.isWorthDropping(before: 9, except: Array(2...8)))
        XCTAssertFalse(log.isWorthDropping(before: 2, except: []))
    }

    func test_aPageHasItsFirstEventAndStaysWithinItsLimits() {
        let log = log(count: 10)
        let three = log.slice(from: 2, through: 4).count
        let ends = [(9, 0), (9, three - 1), (9, three), (2, three), (99, .max)].map {
            log.pageEnd(from: 2, countMax: $0.0, byteCountMax: $0.1)
        }
        XCTAssertEqual(ends, [2, 3, 4, 3, 10])
    }

    func test_cutBytesAreNoPiece() {
        XCTAssertNil(EventLog.Piece(firstID: 1, log(count: 2).bytes.dropLast()))
    }
}
