import RaftoralEngineMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// What events and the state tell their readers, and what a run passes on to the next one.
final class RunDetailTests: XCTestCase {
    private let bench = Bench()

    // MARK: - Continue-as-new

    func test_runsThatContinueAtOnceBeginASecondApart() {
        func delays(_ bench: Bench) -> [Int64] {
            bench.start()
            return [0, 0, 1, 5_000].map { (backoff: Int64) in
                bench.pass(100)
                bench.complete(
                    bench.take(),
                    .continueAsNewWorkflowExecutionCommandAttributes(.init(backoffStartInterval: .init(limit: backoff)))
                )
                let delay = bench.run.state.executionMilliseconds - bench.now
                bench.pass(delay)
                return delay
            }
        }
        XCTAssertEqual(delays(bench), [900, 900, 900, 5_000])
        XCTAssertEqual(delays(Bench(level: 7)), [900, 0, 1, 5_000])
    }

    func test_onlyAChainFromBeforeLevel8KeepsItsRetryPolicyUnasked() {
        for (bench, isKept) in [(bench, false), (Bench(level: 7), true)] {
            bench.start()
            bench.apply(.raiseLevel(.init(level: 8)))
            let policy = Temporal.RetryPolicy(maximumAttempts: 5)
            bench.complete(bench.take(), .continueAsNewWorkflowExecutionCommandAttributes(.init(retryPolicy: policy)))
            XCTAssertEqual(bench.run.request.retryPolicy, policy)
            bench.pass(1_000)
            bench.complete(bench.take(), .continued)
            XCTAssertEqual(bench.run.request.retryPolicy, isKept ? policy : nil)
        }
    }

    func test_theSuggestionToContinueNamesEachReason() {
        func reasons(then command: Temporal.Command.Attributes) -> [Temporal.SuggestContinueAsNewReason] {
            bench.complete(bench.take(), command, force: true)
            guard
                case .workflowTaskStartedEventAttributes(let task)? = bench.event(
                    bench.run.state.previousStartedEventID)
            else { return [.unspecified] }
            XCTAssertEqual(task.suggestContinueAsNew, !task.suggestContinueAsNewReasons.isEmpty)
            return task.suggestContinueAsNewReasons
        }
        let large = Temporal.Command.Attributes.recordMarkerCommandAttributes(
            .init(markerName: "m", details: ["d": [UInt8](repeating: 1, count: 2 << 20)]))
        bench.start()
        bench.run.state.updates = (1...1_799).map { .init(updateID: "\($0)", acceptedEventID: 1, completedEventID: 1) }
        XCTAssertEqual(reasons(then: large), [])
        bench.update("u")
        XCTAssertEqual(reasons(then: large), [.tooManyUpdates])
        bench.run.state.updates = []
        XCTAssertEqual(reasons(then: large), [.historySizeTooLarge])
        for _ in 0..<4_096 { bench.signal("s") }
        XCTAssertEqual(reasons(then: large), [.historySizeTooLarge, .tooManyHistoryEvents])
    }

    func test_aTerminationSaysWhichLimitTheHistoryExceeds() {
        func reason(_ bench: Bench, count: Int64, byteCount: Int) -> String {
            bench.start()
            bench.run.history = EventLog(count: count, byteCount: byteCount)
            bench.signal("s")
            guard case .workflowExecutionTerminatedEventAttributes(let end)? = bench.event(count + 2) else { return "" }
            return end.reason
        }
        XCTAssertEqual(reason(Bench(), count: 51_200, byteCount: 9), "Workflow history count exceeds limit.")
        XCTAssertEqual(reason(Bench(), count: 9, byteCount: 50 << 20), "Workflow history size exceeds limit.")
        XCTAssertEqual(
            reason(Bench(level: 7), count: 9, byteCount: 50 << 20), "Workflow history size / count exceeds limit.")
    }

    // MARK: - Search attributes

    private func attributes(_ values: [String: String]) -> Temporal.SearchAttributes {
        .init(
            indexedFields: values.mapValues {
                .init(metadata: ["encoding": Array("json/plain".utf8)], data: Array($0.utf8))
            })
    }

    func test_aClientCannotSetTheAttributesOfTheServer() {
        for (bench, isRefused) in [(bench, true), (Bench(level: 7), false)] {
            bench.request.searchAttributes = attributes(["TemporalWorkerDeploymentVersion": #""shop:1""#])
            XCTAssertEqual(bench.start().isInvalidRequest, isRefused)
        }
    }

    func test_attributesAreCleanedOnEveryWayIntoARun() {
        let asked = attributes([
            "TemporalWorkerDeployment": #""shop""#, "Nothing": "null", "TemporalChangeVersion": #"["patch"]"#,
            "TemporalScheduledById": #""nightly""#, "BuildIds": "7",
        ])
        func check(_ workflowID: String, line: UInt = #line) {
            XCTAssertEqual(
                bench.run(workflowID).request.searchAttributes?.indexedFields.mapValues { $0.statedType?.name ?? "" },
                ["TemporalChangeVersion": "KeywordList", "TemporalScheduledById": "Keyword", "BuildIds": ""], line: line
            )
        }
        bench.start()
        bench.complete(
            bench.take(), .upsertWorkflowSearchAttributesCommandAttributes(.init(searchAttributes: asked)),
            .startChildWorkflowExecutionCommandAttributes(
                .init(workflowID: "child", workflowType: .init(name: "t"), searchAttributes: asked)))
        check("w")
        check("child")
        bench.complete(bench.take(), .continueAsNewWorkflowExecutionCommandAttributes(.init(searchAttributes: asked)))
        check("w")
        bench.request.searchAttributes = asked
        bench.start("scheduled")
        check("scheduled")
    }

    // MARK: - Fields

    func test_eventsAboutOtherWorkflowsHaveTheIDOfTheNamespace() {
        for (level, count) in [(UInt32(8), 6), (7, 0)] {
            let bench = Bench(level: level)
            bench.apply(.raiseLevel(.init(level: level, clusterID: "the cluster")))
            bench.start()
            bench.complete(bench.take(), .startChild("child"), .signal(to: "child"))
            bench.complete(bench.take("child"), .done)
            let bytes = bench.run.history.bytes + bench.run("child").history.bytes
            XCTAssertEqual(bytes.indices.count { bytes[$0...].starts(with: "the cluster".utf8) }, count)
        }
    }

    func test_onlyTheEventOfAnUpdateRepeatsALinkOfItsCallback() {
        let callbacks = [Temporal.Callback(nexus: .init(url: "temporal://system"), links: [[1]])]
        (bench.request.links, bench.request.completionCallbacks) = ([[1], [2]], callbacks)
        bench.request.workflowIDConflictPolicy = .useExisting
        bench.request.onConflictOptions = .init(
            attachRequestID: true, attachLinks: true, attachCompletionCallbacks: true)
        bench.start()
        bench.start(requestID: "second")
        let update = Temporal.Request(
            meta: .init(updateID: "u"), requestID: "third", completionCallbacks: callbacks, links: [[1], [2]])
        bench.apply(.update(.init(request: .init(workflowExecution: .init(workflowID: "w"), request: update))))
        bench.complete(bench.take(), messages: [.acceptance("u")])
        XCTAssertEqual(
            (1...bench.run.history.count).flatMap { bench.run.history.event($0)?.links ?? [] }, [[2], [2], [1], [2]])
    }

    func test_aRunCountsTheExternalPayloadsOfItsHistory() {
        func list(_ size: Int64) -> [UInt8] {
            var (reference, payload, list) = ([UInt8](), [UInt8](), [UInt8]())
            reference.appendField(1, varint: UInt64(bitPattern: size))
            payload.appendField(2, reference)
            payload.appendField(3, reference)
            list.appendField(1, payload)
            return list
        }
        var counts: [Int64] { [bench.run.state.externalPayloadCount, bench.run.state.externalPayloadByteCount] }
        let execution = Temporal.WorkflowExecution(workflowID: "w")
        bench.request.input = list(1) + list(20)
        bench.start()
        bench.complete(bench.take(), .activity(retry: .init(maximumAttempts: 1)))
        let cause = Temporal.Failure(failureInfo: .applicationFailureInfo(.init(details: list(300))))
        bench.end(bench.takeActivity(), .failed, failure: .init(cause: cause.encoded()))
        let task = bench.take()
        bench.apply(.signal(.init(request: .init(workflowExecution: execution, signalName: "s", input: list(4_000)))))
        bench.complete(task)
        XCTAssertEqual(counts, [4, 4_321])
        bench.apply(
            .reset(.init(runID: "new", request: .init(workflowExecution: execution, workflowTaskFinishEventID: 4))))
        XCTAssertEqual(counts, [3, 4_021])
        XCTAssertTrue(bench.run.state.hasCorrectedChain)
        bench.complete(bench.take(), .completeWorkflowExecutionCommandAttributes(.init(result: list(.max) + list(-1))))
        XCTAssertEqual(counts, [5, .max])
    }

    func test_theReasonOfALiftedRateStaysUntilASettingNeedsItsRoom() {
        let space = bench.machine.namespaces.standard
        func configure(_ queue: String, _ limit: Temporal.RateLimit?) {
            let request = Temporal.UpdateTaskQueueConfigRequest(
                taskQueue: queue, updateQueueRateLimit: .init(rateLimit: limit, reason: "why"))
            XCTAssertEqual(bench.apply(.configureQueue(.init(kind: .activity, request: request))), .done)
        }
        for number in 0...QueueSettings.countMax { configure("\(number)", nil) }
        XCTAssertEqual(space.settings(.activity, "0")?.config.queueRateLimit?.metadata?.reason, "why")
        XCTAssertEqual(space.record.queues.count, QueueSettings.countMax)
        configure("q", .init(requestsPerSecond: 1))
        XCTAssertEqual(space.record.queues.map { $0.encoded().count }, [space.settingsByteCount])
    }
}
