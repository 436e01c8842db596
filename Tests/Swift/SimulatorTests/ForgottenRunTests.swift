import RaftoralBase
import RaftoralEngine
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralProtobuf
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@_spi(Simulation) @testable import RaftoralCluster
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator
@testable import RaftoralWorkflows

/// Ended workflows that have left memory.
final class ForgottenRunTests: ClusterOfThree {
    private typealias Path = TemporalWorkflowServicePath

    private lazy var caller = TestCaller(of: machines[0], network)

    override var limits: Limits {
        var limits = TestMachine.limits
        limits.node.resetPieceByteCount = 300
        limits.workflow.listScanCountMax = 3
        return limits
    }

    override func tearDown() {
        caller.end()
        super.tearDown()
    }

    private func ask<Response: WireMessage>(
        _ path: String, _ request: some WireMessage, line: UInt = #line
    ) throws -> Response {
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(path, request.encoded()) { answer = $0 }
        waitUntil("\(path) is answered", line: line) { answer != nil }
        return try Response(decoding: try XCTUnwrap(answer).get())
    }

    @discardableResult
    private func start(
        _ id: String, _ policy: Temporal.WorkflowIdReusePolicy = .rejectDuplicate, requestID: String = ""
    ) throws -> Temporal.StartWorkflowExecutionResponse {
        try ask(
            Path.startWorkflowExecution,
            Temporal.StartWorkflowExecutionRequest(
                namespace: "default", workflowID: id, workflowType: .init(name: "t"), taskQueue: .init(name: "q"),
                requestID: requestID, workflowIDReusePolicy: policy))
    }

    private func terminate(_ id: String) throws {
        let _: Temporal.TerminateWorkflowExecutionResponse = try ask(
            Path.terminateWorkflowExecution,
            Temporal.TerminateWorkflowExecutionRequest(
                namespace: "default", workflowExecution: .init(workflowID: id), reason: "over"))
    }

    private func list(_ query: String = "", pageSize: Int32 = 0) throws -> [String] {
        var found: [String] = []
        var token: [UInt8] = []
        repeat {
            let page: Temporal.ListWorkflowExecutionsResponse = try ask(
                Path.listWorkflowExecutions,
                Temporal.ListWorkflowExecutionsRequest(
                    namespace: "default", pageSize: pageSize, nextPageToken: token, query: query))
            found += page.executions.map { $0.execution?.workflowID ?? "" }
            token = page.nextPageToken
        } while !token.isEmpty
        return found
    }

    /// By Raftoral's own API.
    private func ownPages(_ request: ListWorkflowsRequest) throws -> [[String]] {
        var (request, pages) = (request, [[String]]())
        repeat {
            let page: ListWorkflowsResponse = try ask(ListWorkflowsRequest.methodPath, request)
            pages.append(page.workflows.map(\.workflowID))
            request.pageToken = page.nextPageToken
        } while !request.pageToken.isEmpty
        return pages
    }

    func test_forgottenWorkflowsAreReadListedAndCountForTheirIDs() throws {
        try start("open")
        let first = try start("w0", requestID: "request")
        try terminate("w0")
        for number in 1...4 {
            try start("w\(number)")
            try terminate("w\(number)")
        }
        letTimePass(.seconds(61))
        try start("last")
        try terminate("last")
        machines[0].storeAllRuns()
        let cache = try XCTUnwrap(machines[0].node?.workflows.engine.cache)
        waitUntil("the first has left memory") { cache.peek(.runID(UTF8Key(first.runID))) == nil }

        let described: Temporal.DescribeWorkflowExecutionResponse = try ask(
            Path.describeWorkflowExecution,
            Temporal.DescribeWorkflowExecutionRequest(namespace: "default", execution: .init(workflowID: "w0")))
        XCTAssertEqual(described.workflowExecutionInfo?.status, .terminated)
        XCTAssertEqual(described.workflowExecutionInfo?.execution?.runID, first.runID)
        let history: Temporal.GetWorkflowExecutionHistoryResponse = try ask(
            Path.getWorkflowExecutionHistory,
            Temporal.GetWorkflowExecutionHistoryRequest(
                namespace: "default", execution: .init(workflowID: "w0", runID: first.runID), waitNewEvent: true,
                historyEventFilterType: .closeEvent))
        XCTAssertFalse(history.history.isEmpty)

        let all = ["open", "last", "w4", "w3", "w2", "w1", "w0"]
        XCTAssertEqual(try list(), all)
        XCTAssertEqual(try list(pageSize: 2), all)
        XCTAssertEqual(try list("ExecutionStatus = 'Running'"), ["open"])
        XCTAssertEqual(try list("WorkflowId = 'w1'"), ["w1"])
        let counted: Temporal.CountWorkflowExecutionsResponse = try ask(
            Path.countWorkflowExecutions, Temporal.CountWorkflowExecutionsRequest(namespace: "default"))
        XCTAssertEqual(counted.count, 7)

        let own: DescribeWorkflowResponse = try ask(
            DescribeWorkflowRequest.methodPath, DescribeWorkflowRequest(workflowID: "w0"))
        XCTAssertEqual(own.failure, "over")
        XCTAssertEqual(try ownPages(.init(pageSize: 2)), [["last", "w4"], ["w3", "w2"], ["w1", "w0"], ["open"]])
        XCTAssertEqual(try ownPages(.init(status: .terminated)), [["last", "w4", "w3"], ["w2", "w1", "w0"], []])
        XCTAssertEqual(try ownPages(.init(type: "rare")), [[], [], []], "a page visits three runs here")

        XCTAssertThrowsError(try start("w0")) { error in
            XCTAssertEqual((error as? GRPCStatus)?.code, .alreadyExists, "\(error)")
        }
        XCTAssertEqual(try start("w0", requestID: "request").runID, first.runID, "the same request has the same answer")
        XCTAssertNotEqual(try start("w0", .allowDuplicateFailedOnly).runID, first.runID)
        XCTAssertNotEqual(try start("new").runID, "")
    }

    /// Takes the next workflow task, and completes it.
    private func work(_ commands: Temporal.Command.Attributes...) throws {
        let task: Temporal.PollWorkflowTaskQueueResponse = try ask(
            Path.pollWorkflowTaskQueue, Temporal.PollWorkflowTaskQueueRequest(taskQueue: .init(name: "q")))
        let _: Temporal.RespondWorkflowTaskCompletedResponse = try ask(
            Path.respondWorkflowTaskCompleted,
            Temporal.RespondWorkflowTaskCompletedRequest(
                taskToken: task.taskToken, commands: commands.map { .init(attributes: $0) }))
    }

    /// The workflow `w` continues as new, gets signals, ends and is forgotten. Returns the id of its first run.
    /// - Parameter keepsLastRun: it continues once more, and that run is the next to be forgotten.
    private func forgetAChain(signalCount: Int = 1, keepsLastRun: Bool = false) throws -> String {
        let first = try start("w")
        try work(.continueAsNewWorkflowExecutionCommandAttributes(.init()))
        for _ in 0..<signalCount {
            let _: Temporal.SignalWorkflowExecutionResponse = try ask(
                Path.signalWorkflowExecution,
                Temporal.SignalWorkflowExecutionRequest(
                    workflowExecution: .init(workflowID: "w"), signalName: String(repeating: "s", count: 300)))
        }
        if keepsLastRun { try work(.continueAsNewWorkflowExecutionCommandAttributes(.init())) }
        try terminate("w")
        letTimePass(.seconds(61))
        for id in keepsLastRun ? ["a"] : ["a", "b"] {
            try start(id)
            try terminate(id)
        }
        return first.runID
    }

    private func events(_ id: String) -> [Temporal.EventType] {
        guard let history = machines[0].node?.observedExecution(workflowID: id)?.history else {
            return []
        }
        return (1...history.count).compactMap { history.event($0)?.eventType }
    }

    func test_aForgottenWorkflowCountsForTheIDOfAChild() throws {
        _ = try forgetAChain()
        func child(_ id: String, _ policy: Temporal.WorkflowIdReusePolicy) -> Temporal.Command.Attributes {
            .startChildWorkflowExecutionCommandAttributes(
                .init(workflowID: id, workflowType: .init(name: "t"), workflowIDReusePolicy: policy))
        }
        try start("parent")
        try work(
            child("x", .rejectDuplicate), child("y", .allowDuplicate), child("w", .rejectDuplicate),
            child("z", .rejectDuplicate))
        waitUntil("the last child has begun") { !self.events("z").isEmpty }
        XCTAssertEqual(
            events("parent").suffix(3),
            [.childWorkflowExecutionStarted, .startChildWorkflowExecutionFailed, .childWorkflowExecutionStarted])
        XCTAssertEqual(events("w").last, .workflowExecutionTerminated)
    }

    func test_aForgottenRunIsResetWithTheSignalsOfItsSuccessors() throws {
        let first = try forgetAChain()
        let _: Temporal.ResetWorkflowExecutionResponse = try ask(
            Path.resetWorkflowExecution,
            Temporal.ResetWorkflowExecutionRequest(
                workflowExecution: .init(workflowID: "w", runID: first), workflowTaskFinishEventID: 4))
        XCTAssertEqual(
            events("w").suffix(3), [.workflowTaskFailed, .workflowExecutionSignaled, .workflowTaskScheduled])
    }

    func test_aResetInPiecesSurvivesTheLossOfNodesBetweenThem() throws {
        let first = try forgetAChain(signalCount: 100, keepsLastRun: true)
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w", runID: first), workflowTaskFinishEventID: 4)
        let leader = try leader()
        let proposer = try XCTUnwrap(machines.first { $0 !== leader })
        let workflows = try XCTUnwrap(proposer.node?.workflows)
        let machine = workflows.engine
        caller.end()
        caller = TestCaller(of: proposer, network)
        var answer: Result<[UInt8], GRPCStatus>?
        caller.ask(Path.resetWorkflowExecution, request.encoded()) { answer = $0 }
        // By then the first ones are in the stores, and no longer in the logs.
        waitUntil("half of the pieces have come") { machine.resetPieces.all.count >= 60 }
        let others = machines.indices.filter { machines[$0] !== proposer }
        for place in others { machines[place].end(losesPower: true) }
        XCTAssertNil(answer)
        for place in others {
            machines[place] = TestMachine(
                disk: machines[place].disk, network: network, host: machines[place].loop.host)
            _ = machines[place].start(peers: [proposer.address], untilItLeads: false)
        }
        waitUntil("all have applied the reset") { answer != nil && self.areEqual() }
        _ = try XCTUnwrap(answer).get()
        XCTAssertEqual(events("w").count { $0 == .workflowExecutionSignaled }, 100)
        for other in machines {
            XCTAssertEqual(other.node?.workflows.engine.hasSameState(as: machine), true)
        }
        XCTAssertEqual(machine.resetPieces.all, [])
        XCTAssertEqual(workflows.runs.resetByteCount, 0)
    }

    /// Returns the first node's machine once it has a piece.
    private func beginReset(of runID: String) throws -> ExecutionMachine {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w", runID: runID), workflowTaskFinishEventID: 4)
        caller.ask(Path.resetWorkflowExecution, request.encoded())
        let machine = try XCTUnwrap(machines[0].node?.workflows.engine)
        waitUntil("a piece has come") { !machine.resetPieces.all.isEmpty }
        return machine
    }

    func test_aResetTakesAlongARunThatIsForgottenBetweenItsPieces() throws {
        _ = try beginReset(of: forgetAChain(signalCount: 30, keepsLastRun: true))
        try start("b")
        try terminate("b")
        XCTAssertEqual(events("w").last, .workflowExecutionTerminated)
        waitUntil("it is reset") { self.events("w").count { $0 == .workflowExecutionSignaled } == 30 }
    }

    func test_piecesOfACancelledResetExpireInAnIdleCluster() throws {
        let machine = try beginReset(of: forgetAChain(signalCount: 30, keepsLastRun: true))
        caller.end()
        waitUntil("they are dropped") { machine.resetPieces.all.isEmpty }
        XCTAssertEqual(events("w").last, .workflowExecutionTerminated)
    }
}
