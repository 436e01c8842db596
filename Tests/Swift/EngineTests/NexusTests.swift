import RaftoralBase
import RaftoralEngineMessages
import XCTest

@testable import RaftoralEngine

extension Bench {
    /// Its workflow has scheduled an operation, in event 5.
    fileprivate static func calling(_ name: String = "order", level: UInt32 = 8, now: Int64 = 1_000_000) -> Bench {
        let bench = Bench(level: level)
        bench.now = now
        bench.apply(.putEndpoint(.init(id: "e", spec: .init(name: "shop"), keyLow: 1, keyHigh: 2)))
        bench.start()
        bench.complete(
            bench.take(),
            .scheduleNexusOperationCommandAttributes(.init(endpoint: "shop", service: "s", operation: name)))
        return bench
    }

    fileprivate static func withWebhook(level: UInt32 = 8, cron: String = "") -> Bench {
        let bench = Bench(level: level)
        bench.request.completionCallbacks = [.init(nexus: .init(url: "http://127.0.0.1:1/in"))]
        bench.request.cronSchedule = cron
        bench.start()
        return bench
    }

    fileprivate func answerOperation(_ kind: NexusOutcomeKind, attempt: Int32 = 1, isCancellation: Bool = false) {
        let outcome = NexusOutcome(kind: kind, token: "job")
        apply(
            .endNexusAttempt(
                .init(
                    run: run.id.index, scheduledEventID: 5, attempt: attempt, isCancellation: isCancellation,
                    outcome: outcome)))
    }

    fileprivate func answerCallback(_ outcome: NexusOutcome) {
        apply(.endNexusAttempt(.init(run: run.id.index, attempt: 1, outcome: outcome, callbackNumber: 1)))
    }

    fileprivate func cancelOperationAndEnd() {
        signal("wake")
        complete(take(), .requestCancelNexusOperationCommandAttributes(.init(scheduledEventID: 5)), .done)
    }

    fileprivate var dueCancellations: [Bool] {
        run.state.operations.compactMap { run.operations.dueAttempt(of: $0)?.isCancellation }
    }
}

final class NexusTests: XCTestCase {
    func testACancellationOutlivesItsCallerFromLevel8On() {
        let (old, bench) = (Bench.calling(level: 7), Bench.calling())
        for one in [old, bench] {
            one.answerOperation(.started)
            one.cancelOperationAndEnd()
        }
        XCTAssertEqual([old.dueCancellations, bench.dueCancellations], [[], [true]])
        bench.answerOperation(.retry, isCancellation: true)
        XCTAssertEqual(bench.dueCancellations, [])
        bench.pass(1_000)
        XCTAssertEqual(bench.dueCancellations, [true])
        bench.answerOperation(.completed, attempt: 2, isCancellation: true)
        XCTAssertNil(bench.run.wakeMilliseconds)
        XCTAssertEqual(bench.events, old.events)
    }

    func testAnEndedCallerStartsNothingButCancelsWhatWasJustStarted() {
        let (bench, unanswered) = (Bench.calling(), Bench.calling())
        for one in [bench, unanswered] { one.cancelOperationAndEnd() }
        XCTAssertEqual(bench.dueCancellations, [])
        bench.answerOperation(.started)
        for one in [bench, unanswered] { one.pass(OperationPart.lastStartMillisecondsMax) }
        XCTAssertEqual(bench.dueCancellations, [true])
        bench.pass(OperationPart.lastCancellationMillisecondsMax)
        XCTAssertFalse(bench.run.state.hasOpenCalls || unanswered.run.state.hasOpenCalls)
    }

    func testAnOperationWithoutANameIsScheduledFromLevel8On() {
        XCTAssertEqual(Bench.calling("", level: 7).run.state.operations.count, 0)
        XCTAssertEqual(Bench.calling("").run.state.operations.count, 1)
    }

    func testATokenEndsOnlyItsOwnOperationAlsoWhereAnotherHasItsLogIndex() {
        let (bench, lost) = (Bench.calling(), Bench.calling(now: 999_999))
        let references = [bench, lost].map { $0.run.operations.reference(to: $0.run.state.operations[0]) }
        XCTAssertNotEqual(references[0].requestID, references[1].requestID)
        let token = bench.machine.endpoints.token(for:)
        let (own, absurd) = (token(references[0]), token(.init(namespace: .max, run: LogIndex(UInt64.max))))
        var foreign = references[0]
        foreign.namespace = 1
        let changed = own.indices.map { String(own[..<$0]) + (own[$0] == "f" ? "0" : "f") + own[$0...].dropFirst() }
        for wrong in changed + own.indices.map({ String(own[..<$0]) }) + [token(references[1]), token(foreign), absurd]
        {
            bench.apply(.completeOperation(.init(token: wrong, outcome: .init())))
        }
        XCTAssertEqual(bench.run.state.operations.count, 1)
        bench.apply(.completeOperation(.init(token: own, outcome: .init())))
        XCTAssertEqual(bench.run.state.operations.count, 0)
    }

    func testTheFirstRunOfACronWorkflowCallsBackFromLevel8On() {
        for (level, counts): (UInt32, [Int]) in [(7, [0, 1]), (8, [1, 0])] {
            let bench = Bench.withWebhook(level: level, cron: "* * * * *")
            let first = bench.run
            bench.pass(60_000)
            bench.complete(bench.take(), .done)
            XCTAssertEqual([first.callbacks.openIndexes.count, bench.run.state.callbacks.count], counts)
        }
    }

    func testRetryAfterLengthensTheWaitUpToAnHourFromLevel8On() {
        let cases: [(UInt32, Int64, Int64)] = [
            (7, 20_000, 1_000), (8, 20_000, 20_000), (8, -1, 1_000), (8, .max, 3_600_000),
        ]
        for (level, asked, wait) in cases {
            let bench = Bench.withWebhook(level: level)
            bench.terminate()
            bench.answerCallback(NexusOutcome(kind: .retry, retryAfterMilliseconds: asked))
            XCTAssertEqual(bench.run.wakeMilliseconds, bench.now + wait)
        }
    }

    func testOnlyACallbackThatWasGivenUpIsSentAgain() {
        let bench = Bench.withWebhook()
        func resend(to origin: String = "", dismisses: Bool = false) -> PendingCallback {
            bench.apply(.resendCallbacks(.init(run: bench.run.id.index, origin: origin, dismisses: dismisses)))
            return bench.run.state.callbacks[0]
        }
        XCTAssertEqual(resend().state, .standby)
        bench.terminate()
        bench.answerCallback(NexusOutcome(kind: .failed))
        XCTAssertTrue(resend(to: "http://127.0.0.1:2").isLost)
        XCTAssertFalse(resend(dismisses: true).isLost)
        XCTAssertEqual(bench.run.callbacks.openIndexes, [])
        XCTAssertEqual(resend(to: "http://127.0.0.1:1").dueAttempt?.number, 1)
        bench.answerCallback(NexusOutcome(kind: .completed))
        XCTAssertEqual(resend().state, .succeeded)
    }
}
