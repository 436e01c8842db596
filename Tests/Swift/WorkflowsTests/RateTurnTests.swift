import RaftoralBase
import RaftoralMessages
import XCTest

@testable import RaftoralWorkflows

final class RateTurnTests: XCTestCase {
    private var ledger = TurnLedger()
    private let queue = TaskQueueKey(1, name: "q", kind: .activity)

    private func start(_ turns: RateTurns, key: UTF8Key? = nil, perSecond: Double = 2, at now: Nanoseconds)
        -> Nanoseconds
    {
        _ = turns.start(of: key, perSecond: perSecond, taskCount: 9, now: now)
        if let wishes = turns.wishes(of: queue, now: now) {
            turns.take(wishes.compactMap { ledger.reserve($0, now: now) }, now: now)
        }
        return turns.start(of: key, perSecond: perSecond, taskCount: 9, now: now)
    }

    func test_shardsTakeTurnsAndOneAloneGetsAll() {
        XCTAssertEqual((1...3).map { _ in start(RateTurns(), at: 0) }, [0, .milliseconds(500), .seconds(1)])
        let alone = RateTurns()
        XCTAssertEqual(start(alone, at: .seconds(9)), .seconds(9))
        alone.spend(UTF8Key(""))
        XCTAssertEqual(start(alone, at: .seconds(9)), .milliseconds(9_500))
        XCTAssertEqual(start(alone, key: UTF8Key(""), at: .seconds(9)), .seconds(9))
    }

    func test_unusedTurnsLapse() {
        let shards = [RateTurns(), RateTurns()]
        for now: Nanoseconds in [0, .seconds(5)] {
            XCTAssertEqual(shards.map { start($0, at: now) }, [now, now + .milliseconds(500)])
        }
    }

    func test_aHigherRateEndsTheWaitForALowOne() {
        let shards = [RateTurns(), RateTurns()]
        XCTAssertEqual(shards.map { start($0, perSecond: 0.001, at: 0) }, [0, .seconds(1_000)])
        XCTAssertLessThanOrEqual(start(shards[1], at: 0), .seconds(1))
    }

    func test_aShardContinuesWithoutItsHomeAndAsksAgain() {
        let turns = RateTurns()
        XCTAssertEqual(turns.start(of: nil, perSecond: 2, taskCount: 1, now: 0), .max)
        XCTAssertNotNil(turns.wishes(of: queue, now: 0))
        turns.take(nil, now: 0)
        XCTAssertEqual(start(turns, at: 1), .milliseconds(500))
        XCTAssertEqual(turns.start(of: nil, perSecond: 2, taskCount: 1, rank: 2, now: 1), .milliseconds(1_500))
        XCTAssertEqual(start(turns, at: .seconds(1)), .max)
    }

    func test_theLedgerIsBounded() {
        let reserved = (0...KeyRates.countMax).compactMap {
            ledger.reserve(TurnWish(rate: UInt64($0), intervalNanoseconds: .max, count: .max), now: 1)
        }
        XCTAssertEqual(reserved.count, KeyRates.countMax)
    }
}
