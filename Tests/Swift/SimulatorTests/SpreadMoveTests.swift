import RaftoralBase
import RaftoralEngineMessages
import RaftoralMessages
import RaftoralOperatorMessages
import RaftoralTemporalMessages
import RaftoralTransport
import XCTest

@testable import RaftoralEngine
@testable import RaftoralFeatures
@_spi(Simulation) @testable import RaftoralNode
@testable import RaftoralSimulator

/// Moves out of and into a namespace whose workflows are in several groups.
final class SpreadMoveTests: ClusterOfShards {
    private var epoch: Epoch = 0

    private func child(_ id: String) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "part"), taskQueue: .init(name: id)))
    }

    private func signal(_ id: String) -> Temporal.Command.Attributes {
        .signalExternalWorkflowExecutionCommandAttributes(.init(execution: .init(workflowID: id), signalName: "s"))
    }

    private func hold(_ id: String, query: String = "") throws {
        try call(HoldRunRequest(namespace: namespace, query: query, workflowID: id))
    }

    private func export(_ scope: ExportScope = .families, query: String = "") throws -> [TransferredRun] {
        var (request, runs) = (ExportRunsRequest(namespace: namespace, query: query, scope: scope), [TransferredRun]())
        repeat {
            let page = try call(request)
            XCTAssertEqual(page.omitted, [])
            (runs, request.pageToken) = (runs + page.runs, page.nextPageToken)
        } while !request.pageToken.isEmpty
        return runs
    }

    /// Exports and deletes the held runs, so that they can arrive in the same namespace.
    private func leave() throws -> [TransferredRun] {
        var runs = try export()
        let held = runs.map { HeldRun(workflowID: $0.workflowID, runID: $0.runID) }
        try call(ResolveHeldRunsRequest(namespace: namespace, runs: held, deletes: true))
        letTimePass(.seconds(5))
        for place in runs.indices { runs[place].stage = .fenced }
        return runs
    }

    private func arrive(_ runs: [TransferredRun]) throws {
        epoch = try call(BeginImportRequest(namespace: namespace, source: "file", closesNamespace: true)).epoch
        let results = try call(ImportRunsRequest(namespace: namespace, epoch: epoch, runs: runs)).results
        XCTAssertEqual(results, runs.map { _ in ImportResult(outcome: .held) })
    }

    private func enter(_ phase: ImportPhase) throws {
        try call(UpdateImportRequest(namespace: namespace, epoch: epoch, phase: phase))
        letTimePass(.seconds(3))
    }

    private func separate(_ groups: some Collection<GroupID>) throws {
        let hosts = try groups.map { try leader(of: $0).address.host }
        network.block(hosts[0], hosts[1])
        network.block(hosts[1], hosts[0])
    }

    private func expect(_ code: GRPCCode, _ text: String, line: UInt = #line, _ body: () throws -> Void) {
        XCTAssertThrowsError(try body(), line: line) {
            XCTAssertEqual(($0 as? GRPCStatus)?.code, code, line: line)
            XCTAssertEqual(($0 as? GRPCStatus)?.message.contains(text), true, "\($0)", line: line)
        }
    }

    private func assertOneSignal(from sender: String, to receiver: String, line: UInt = #line) throws {
        XCTAssertEqual(try history(of: sender).count(of: .externalWorkflowExecutionSignaled), 1, line: line)
        XCTAssertEqual(try history(of: receiver).count(of: .workflowExecutionSignaled), 1, line: line)
    }

    func test_aDelayedUndoLeavesTheHoldsOfTheNextMove() throws {
        let ids = try spread().map { try id("w", ownedBy: $0) }
        for id in ids { try start(id) }
        for id in ids { try hold(id) }
        let held = try export(.held).map {
            HeldRun(workflowID: $0.workflowID, runID: $0.runID, heldMilliseconds: $0.heldMilliseconds)
        }
        let undo = ResolveHeldRunsRequest(namespace: namespace, runs: held)
        XCTAssertEqual(try call(undo).results.map(\.outcome), [.resolved, .resolved])
        for id in ids { try hold(id) }
        XCTAssertEqual(try call(undo).results.map(\.outcome), [.refused, .refused])
        XCTAssertEqual(try export(.held).map(\.workflowID), ids)
    }

    func test_aSignalToAHeldRunMovesWithItsSender() throws {
        let groups = try spread()
        let (sender, receiver) = try (id("a", ownedBy: groups[0]), id("b", ownedBy: groups[1]))
        try start(receiver, queue: "idle")
        try start(sender)
        try hold(receiver)
        try complete(pollTask(), [signal(receiver)])
        expect(.failedPrecondition, "has no answer yet") { try hold(sender, query: "WorkflowType = 'order'") }
        try hold(sender)
        try arrive(leave())
        try enter(.releasing)
        try assertOneSignal(from: sender, to: receiver)
    }

    func test_aSignalThatHasActedIsAnsweredBeforeItsSenderIsHeld() throws {
        let groups = try spread(groupCount: 3)
        let (sender, receiver) = try (id("a", ownedBy: groups[1]), id("b", ownedBy: groups[2]))
        try start(receiver, queue: "idle")
        try start(sender)
        let task = try pollTask()
        try separate(groups[1...])
        try complete(task, [signal(receiver)])
        // The test carries the message, and loses the answer.
        let source = try engine(of: groups[1])
        let message = try XCTUnwrap(source.cache.unorderedRuns.flatMap(\.outbox.remote).first)
        let target = try leader(of: groups[2])
        try call(
            DeliverMessagesRequest(
                namespaceNumber: shard(of: groups[2]).number, messages: [message.encoded()],
                sentMilliseconds: source.newestMilliseconds), at: target)
        try hold(receiver)
        let question = CheckHoldRequest(
            shardNamespace: namespace, holder: ExportCalls.holder(""), workflowID: receiver,
            keys: [message.key.encoded()])
        XCTAssertNotEqual(try call(question, at: target).obstacle, "")
        for relay in machines where relay !== target { network.block(relay.address.host, target.address.host) }
        expect(.unavailable, "does not answer") { try hold(sender) }
        network.healAll()
        letTimePass(.seconds(15))
        try hold(sender)
        try arrive(leave())
        try enter(.releasing)
        try assertOneSignal(from: sender, to: receiver)
    }

    func test_aQuerySelectsRelativesInOtherShardsAndTheParentIsHeldFirst() throws {
        let groups = try spread()
        let (parent, part) = try (id("a", ownedBy: groups[0]), id("b", ownedBy: groups[1]))
        // The parent is beyond the families of the first page.
        for number in 0..<ExportPage.surveyedFamilyCountMax {
            try start(id("other\(number)", ownedBy: groups[0]), queue: "idle")
        }
        try start(parent)
        try complete(pollTask(), [child(part)])
        letTimePass(.seconds(1))
        let query = "WorkflowType = 'part'"
        XCTAssertEqual(try export(.unheld, query: query).map(\.workflowID), [parent, part])
        expect(.failedPrecondition, "is not held yet") { try hold(part, query: query) }
        for id in [parent, part] { try hold(id, query: query) }
        XCTAssertEqual(try export(query: query).map(\.stage), [.exported, .exported])
    }

    func test_aMoveWaitsForTheStartThatAPausedScheduleHasInFlight() throws {
        let groups = try spread()
        let id = try id("w", ownedBy: groups[1])
        let action = Temporal.NewWorkflowExecutionInfo(
            workflowID: id, workflowType: .init(name: "order"), taskQueue: .init(name: "q"))
        let schedule = Temporal.Schedule(
            spec: .init(cronString: ["@every 1s"]), action: .init(startWorkflow: action),
            policies: .init(keepOriginalWorkflowID: true))
        let far = try leader(of: groups[1]).address.host
        for machine in replicas(of: groups[0]) { network.block(machine.address.host, far) }
        try call(Temporal.CreateScheduleRequest(namespace: namespace, scheduleID: "s", schedule: schedule))
        letTimePass(.seconds(2))
        try call(Temporal.PatchScheduleRequest(namespace: namespace, scheduleID: "s", patch: .init(pause: "moved")))
        expect(.unavailable, "schedule 's' is still starting") { _ = try export(.unheld) }
        network.healAll()
        letTimePass(.seconds(15))
        XCTAssertEqual(try export(.unheld).map(\.workflowID), [id])
    }

    func test_aHomeThatHasLostItsDecisionCannotTakeTheOppositeOne() throws {
        let groups = try spread()
        try arrive([])
        var lost = try XCTUnwrap(shard(of: groups[0]).record.journal)
        lost.phase = .releasing
        let other = try XCTUnwrap(leader(of: groups[1]).node).workflows
        other.dispatcher.propose(.beginImport(home: lost), in: namespace) { _ in }
        letTimePass(.seconds(3))
        expect(.failedPrecondition, "repeat the command") { try enter(.undoing) }
        try enter(.releasing)
        XCTAssertEqual(try call(GetImportRequest(namespace: namespace)).phase, .released)
    }

    func test_allShardsFollowTheJournalOfTheHome() throws {
        let groups = try spread()
        let ids = try groups.map { try id("a", ownedBy: $0) }
        for id in ids {
            try start(id)
            try hold(id)
        }
        let runs = try leave()
        for _ in 0..<2 { try arrive(runs) }
        expect(.failedPrecondition, "taken it over") {
            try call(ImportRunsRequest(namespace: namespace, epoch: 1, runs: [runs[1]]))
        }
        expect(.unavailable, "is being imported") { try start(id("new", ownedBy: groups[1])) }
        XCTAssertEqual(try call(GetImportRequest(namespace: namespace)).heldCount, 2)
        for phase in [ImportPhase.undoing, .discarding] { try enter(phase) }
        XCTAssertEqual(try export(), [])

        // Only the home gets these phases, as if their calls had ended early.
        try arrive(runs)
        for (asked, reached) in [(JournalPhase.releasing, JournalPhase.released), (.done, .done)] {
            let home = try XCTUnwrap(leader(of: groups[0]).node).workflows
            home.dispatcher.propose(.updateImport(epoch: epoch, phase: asked), in: namespace) { _ in }
            letTimePass(.seconds(3))
            XCTAssertEqual(try groups.map { try shard(of: $0).record.journal?.phase }, [reached, reached])
        }
        try halve(groups[1])
        let record = try call(GetImportRequest(namespace: namespace))
        XCTAssertEqual([record.heldCount, record.releasedCount], [0, 2])
    }
}
