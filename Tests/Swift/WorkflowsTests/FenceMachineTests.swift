import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralStorage
import XCTest

@testable import RaftoralCluster
@testable import RaftoralEngine
@testable import RaftoralWorkflows

final class FenceMachineTests: XCTestCase {
    private var index: LogIndex = 0

    private func replay(_ payload: [UInt8], in group: TestGroup, incarnation: Incarnation = 1) throws(StorageError) {
        index = index + 1
        let origin = ProposalID(node: 1, incarnation: incarnation, sequence: index.rawValue)
        try group.machine.replay(ProposalEnvelope.encode(payload: payload, origin: origin), at: index, from: nil)
    }

    private func put(_ key: String) -> [UInt8] { Command.variablePut(.init(key: key, value: [1])).encoded() }

    func testAStopIsReplayedAndStoredUntilARewind() throws {
        let group = try makeGroup()
        for payload in [put("a"), FenceEntry.stop(successor: "").encoded, put("b")] { try replay(payload, in: group) }
        XCTAssertTrue(group.machine.wantsStoring)
        group.save()
        try group.restart()
        XCTAssertEqual(group.machine.fence.stop?.index, 2)
        XCTAssertEqual(group.engine.variables.count, 1)
        group.machine.didRewind(to: 4)
        group.save()
        try group.restart()
        XCTAssertEqual(group.machine.fence, FenceState())
        try replay(put("c"), in: group)
        XCTAssertEqual(group.engine.variables.count, 2)
    }

    func testARenewalIsIgnoredOnceALaterIncarnationHasServed() throws {
        let group = try makeGroup()
        try replay(put("a"), in: group, incarnation: 2)
        try replay(FenceEntry.renewal(boundMilliseconds: 4_000, members: [1]).encoded, in: group)
        XCTAssertNil(group.machine.fence.boundMilliseconds(members: [1]))
    }

    func testAnEntryWithoutACommandLeavesItsTimeInTheStore() throws {
        let group = try makeGroup()
        group.engine.rules = .newest
        var time = EntryTime(workflows: group.machine.newestMilliseconds, log: 0)
        func check(_ payload: [UInt8], line: UInt = #line, _ apply: ([UInt8]) throws -> Void) throws {
            index = index + 1
            time = EntryTime(workflows: time.workflows + 10, log: time.workflows + 5_000)
            var data = ProposalEnvelope.encode(
                payload: payload, origin: ProposalID(node: 1, incarnation: 1, sequence: index.rawValue))
            ProposalEnvelope.stamp(&data, time)
            try apply(data)
            group.save()
            try group.restart()
            XCTAssertEqual(group.machine.newestTime, time, line: line)
        }
        let mark = VerifyMark(id: 1, after: 0).encoded
        try check(mark) { try group.machine.replay($0, at: index, from: nil) }
        try check([0xFF]) { try group.machine.replay($0, at: index, from: nil) }
        try check([0xFF]) {
            let envelope = try ProposalEnvelope(decoding: $0)
            XCTAssertTrue(group.machine.apply(envelope.payload, envelope.entry(at: index), proposal: nil))
        }
        try replay(FenceEntry.stop(successor: "").encoded, in: group)
        let stopped = group.engine.newestMilliseconds
        try check(mark) { try group.machine.replay($0, at: index, from: nil) }
        XCTAssertEqual(group.engine.newestMilliseconds, stopped)
    }

    func testAReplaySkipsWhatNodesSkipAndRefusesAHigherLevel() throws {
        let group = try makeGroup()
        for payload in [VerifyMark(id: 1, after: 0).encoded, [0xFF], [1, 99]] { try replay(payload, in: group) }
        let level = Version.protocolLevel + 1
        let raise = Command.execution(.init(command: ExecutionCommand.raiseLevel(.init(level: level)).encoded()))
        XCTAssertThrowsError(try replay(raise.encoded(), in: group)) {
            XCTAssertTrue("\($0)".hasPrefix("log entry 4 (protocol level \(level))"), "\($0)")
        }
        group.engine.rules = Rules(level: level)
        XCTAssertThrowsError(try replay([0xFF], in: group))
    }
}
