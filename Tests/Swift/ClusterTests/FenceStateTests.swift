import RaftoralBase
import XCTest

@testable import RaftoralCluster

final class FenceStateTests: XCTestCase {
    private var state = FenceState()
    private var index: LogIndex = 0
    private var bound: UInt64? { state.boundMilliseconds(members: [1, 2]) }

    /// Every entry and every state also passes through its encoding.
    private func apply(_ entry: FenceEntry, by node: NodeID = 1, incarnation: Incarnation = 1) {
        index = index + 1
        XCTAssertEqual(FenceEntry(entry.encoded[...]), entry)
        for count in 0..<entry.encoded.count { XCTAssertNil(FenceEntry(entry.encoded.prefix(count))) }
        let origin = ProposalID(node: node, incarnation: incarnation, sequence: index.rawValue)
        state.apply(entry, AppliedEntry(index: index, timeMilliseconds: 5, origin: origin))
        XCTAssertEqual(try FenceState(decoding: state.encoded), state)
    }

    private func renew(_ node: NodeID, _ bound: UInt64?, incarnation: Incarnation = 1) {
        apply(.renewal(boundMilliseconds: bound, members: [1, 2]), by: node, incarnation: incarnation)
    }

    func testTheLargestBoundShowsOnceAllMembersHaveOne() {
        renew(1, 9_000)
        XCTAssertNil(bound)
        XCTAssertEqual([1, 2].map(state.letsServeWithoutLease), [false, true])
        renew(2, 4_000)
        XCTAssertEqual(bound, 9_000)
        XCTAssertNil(state.boundMilliseconds(members: [1, 2, 3]))
        XCTAssertFalse(state.letsServeWithoutLease(3))
    }

    func testADelayedRenewalDoesNotLowerTheBound() {
        renew(1, 4_000)
        renew(2, 9_000, incarnation: 2)
        renew(2, 4_000)
        XCTAssertEqual(bound, 9_000)
        renew(2, 5_000, incarnation: 3)
        XCTAssertEqual(bound, 5_000)
    }

    func testOnlyTheReleaseOfItsLastRenewalEndsTheBoundOfAFormerMember() {
        for _ in 0..<2 { renew(3, 9_000) }
        renew(1, 4_000)
        renew(2, 4_000)
        apply(.release(3, renewal: 1))
        XCTAssertEqual(bound, 9_000)
        apply(.release(3, renewal: 2))
        XCTAssertEqual(bound, 4_000)
    }

    func testTheConfirmationOfAnEarlierLiftLetsNobodyServe() {
        renew(1, 4_000)
        renew(2, 4_000)
        renew(2, nil, incarnation: 2)
        renew(2, 4_000, incarnation: 3)
        renew(2, nil, incarnation: 4)
        XCTAssertNil(bound)
        apply(.unbind(lift: 3))
        XCTAssertFalse(state.letsServeWithoutLease(2))
        apply(.unbind(lift: 5))
        XCTAssertTrue(state.letsServeWithoutLease(2))
    }

    func testNothingChangesAfterTheFirstStop() {
        apply(.stop(successor: "new"))
        let stopped = state
        apply(.stop(successor: ""))
        renew(1, 4_000)
        XCTAssertEqual(state, stopped)
        XCTAssertEqual(state.stop, .init(index: 1, successor: "new"))
    }

    func testEntriesBeyondTheLimitsAreUnreadable() {
        XCTAssertNil(FenceEntry(FenceEntry.renewal(boundMilliseconds: .max, members: []).encoded[...]))
        XCTAssertNil(FenceEntry(FenceEntry.stop(successor: String(repeating: "x", count: 64 << 10)).encoded[...]))
    }

    func testALeaseCountsFromTheProposalOfTheNewestArchivedRenewal() {
        var renewals = LeaseRenewals(boundMilliseconds: 4_000)
        XCTAssertEqual(renewals.interval, .seconds(1))
        for second in UInt64(1)...1_025 { renewals.didApply(at: LogIndex(10 * second), proposedAt: .seconds(second)) }
        renewals.didArchive(through: 19)
        XCTAssertEqual(renewals.end, 0, "the oldest renewal is forgotten")
        renewals.didArchive(through: 39)
        XCTAssertEqual(renewals.end, .seconds(7))
        XCTAssertEqual(LeaseRenewals(boundMilliseconds: 60_000).interval, .seconds(10))
    }
}
