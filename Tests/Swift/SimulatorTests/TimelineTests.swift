import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralRuntime
import RaftoralTemporalMessages
import XCTest

extension ClusterOfShards {
    fileprivate func timeline(_ id: String) throws -> [TimelineEntry] {
        try call(GetTimelineRequest(namespace: namespace, workflowID: id)).entries
    }
}

final class SwiftTimelineTests: ClusterOfShards {
    private struct Outage: Error {}

    override var namespace: String { "default" }

    override var registry: WorkflowRegistry {
        var registry = WorkflowRegistry()
        registry.register("order") { (context, _: Int) -> Int in
            try await context.saga { saga in
                try await saga.step("charge", id: "inv-17") { _ in
                } undo: { _, _ in
                }
                try await context.sleep(for: .seconds(2))
                _ = try await context.next(WorkflowSignal<Int>("late"), within: .seconds(1))
                _ = try await context.next(WorkflowSignal<Int>("paid"), within: .seconds(3_600))
                throw WorkflowFailure("sold out")
            }
        }
        registry.register("single") { (context, _: Int) -> Int in
            try await context.step("wire", retry: RetryPolicy.none.onMaxAttempts(.pause)) { () -> Int in
                throw Outage()
            }
        }
        return registry
    }

    private func begin(_ type: String) throws {
        try call(StartWorkflowRequest(workflowID: "w", type: type, input: Payload(data: Array("7".utf8))))
        letTimePass(.seconds(5))
    }

    func test_aCompensationFollowsItsStep_andWaitsEndWithTheirSignals() throws {
        try begin("order")
        XCTAssertEqual(try timeline("w").last?.status, "waiting")
        try call(SignalWorkflowRequest(workflowID: "w", name: "paid", value: Payload(data: Array("1".utf8))))
        letTimePass(.seconds(2))
        let entries = try timeline("w")
        XCTAssertEqual(
            entries.map { "\($0.title): \($0.status)" },
            [
                "order(7): started", "charge [inv-17]: completed", "undo charge [inv-17]: completed",
                "sleep 2s: completed", "wait for signal \"late\": timed out", "wait for signal \"paid\": received",
                "signal \"paid\": received", "end: failed",
            ])
        XCTAssertEqual(entries[1].note, "undone")
        XCTAssertEqual(entries[2].undoesEventID, entries[1].eventID)

        let latest = try call(GetTimelineRequest(workflowID: "w", pageSize: 2, onlyLatest: true))
        XCTAssertEqual(latest.entries.map(\.kind), ["signal", "end"])
        XCTAssertEqual(latest.entryCount, 8)
        XCTAssertThrowsError(try call(GetTimelineRequest(workflowID: "w", fromEventID: 999)))
    }

    func test_aPausedStepShowsAlthoughItHasNoEvent() throws {
        try begin("single")
        XCTAssertEqual(try timeline("w").map { "\($0.title): \($0.status)" }, ["single(7): started", "wire: in doubt"])
    }
}

final class MapTimelineTests: ClusterOfShards {
    private let key = "0f8fad5b-d9cb-569f-a165-70867728950e"

    private func child(_ id: String, _ type: String, queue: String, control: String) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: type), taskQueue: .init(name: queue), control: control))
    }

    func test_aMapCountsItemsInAllShards_andListsTwentyStuckOnes() throws {
        try spread()
        try start("album")
        let batch = child("map-\(key)-from-0", SDKName.mapName, queue: "q", control: "map resize-1 items 0 to 29-1")
        try complete(pollTask(), [batch])
        letTimePass(.seconds(1))
        let items = (0..<30).map { child("resize-\(key)-\($0)", "resize", queue: "nobody", control: "item \($0)-1") }
        let tasks = try [pollTask(), pollTask()]
        for task in tasks { try complete(task, task.workflowType?.name == SDKName.mapName ? items : []) }
        // A new leader first has to learn who polls.
        letTimePass(.seconds(120))

        let map = try XCTUnwrap(timeline("album").last)
        XCTAssertEqual([map.title, map.status, map.note], ["map resize", "stuck", "0 items completed, 30 stuck"])
        XCTAssertEqual(map.map?.items.map(\.title), (0..<20).map { "resize(), item \($0)" })
        let query = Temporal.CountWorkflowExecutionsRequest(namespace: namespace, query: map.map?.query ?? "")
        XCTAssertEqual(try call(query).count, 30)
    }
}
