import RaftoralBase
import RaftoralMessages
import RaftoralRemoteRuntime
import XCTest

@testable import RaftoralModel

final class MirrorTests: XCTestCase {
    private static let id = RunID(group: 3, index: 7)
    private let held = HeldRuns()
    private var feed = RunFeed()
    private var sentByteCounts: [Int] = []

    private static func blank() -> WorkflowRun {
        WorkflowRun(Command.Start(input: Payload(data: [])), ApplyContext(group: 0, index: 0, timeMilliseconds: 0))
    }

    private static func plain() -> WorkflowRun {
        WorkflowRun(
            Command.Start(
                workflowID: "w", type: "t", version: 2, input: value("input"), owner: 9, ownerIncarnation: 1,
                requestID: "r", trace: TraceContext("00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01")),
            ApplyContext(group: id.group, index: id.index, timeMilliseconds: 5))
    }

    private static func value(_ text: String) -> Payload { Payload(data: Array(text.utf8)) }

    private static func record(
        _ position: UInt32, _ kind: HistoryEventKind = .step, _ key: String = "", isPending: Bool = false
    ) -> HistoryEvent {
        HistoryEvent(
            position: position, kind: kind, key: key, value: nil, failure: "", attempt: 0, epoch: 0,
            index: LogIndex(UInt64(position)), timeMilliseconds: 0, fireAtMilliseconds: 0, isPending: isPending)
    }

    /// Sends all that has changed, and returns the effects.
    @discardableResult
    private func send(
        _ run: WorkflowRun, _ conditions: RunConditions = RunConditions(), pageByteCount: Int = 1 << 20,
        betweenPages: () -> Void = {}
    ) throws -> [Effect] {
        var effects: [Effect] = []
        for _ in 0..<100_000 {
            var budget = pageByteCount
            let bytes = feed.next(of: run, conditions, budget: &budget).encoded()
            sentByteCounts.append(bytes.count)
            let page = try RunDelta(decoding: bytes)
            _ = try held.take(page, &effects)
            guard page.hasMore else { return effects }
            betweenPages()
        }
        throw TestFailure("the pages do not end")
    }

    private func expectAllFieldsSet(in value: Any, unlike blank: Any, line: UInt = #line) {
        let defaults = storedFields(of: blank)
        XCTAssertEqual(storedFields(of: value).filter { defaults[$0.key] == $0.value }.keys.sorted(), [], line: line)
    }

    /// A new field fails this test until it is set here, and then until the mirror has it.
    func test_aMirrorHasEveryFieldOfARun() throws {
        let call = CallMarks(id: "id", anchor: 1, traitBits: 2, keyNumber: 3)
        var record = HistoryEvent(
            position: 9, kind: .timer, key: "k", value: Self.value("v"), failure: "f", attempt: 2, epoch: 3, index: 4,
            timeMilliseconds: 5, fireAtMilliseconds: 6, isPending: true)
        record.begunCount = 7
        record.hasUsedUpAttempts = true
        record.isFinal = true
        record.undoneKey = "u"
        record.call = call
        record.begunMilliseconds = 0
        expectAllFieldsSet(in: record, unlike: Self.record(0))
        var pause = StepPause(name: "n", attemptCount: 1, failure: "f", deadlineMilliseconds: 2, isRetried: true)
        pause.errorType = "e"
        expectAllFieldsSet(
            in: pause,
            unlike: StepPause(name: "", attemptCount: 0, failure: "", deadlineMilliseconds: 0, isRetried: false))
        var step = OpenStep(name: "n", call: call, index: 1)
        step.announcement = 2
        step.attempt = 3
        step.slot = StepSlot(queue: "q")
        step.failure = AttemptFailure(attempt: 2, message: "m", dueMilliseconds: 4)
        expectAllFieldsSet(in: step, unlike: OpenStep(name: "", call: CallMarks(), index: 0))

        let run = Self.plain()
        run.insert(record)
        for (position, name) in ["answered", "open"].enumerated() {
            _ = run.receive(name, Self.value(name), updateID: name, index: 8, timeMilliseconds: 1)
            run.insert(Self.record(UInt32(position), .update, name, isPending: true))
        }
        run.insert(Self.record(2, .answer, HistoryEvent.answerKey("answered", at: 0)))
        _ = run.receive("unread", Self.value("u"), updateID: "id", index: 9, timeMilliseconds: 1)
        run.status = .failed
        run.epoch = 4
        run.stalled = "s"
        run.uuid = "uuid"
        run.scheduledMilliseconds = 4_000
        run.hasUniqueKeys = true
        run.namesCalls = true
        run.followsContract = true
        run.storesAttempts = true
        run.unexecutedEpoch = 2
        run.objects = RunObjects(keys: "k")
        run.openSteps[5] = step
        run.keyOrigins = [StepKeys.Origin(name: "o", end: 1, keyNumbers: [1, 2], keepsListed: true)]
        run.isDue = false
        run.isPaused = true
        run.admittedUpdates = [AdmittedUpdate(index: 3, name: "a", value: Self.value("a"))]
        run.cancelIndex = 6
        run.cancelReason = "c"
        run.pauses[5] = pause
        let defaults = Self.blank().fields
        XCTAssertEqual(run.fields.filter { defaults[$0.key] == $0.value }.keys.sorted(), [])

        let conditions = RunConditions(
            eventCount: 1, isFrozen: true, awaitsRelease: true, isAlone: true, executedIndex: 2)
        expectAllFieldsSet(in: conditions, unlike: RunConditions())
        for pageByteCount in [1, 1 << 20] {
            feed = RunFeed()
            held.remove(Self.id)
            try send(run, conditions, pageByteCount: pageByteCount)
            XCTAssertEqual(held.run(Self.id)?.differences(from: run), [])
            XCTAssertEqual(held[Self.id]?.conditions, conditions)
        }
    }

    func test_aDeltaHasOnlyWhatHasChanged_alsoAfterTenThousandStepsAndUnreadSignals() throws {
        let run = Self.plain()
        for position: UInt32 in 0..<10_000 {
            run.insert(Self.record(position, .step, "step"))
            _ = run.receive("unread", Self.value("1"), index: 1, timeMilliseconds: 1)
            try send(run)
        }
        XCTAssertLessThan(try XCTUnwrap(sentByteCounts.dropFirst().max()), 80)
        XCTAssertEqual(held.run(Self.id)?.records, run.records)
        XCTAssertEqual(held.run(Self.id)?.unreadMessages(at: []).count, 10_000)
    }

    func test_aLargeRunComesInPages_andCountsOnlyWithTheLast_thoughItChangesMeanwhile() throws {
        let run = Self.plain()
        try send(run)
        let large = Payload(data: [UInt8](repeating: 49, count: 10_000))
        run.insert(Self.record(0, .signal, "late", isPending: true))
        for position: UInt32 in 1...20 {
            var record = Self.record(position)
            record.value = large
            run.insert(record)
            _ = run.receive("early", large, index: 1, timeMilliseconds: 1)
        }
        var position: UInt32 = 20
        let effects = try send(run, pageByteCount: 25_000) {
            XCTAssertEqual(held.run(Self.id)?.records, [])
            position += 1
            run.insert(Self.record(position, .signal, "early", isPending: true))
            if position == 25 { _ = run.receive("late", large, index: 2, timeMilliseconds: 1) }
        }
        XCTAssertLessThan(try XCTUnwrap(sentByteCounts.max()), 36_000)
        XCTAssertEqual(held.run(Self.id)?.differences(from: run), [])
        XCTAssertTrue(effects.contains(.completed(Self.id, position: 0)))
    }

    func test_aRunThatComesWholeAgainStaysTheSameObject_andOnlyItsNewsHaveEffects() throws {
        let run = Self.plain()
        run.insert(Self.record(0))
        run.insert(Self.record(1, .timer, isPending: true))
        try send(run)
        let first = held.run(Self.id)
        run.complete(1, index: 20, timeMilliseconds: 1)
        run.cancelIndex = 21
        feed = RunFeed()
        XCTAssertEqual(try send(run), [.completed(Self.id, position: 1), .cancelRequested(Self.id), .changed(Self.id)])
        XCTAssertTrue(held.run(Self.id) === first)
        run.epoch = 2
        try send(run)
        XCTAssertFalse(held.run(Self.id) === first)
    }

    func test_aRunThatHasLostARecordWithinItsEpochIsRefused() throws {
        let run = Self.plain()
        run.insert(Self.record(0))
        try send(run)
        XCTAssertThrowsError(try send(Self.plain())) {
            XCTAssertEqual("\($0)", "run 3-7 has gone back in time within epoch 1")
        }
    }
}
