import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralModel
import RaftoralRouter
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures
@testable import RaftoralRuntime
@testable import RaftoralWorkflows

/// Both sides of a split, each with its store and its leader's queues. `default` moves to group 2, and `shop` stays.
final class SplitTests: XCTestCase {
    private let split = ExecutionCommand.split(plan: 2, namespaces: [.init(name: defaultNamespace)])
    private let commit = ExecutionCommand.endSplit(plan: 2, isCommitted: true)
    private let abort = ExecutionCommand.endSplit(plan: 2)

    private func makeGroup(cachedCount: Int = 0) throws -> TestGroup {
        let group = try makeGroup(seed: 1) { $0.workflow.cachedRunCountMax = cachedCount }
        group.apply(.registerNamespace(record: .init(name: "shop")))
        return group
    }

    private func serve(_ group: TestGroup) -> Workflows {
        let workflows = Workflows(group, group.machine, registry: WorkflowRegistry())
        group.runs = workflows.runs
        group.onTurn = { workflows.didApply() }
        workflows.didApply()
        return workflows
    }

    private func poll(_ workflows: Workflows, in namespace: Namespace.Number = 0) -> TestCall {
        let (call, key) = (TestCall(), TaskQueueKey(namespace, name: "q", kind: .workflow))
        workflows.dispatcher.poll(Poller(call: call, key: key, identity: "worker", workerKey: "", isSticky: false))
        return call
    }

    private func outcomes(_ calls: TestCall...) -> [String] {
        calls.map { call in
            call.answers.map { answer in
                guard case .failure(let status) = answer else { return "ok" }
                return status.isMoved ? "moved" : "\(status.code)"
            }.joined(separator: " ")
        }
    }

    /// The run belongs to node 9, so only the test advances it.
    @discardableResult
    private func startFunction(_ id: String, _ group: TestGroup) throws -> RunID {
        group.propose(.start(.init(workflowID: id, type: "t", version: 1, input: .null, owner: 9))) { _ in }
        group.commit()
        return try XCTUnwrap(group.newest(id)).id
    }

    func test_eachSideKeepsOnlyItsOwnRows() throws {
        for (side, kept, gone): (GroupID, String, String) in [(1, "shop", "default"), (2, "default", "shop")] {
            let group = try makeGroup()
            for name in [kept, gone] { group.start("w", in: name) }
            group.propose(.variablePut(.init(key: "k", value: [1], requestID: "r"))) { _ in }
            group.apply(split)
            try group.restart(as: side)
            XCTAssertEqual(group.start("early"), .refused(.moved))
            XCTAssertEqual(group.machine.ownedNamespaces.count, side == 1 ? 2 : 0)
            XCTAssertEqual(try group.number("SELECT count(*) FROM run_states"), 2)
            group.apply(commit)
            let applied = group.engine
            try group.restart()
            XCTAssertTrue(group.engine.hasSameState(as: applied))
            XCTAssertEqual(group.machine.ownedNamespaces.map(\.name), [kept])
            XCTAssertEqual(group.engine.namespaces.stubs.all.map(\.name), side == 1 ? [gone] : [])
            XCTAssertEqual(group.engine.variables.count, side == 1 ? 1 : 0)
            XCTAssertEqual(group.start("late", in: gone), .refused(.moved))
            XCTAssertNotNil(group.newest("w", in: kept))
            for table in ["run_states", "run_events", "run_tasks", "run_counts", "run_waits", "wait_groups"] {
                XCTAssertEqual(try group.number("SELECT count(*) FROM \(table)"), 1, table)
            }
        }
    }

    func test_aTaskThatIsHandedOutJustBeforeTheFreezeReachesItsWorkerAndItsTokenHoldsInTheNewGroup() throws {
        let group = try makeGroup()
        let workflows = serve(group)
        group.commit()
        let (first, second, other) = (poll(workflows), poll(workflows), poll(workflows, in: 1))
        workflows.dispatcher.propose(TestGroup.start("w", runID: "r") { _ in }) { _ in }
        group.apply(split)
        XCTAssertEqual(outcomes(first, second, other, poll(workflows)), ["ok", "moved", "", "moved"])
        let task = try Temporal.PollWorkflowTaskQueueResponse(decoding: XCTUnwrap(first.answers.first).get())
        let completion = ExecutionCommand.completeWorkflowTask(
            token: try TaskToken(decoding: task.taskToken), request: .init())
        group.onTurn = {}
        try group.restart(as: 2)
        XCTAssertEqual(group.apply(completion), .refused(.moved))
        group.apply(commit)
        XCTAssertEqual(group.apply(completion), .completed(next: nil, activities: []))
    }

    func test_deadlinesAndTasksRestWhileFrozenAndContinueAfterAnAbort() throws {
        for cachedCount in [0, 100] {
            let group = try makeGroup(cachedCount: cachedCount)
            let workflows = serve(group)
            group.start("waiting")
            group.start("due") { $0.workflowRunTimeout = .init(milliseconds: 1_000) }
            group.apply(split)
            group.save()
            group.clock.pass(.seconds(2))
            workflows.tick()
            XCTAssertEqual(group.commit(), 0)
            group.save()
            XCTAssertNil(group.engine.nextDeadlineMilliseconds)
            group.apply(abort)
            let call = poll(workflows)
            XCTAssertEqual(group.newest("due")?.state.status, .timedOut)
            XCTAssertEqual(outcomes(call), ["ok"])
        }
    }

    func test_aTaskWhoseTimeEndsInTheFreezeTimesOutOnlyAfterItsReportCouldArrive() throws {
        let group = try makeGroup(cachedCount: 100)
        let workflows = serve(group)
        group.start("w") { $0.workflowTaskTimeout = .init(milliseconds: 2_000) }
        _ = poll(workflows)
        group.commit()
        group.apply(split)
        group.clock.pass(.seconds(5))
        group.apply(abort)
        XCTAssertEqual(group.newest("w")?.workflowTask.isStarted, true)
        group.clock.pass(.milliseconds(500))
        workflows.tick()
        group.commit()
        XCTAssertEqual(group.newest("w")?.workflowTask.isStarted, false)
    }

    /// A worker accepts an update just after a freeze, and the workflow has `runCount` runs when the update is sent again.
    /// - Returns: the newest run, and the outcomes of both calls.
    private func repeatUpdate(
        runCount: Int, hasCallback: Bool = false, requestID: String = "r",
        send: (UpdateCalls, TestCall, Temporal.UpdateWorkflowExecutionRequest) -> Void = {
            $0.updateWorkflowExecution($1, $2)
        }
    ) throws
        -> (newest: Execution, outcomes: [String])
    {
        let group = try makeGroup(cachedCount: 100)
        let calls = UpdateCalls(workflows: serve(group))
        var asked = Temporal.Request(
            meta: .init(updateID: "u"), input: Temporal.Input(name: "add").encoded(), requestID: "r")
        if hasCallback { asked.completionCallbacks = [.init(nexus: .init(url: NexusEndpoints.systemURL))] }
        var update = Temporal.UpdateWorkflowExecutionRequest(workflowExecution: .init(workflowID: "w"), request: asked)
        let (first, second) = (TestCall(), TestCall())
        func takeTask() throws -> TaskToken {
            let polled = poll(calls.workflows)
            group.commit()
            let task = try Temporal.PollWorkflowTaskQueueResponse(decoding: XCTUnwrap(polled.answers.first).get())
            return try TaskToken(decoding: task.taskToken)
        }
        group.start("w") { $0.requestID = "start" }
        send(calls, first, update)
        group.commit()
        let token = try takeTask()
        group.apply(split)
        let acceptance = Temporal.AnyValue(
            typeUrl: "type.googleapis.com/temporal.api.update.v1.Acceptance",
            value: Temporal.Acceptance(acceptedRequestMessageID: "u/request").encoded())
        let next = Temporal.Command(attributes: .continueAsNewWorkflowExecutionCommandAttributes(.init()))
        var completion = Temporal.RespondWorkflowTaskCompletedRequest()
        completion.messages = [Temporal.Message(id: "a", protocolInstanceID: "u", body: acceptance)]
        completion.commands = [Temporal.Command(attributes: .protocolMessageCommandAttributes(.init(messageID: "a")))]
        if runCount > 1 { completion.commands.append(next) }
        group.apply(abort)
        group.apply(.completeWorkflowTask(token: token, request: completion))
        for _ in 0..<max(0, runCount - 2) {
            // A signal-with-start spares the run the wait for its first task.
            let start = Temporal.StartWorkflowExecutionRequest(workflowID: "w", workflowIDConflictPolicy: .useExisting)
            group.apply(.start(.init(request: start, signal: .init(signalName: "go"))))
            group.apply(.completeWorkflowTask(token: try takeTask(), request: .init(commands: [next])))
        }
        update.request?.requestID = requestID
        send(calls, second, update)
        group.commit()
        return (try XCTUnwrap(group.newest("w")), outcomes(first, second))
    }

    func test_anUpdateThatIsSentAgainAfterTheFreezeDoesNotReachTheNextRun() throws {
        for hasCallback in [false, true] {
            let (newest, outcomes) = try repeatUpdate(runCount: 2, hasCallback: hasCallback)
            XCTAssertEqual(outcomes, ["ok", "ok"])
            XCTAssertEqual(newest.updates.all.count, 0)
        }
    }

    func test_onlyAnotherRequestAddsItsCallbackToAnInterruptedUpdate() throws {
        for (requestID, expected) in [("r", ["r"]), ("other", ["r", "other"])] {
            let run = try repeatUpdate(runCount: 1, hasCallback: true, requestID: requestID).newest
            XCTAssertEqual(run.callbacks.all.map(\.requestID), expected)
        }
    }

    func test_anInterruptedUpdateIsRememberedOverManyRuns() throws {
        XCTAssertEqual(try repeatUpdate(runCount: 40).newest.updates.all.count, 0)
    }

    func test_anUpdateOfRaftoralsAPIThatIsRepeatedAfterTheFreezeDoesNotReachTheNextRun() throws {
        let (newest, outcomes) = try repeatUpdate(runCount: 2) { calls, call, _ in
            WorkflowService(workflows: calls.workflows).update(
                call, .init(workflowID: "w", name: "add", requestID: "u"))
        }
        XCTAssertEqual(outcomes, ["moved", "ok"])
        XCTAssertEqual(newest.updates.all.count, 0)
    }

    func test_anUpdateWithStartThatIsSentAgainAfterTheFreezeDoesNotReachTheNextRun() throws {
        for policy: Temporal.WorkflowIdConflictPolicy in [.useExisting, .fail, .terminateExisting] {
            let start = Temporal.StartWorkflowExecutionRequest(
                workflowID: "w", workflowType: .init(name: "t"), taskQueue: .init(name: "q"), requestID: "start",
                workflowIDConflictPolicy: policy)
            let (newest, outcomes) = try repeatUpdate(runCount: 2) {
                $0.executeMultiOperation(
                    $1,
                    .init(operations: [.init(operation: .startWorkflow(start)), .init(operation: .updateWorkflow($2))]))
            }
            XCTAssertEqual(outcomes, ["ok", "ok"], "\(policy)")
            XCTAssertEqual(newest.updates.all.count, 0, "\(policy)")
        }
    }

    func test_anUndeliveredTaskFollowsItsNamespaceOnceThatHasMoved() throws {
        let group = try makeGroup()
        let (returns, token) = (TaskReturns(group, group.machine), TaskToken(workflowHash: 1))
        group.apply(split)
        XCTAssertFalse(returns.passOn(token, in: 0))
        group.apply(commit)
        XCTAssertEqual([0, 1, 2].map { returns.passOn(token, in: $0) }, [true, false, false])
    }

    func test_callsFollowTheirNamespaceUnlessARepetitionWouldActTwice() throws {
        let group = try makeGroup(cachedCount: 100)
        let service = WorkflowService(workflows: serve(group))
        try startFunction("w", group)
        let (result, named, nameless, late) = (TestCall(), TestCall(), TestCall(), TestCall())
        service.result(result, .init(workflowID: "w"))
        service.update(named, .init(workflowID: "w", name: "u", requestID: "id"))
        service.update(nameless, .init(workflowID: "w", name: "u"))
        group.apply(split)
        service.update(late, .init(workflowID: "w", name: "u"))
        XCTAssertEqual(outcomes(result, named, nameless, late), ["moved", "moved", "aborted", "moved"])
    }

    func test_aSwiftRunKeepsItsIDThroughTwoMovesAndGetsAnOwnerAtOnce() throws {
        let group = try makeGroup()
        var ids: [RunID] = []
        for plan: GroupID in [2, 3] {
            ids.append(try startFunction("w\(ids.count)", group))
            group.apply(.split(plan: plan, namespaces: [.init(name: defaultNamespace)]))
            try group.restart(as: plan)
            group.apply(.endSplit(plan: plan, isCommitted: true))
        }
        XCTAssertEqual(ids.map(\.group), [1, 2])
        XCTAssertEqual(["w0", "w1"].compactMap { group.newest($0)?.id }, ids)
        serve(group).ownership.reconcile(now: group.leadingSince)
        group.commit()
        XCTAssertEqual(group.engine.functions(ownedBy: 1), ids)
    }

    func test_aFrozenSwiftRunWhoseOwnerIsLostGetsAnotherAfterAnAbort() throws {
        let group = try makeGroup()
        let (workflows, id) = (serve(group), try startFunction("w", group))
        for (entry, owned) in [(split, []), (abort, [id])] {
            group.apply(entry)
            workflows.ownership.reconcile(now: .seconds(60))
            group.commit()
            XCTAssertEqual(group.engine.functions(ownedBy: 1), owned)
        }
    }
}
