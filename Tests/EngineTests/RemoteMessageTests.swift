import RaftoralBase
import RaftoralEngineMessages
import RaftoralTemporalMessages
import XCTest

@testable import RaftoralEngine

/// Two shards of one namespace. The tests carry the messages, so that they can repeat and delay them.
final class RemoteMessageTests: XCTestCase {
    /// This shard has the workflow `w`, and the other one has `far`.
    private var here = Bench()
    private var there = Bench()
    private var far: String { ids(of: there)[0] }

    override func setUp() { begin(atLevel: Version.protocolLevel) }

    private func begin(atLevel level: UInt32) {
        (here, there) = (Bench(level: level), Bench(level: level))
        let hash = StableHash.workflow("w", in: defaultNamespace)
        for range in HashRange.parts(2) {
            (range.contains(hash) ? here : there).machine.namespaces.standard.record.hashRange = range
        }
        here.start()
    }

    private func ids(of bench: Bench) -> [String] {
        (0..<40).map { "id-\($0)" }.filter { bench.machine.namespaces.standard.owns(id: $0) }
    }

    private func open(in bench: Bench) -> [(run: LogIndex, remote: RemoteMessage)] {
        bench.machine.cache.runs.flatMap { run in run.outbox.sendable.map { (run.id.index, $0) } }
    }

    private func first(in bench: Bench) throws -> RemoteMessage { try XCTUnwrap(open(in: bench).first).remote }

    @discardableResult
    private func receive(_ remote: RemoteMessage, in bench: Bench, sent: Int64 = 1_000_000) -> MessageAnswer? {
        let result = bench.apply(.receiveMessage(remote: remote, sentMilliseconds: sent))
        if case .answered(let answer) = result { return answer } else { return nil }
    }

    /// Each message and each answer arrives twice.
    private func settle(line: UInt = #line) {
        for _ in 0..<16 {
            for (from, to) in [(there, here), (here, there)] {
                from.pass(0)
                for (run, remote) in open(in: from) {
                    guard let answer = receive(remote, in: to) else { continue }
                    XCTAssertEqual(receive(remote, in: to), answer, line: line)
                    for _ in 0..<2 { from.apply(.answerMessages(run: run, answers: [answer])) }
                }
            }
        }
        XCTAssertEqual(open(in: here).count + open(in: there).count, 0, line: line)
    }

    private func events(_ word: String, of id: String = "w") -> [String] {
        (id == "w" ? here : there).events(id).filter { $0.lowercased().contains(word) && !$0.hasSuffix("Initiated") }
    }

    /// Completes a further workflow task of `w`, and returns the id of that event.
    private func addResetPoint() -> Int64 {
        here.signal("go")
        here.complete(here.take())
        return here.run.history.count
    }

    private func reset(to eventID: Int64, of base: String = "", as runID: String = "reset") {
        let request = Temporal.ResetWorkflowExecutionRequest(
            workflowExecution: .init(workflowID: "w", runID: base), workflowTaskFinishEventID: eventID, requestID: runID
        )
        here.apply(.reset(.init(runID: runID, request: request)))
        XCTAssertEqual(here.run.state.runID, runID)
    }

    private func cancelChild(_ id: String) -> Temporal.Command.Attributes {
        .requestCancelExternalWorkflowExecutionCommandAttributes(.init(workflowID: id, childWorkflowOnly: true))
    }

    private func startChild(_ id: String, _ policy: Temporal.ParentClosePolicy) -> Temporal.Command.Attributes {
        .startChildWorkflowExecutionCommandAttributes(
            .init(workflowID: id, workflowType: .init(name: "child"), parentClosePolicy: policy))
    }

    private let wholeChild = ["childWorkflowExecutionStarted", "childWorkflowExecutionCompleted"]

    func test_aChildThatEndsBeforeTheAnswerToItsStartRunsOnceAndReportsInOrder() throws {
        here.complete(here.take(), startChild(far, .abandon))
        receive(try first(in: here), in: there)
        there.complete(there.take(far), .done)
        XCTAssertNil(receive(try first(in: there), in: here))
        settle()
        XCTAssertEqual(events("child"), wholeChild)
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_aChildInheritsPriorityVersionAndRoot() {
        let priority = Temporal.Priority(priorityKey: 1).encoded()
        here.run.state.request.priority = priority
        here.complete(here.take(), .startChild(far))
        var remote = here.run.outbox.remote[0]
        remote.versioning = RunVersioning(behavior: .pinned, version: "shop.v1", isInherited: true)
        receive(remote, in: there)
        XCTAssertEqual(there.run(far).request.priority, priority)
        XCTAssertEqual(there.run(far).state.versioning?.version, "shop.v1")
        XCTAssertEqual(there.run(far).root, here.run.execution)
    }

    func test_aRunAtTheIndexOfAForeignParentIsNoParent() {
        let twin = ids(of: there)[1]
        there.start(twin)
        XCTAssertEqual(there.run(twin).id.index, here.run.id.index)
        here.complete(here.take(), .startChild(far))
        settle()
        there.complete(there.take(twin), cancelChild(far))
        XCTAssertEqual(events("cancel", of: twin), ["requestCancelExternalWorkflowExecutionFailed"])
        here.complete(here.take(), cancelChild(far))
        settle()
        XCTAssertTrue(there.run(far).state.isCancelRequested)
    }

    func test_onlyMessagesToTheSameReceiverWaitForEachOther() {
        let (near, absent) = (ids(of: here)[0], ids(of: there)[1])
        here.complete(here.take(), .startChild(far), .signal(to: far), .signal(to: absent), .startChild(near))
        XCTAssertNotNil(here.machine.run(workflowID: near))
        XCTAssertEqual(here.run.outbox.sendable.map(\.message.initiatedEventID), [5, 7])
        XCTAssertEqual(here.machine.dueRuns(at: here.now + 86_400_000, limit: 9), [])
        settle()
        XCTAssertEqual(
            events("signal"), ["signalExternalWorkflowExecutionFailed", "externalWorkflowExecutionSignaled"])
        XCTAssertEqual(events("signal", of: far), ["workflowExecutionSignaled"])
    }

    func test_aParentThatEndsWhileAStartIsInFlightAppliesItsPolicy() {
        here.complete(here.take(), .startChild(far))
        here.terminate()
        XCTAssertTrue(here.run.state.hasWorkAfterEnd)
        XCTAssertNotNil(here.run.wakeMilliseconds, "the store keeps only ended runs with deadlines")
        settle()
        XCTAssertEqual(there.run(far).state.status, .terminated)
        XCTAssertNil(here.run.wakeMilliseconds)
    }

    func test_onlyItsParentGivesAChildItsFirstTask() throws {
        here.complete(here.take(), .startChild(far))
        receive(try first(in: here), in: there)
        there.apply(.start(.init(request: .init(workflowID: far), signal: .init(signalName: "go"))))
        there.apply(
            .update(
                request: .init(workflowExecution: .init(workflowID: far), request: .init(meta: .init(updateID: "u")))))
        there.pass(60_000)
        XCTAssertEqual(events("task", of: far), [])
        XCTAssertEqual(
            [here.run, there.run(far)].map { $0.wait(awaitedMessage: nil)?.cause }, [Wait.message, Wait.parent])
        settle()
        XCTAssertEqual(events("task", of: far), ["workflowTaskScheduled"])
    }

    func test_theChildrenOfAParentThatHasEndedFirstGetNoTask() {
        let cancelled = ids(of: there)[1]
        here.complete(here.take(), .startChild(far), startChild(cancelled, .requestCancel))
        reset(to: addResetPoint())
        here.terminate()
        settle()
        for id in [far, cancelled] {
            XCTAssertEqual(there.events(id), ["workflowExecutionStarted", "workflowExecutionTerminated"])
        }
    }

    func test_aLateCopyIsRefusedOnceItsAnswerIsForgotten() throws {
        there.start(far)
        here.complete(here.take(), .signal(to: far))
        let late = try first(in: here)
        settle()
        let forget = ExecutionCommand.forgetAnswers(keys: [late.key], milliseconds: here.now)
        XCTAssertEqual(there.apply(forget), .refused(.outdated))
        there.now += 1
        there.apply(forget)
        there.apply(.forgetAnswers(milliseconds: 5))
        XCTAssertEqual(there.machine.answers.all.count, 0)
        XCTAssertNil(receive(late, in: there))
        XCTAssertEqual(try there.machine.reloaded().answers.watermark, there.now)
        here.complete(here.take(), .signal(to: far))
        XCTAssertNotNil(receive(try first(in: here), in: there, sent: there.now))
        XCTAssertEqual(events("signal", of: far).count, 2)
    }

    func test_aMessageWaitsWhileTooManyAnswersAreStored() throws {
        here.complete(here.take(), startChild(far, .abandon))
        for id in 0..<StoredAnswers.storedAnswerCountMax {
            there.machine.answers.restore(StoredAnswer(key: MessageKey(id: Int64(id)), answer: MessageAnswer()))
        }
        XCTAssertNil(receive(try first(in: here), in: there))
        there.apply(.forgetAnswers(keys: [MessageKey(id: 0)]))
        settle()
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_anotherShardStoresNoAnswer() throws {
        here.complete(here.take(), .signal(to: far))
        XCTAssertEqual(here.apply(.receiveMessage(remote: try first(in: here))), .refused(.moved))
        XCTAssertEqual(here.machine.answers.all.count, 0)
    }

    // MARK: - Successors

    /// Carries only the messages of the newest run of `w`.
    private func settleNewest(or other: Execution? = nil) throws {
        let run = other ?? here.run
        for _ in 0..<8 {
            guard let remote = run.outbox.sendable.first else { return }
            let answer = try XCTUnwrap(receive(remote, in: there))
            here.apply(.answerMessages(run: run.id.index, answers: [answer]))
        }
    }

    func test_atLevel8ASuccessorRepeatsASignal() throws {
        begin(atLevel: 8)
        there.start(far)
        here.complete(here.take(), .signal(to: far), .continued)
        here.pass(1_000)
        here.complete(here.take(), .signal(to: far))
        try settleNewest()
        XCTAssertEqual(events("signal", of: far).count, 2)
        settle()
        XCTAssertEqual(events("signal", of: far).count, 2)
        XCTAssertEqual(events("external"), ["externalWorkflowExecutionSignaled"])
    }

    func test_aSuccessorReusesTheIDOfAChildThatEndsWithItsParent() throws {
        here.complete(here.take(), .startChild(far))
        // The first child's start is in flight at the end of its parent, and the second one's is answered.
        for count in 2...3 {
            here.signal("go")
            here.complete(here.take(), .continued)
            here.pass(1_000)
            here.complete(here.take(), .startChild(far))
            try settleNewest()
            settle()
            XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted"])
            XCTAssertTrue(there.run(far).isRunning)
            XCTAssertEqual(there.machine.runCount, count)
        }
    }

    private func signal(_ name: String, to id: String) -> Temporal.Command.Attributes {
        .signalExternalWorkflowExecutionCommandAttributes(.init(execution: .init(workflowID: id), signalName: name))
    }

    private var arrivedSignals: [String] {
        let history = there.run(far).history
        return (1...history.count).compactMap {
            if case .workflowExecutionSignaledEventAttributes(let signal)? = history[$0] {
                signal.signalName
            } else {
                nil
            }
        }
    }

    func test_signalsInARowTravelTogetherAndActOnce() throws {
        there.start(far)
        let names = (0..<OutboxPart.batchedSignalCountMax + 9).map(String.init)
        let commands = (names.map { signal($0, to: far) } + [cancelChild(far), signal("last", to: far)]).map {
            Temporal.Command(attributes: $0)
        }
        here.apply(.completeWorkflowTask(token: here.take(), request: .init(commands: commands)))
        var sizes: [Int] = []
        for _ in 0..<9 {
            guard let batch = here.run.outbox.batches(here.machine.rules).first else { break }
            sizes.append(1 + batch.followers.count)
            // A shorter copy has arrived before.
            receive(try first(in: here), in: there)
            let answer = try XCTUnwrap(receive(batch, in: there))
            XCTAssertEqual(receive(batch, in: there), answer)
            here.apply(.answerMessages(run: here.run.id.index, answers: [answer]))
        }
        XCTAssertEqual(sizes, [OutboxPart.batchedSignalCountMax, 9, 1, 1])
        XCTAssertEqual(arrivedSignals, names + ["last"])
    }

    func test_largeSignalsTravelAlone() {
        let input = [UInt8](repeating: 0, count: OutboxPart.batchedSignalByteCountMax / 2)
        let large = Temporal.Command.Attributes.signalExternalWorkflowExecutionCommandAttributes(
            .init(execution: .init(workflowID: far), signalName: "large", input: input))
        here.complete(here.take(), large, large)
        XCTAssertEqual(here.run.outbox.batches(here.machine.rules).map(\.followers.count), [0])
    }

    func test_signalsKeepTheirOrderOverAnyNumberOfRuns() throws {
        there.start(far)
        let near = ids(of: here)[0]
        here.start(near)
        for number in 0..<40 {
            // Each third run is silent, and each fifth is followed by a new start instead of its successor.
            here.complete(
                here.take(), signal("\(number)", to: number % 3 == 2 ? near : far), number % 5 == 0 ? .done : .continued
            )
            if number % 5 == 0 { here.start(requestID: "start \(number)") }
            here.pass(1_000)
        }
        XCTAssertEqual(here.events(near).count { $0 == "workflowExecutionSignaled" }, 13, "other receivers do not wait")
        for _ in 0..<40 {
            for run in here.machine.cache.runs.reversed() { try settleNewest(or: run) }
            here.pass(0)
        }
        XCTAssertEqual(arrivedSignals, (0..<40).filter { $0 % 3 != 2 }.map(String.init))
        XCTAssertFalse(here.machine.cache.runs.contains { $0.state.hasWorkAfterEnd })
    }

    func test_atLevel8ASuccessorRepeatsOnlyABoundedBacklog() {
        begin(atLevel: 8)
        for count in Array(1...OutboxPart.olderEchoCountMax + 1) + [0] {
            here.complete(here.take(), .signal(to: far), .continued)
            XCTAssertEqual(here.run.outbox.remote.count, count)
            here.pass(1_000)
        }
        let large = Temporal.SignalExternalWorkflowExecutionCommandAttributes(
            execution: .init(workflowID: far), signalName: "large",
            input: [UInt8](repeating: 0, count: OutboxPart.echoByteCountMax))
        here.run.outbox.send(.signal(large), initiatedBy: 1)
        here.complete(here.take(), .continued)
        XCTAssertEqual(here.run.outbox.remote.count, 0)
    }

    // MARK: - Resets

    func test_twoResetsWhileAStartIsInFlightKeepOneChild() throws {
        here.complete(here.take(), .startChild(far), .signal(to: far))
        receive(try first(in: here), in: there)
        reset(to: addResetPoint())
        here.complete(here.take(), cancelChild(far))
        reset(to: addResetPoint(), as: "again")
        settle()
        XCTAssertTrue(there.run(far).state.isCancelRequested)
        XCTAssertEqual(events("signal", of: far).count, 1)
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
        XCTAssertEqual(there.machine.runCount, 1)
    }

    func test_furtherResetsOfTheSameRunRepeatNoMessageThatWasInFlight() {
        there.start(far)
        here.complete(here.take(), .signal(to: far))
        let (point, base) = (addResetPoint(), here.run.state.runID)
        reset(to: point)
        reset(to: point, of: base, as: "before the answer")
        settle()
        reset(to: point, of: base, as: "after the answer")
        settle()
        XCTAssertEqual(events("signal", of: far).count, 1)
        XCTAssertEqual(events("external"), ["externalWorkflowExecutionSignaled"])
    }

    /// Before the second reset, the answer to the child's start has reached the runs with these numbers.
    private func assertChildSurvivesTwoResets(answered: [Int], isStartRecorded: Bool = false) throws {
        here.complete(here.take(), .startChild(far))
        if isStartRecorded { settle() }
        let (point, base) = (addResetPoint(), here.run)
        reset(to: point)
        let runs = [base, here.run]
        for number in answered { try settleNewest(or: runs[number]) }
        reset(to: point, of: base.state.runID, as: "second")
        try settleNewest(or: runs[1])
        settle()
        XCTAssertTrue(there.run(far).isRunning)
        there.complete(there.take(far), .done)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_aSecondResetSparesARecordedChild() throws {
        try assertChildSurvivesTwoResets(answered: [1], isStartRecorded: true)
    }
    func test_aSecondResetSparesAChildThatNoRunKnows() throws { try assertChildSurvivesTwoResets(answered: []) }
    func test_aSecondResetSparesAChildThatTheBaseKnows() throws { try assertChildSurvivesTwoResets(answered: [0]) }
    func test_aSecondResetSparesAChildThatTheFirstKnows() throws { try assertChildSurvivesTwoResets(answered: [1]) }
    func test_aSecondResetSparesAChildThatBothKnow() throws { try assertChildSurvivesTwoResets(answered: [0, 1]) }

    func test_aResetEndsTheChildOfASuccessorThatHasTheSameID() {
        here.complete(here.take(), .startChild(far))
        let (point, base) = (addResetPoint(), here.run.state.runID)
        here.signal("go")
        here.complete(here.take(), .continued)
        here.pass(1_000)
        here.complete(here.take(), .startChild(far))
        settle()
        XCTAssertTrue(there.run(far).isRunning)
        reset(to: point, of: base)
        settle()
        XCTAssertFalse(there.run(far).isRunning)
    }

    func test_aChildInFlightFromAfterTheResetPointKeepsRunning() {
        here.complete(here.take(), .startChild(far))
        reset(to: 4)
        settle()
        XCTAssertTrue(there.run(far).isRunning)
    }

    func test_theResetOfASuccessorDoesNotOvertakeItsPredecessor() throws {
        here.complete(here.take(), .startChild(far))
        settle()
        here.complete(here.take(), .continued)
        here.pass(1_000)
        here.complete(here.take(), .startChild(far))
        reset(to: addResetPoint())
        try settleNewest()
        settle()
        XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted"])
        XCTAssertTrue(there.run(far).isRunning)
    }

    func test_aResetGetsTheFailureOfAStartInFlight() {
        there.start(far)
        here.complete(here.take(), .startChild(far))
        reset(to: addResetPoint())
        settle()
        XCTAssertEqual(events("child"), ["startChildWorkflowExecutionFailed"])
    }

    func test_aResetFindsTheEndOfAChainWhoseIDWasUsedAgain() {
        here.complete(here.take(), .startChild(far))
        settle()
        let point = addResetPoint()
        there.complete(there.take(far), .continued)
        there.pass(1_000)
        there.complete(there.take(far), .done)
        there.start(far)
        reset(to: point)
        settle()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_anAdoptionFollowsABoundedNumberOfImportedRuns() throws {
        here.complete(here.take(), .startChild(far))
        settle()
        reset(to: addResetPoint())
        there.complete(there.take(far), .continued)
        there.pass(1_000)
        there.complete(there.take(far), .done)
        there.start(far)
        var remote = try first(in: here)
        guard case .adoption(var adoption)? = remote.message.content else { return XCTFail("no adoption is sent") }
        for (left, outcome) in [(Int32(1), MessageOutcome.continued), (0, .notFound)] {
            adoption.importedCount = Resets.importedRunCountMax - left
            (remote.key.id, remote.message.content) = (Int64(left), .adoption(adoption))
            XCTAssertEqual(receive(remote, in: there)?.outcome, outcome)
        }
    }

    func test_aResetHearsHowChildrenHaveEndedThatAreDeletedBeforeTheirAdoption() {
        let finished = ids(of: there)[1]
        here.complete(here.take(), .startChild(far), .startChild(finished))
        settle()
        reset(to: addResetPoint())
        there.complete(there.take(finished), .done)
        for id in [far, finished] { there.apply(.delete(execution: .init(workflowID: id))) }
        settle()
        XCTAssertEqual(
            events("child").dropFirst(2).sorted(),
            ["childWorkflowExecutionCompleted", "childWorkflowExecutionTerminated"])
        for id in [far, finished] { XCTAssertNil(there.machine.run(workflowID: id)) }
    }

    /// One pass of the reconciler for `w`.
    private func reconcile(isGone: Bool = false, isRewound: Bool = false) {
        var command = Partners(of: here.run).questionsAboutChildren
        command.partners = command.partners.compactMap { Partners(of: there.run(far)).answer(as: $0, expiry: 0) }
        if isGone { (command.partners[0].fate, command.partners[0].isRewound) = (.gone, isRewound) }
        XCTAssertTrue(command.changes(here.run, isRewound: false))
        for _ in 0..<2 { here.apply(.settleWaits(command)) }
        settle()
    }

    /// The sender has its answer, but a recovery of the receiver has lost the entry.
    private func loseMessages(of bench: Bench) {
        bench.pass(0)
        for (run, remote) in open(in: bench) {
            bench.apply(.answerMessages(run: run, answers: [MessageAnswer(id: remote.key.id, outcome: .done)]))
        }
    }

    func test_aLostConfirmationAndALostEndAreSentAgain() throws {
        here.complete(here.take(), .startChild(far))
        here.apply(
            .answerMessages(run: here.run.id.index, answers: [try XCTUnwrap(receive(try first(in: here), in: there))]))
        loseMessages(of: here)
        reconcile()
        there.complete(there.take(far), .done)
        loseMessages(of: there)
        XCTAssertEqual(events("child"), [wholeChild[0]])
        reconcile()
        XCTAssertEqual(events("child"), wholeChild)
    }

    func test_aChildThatIsGoneCountsAsTerminatedUnlessItsGroupWasRecovered() {
        here.complete(here.take(), .startChild(far))
        settle()
        here.complete(here.take())
        reconcile(isGone: true, isRewound: true)
        XCTAssertEqual(here.run.wait(awaitedMessage: nil)?.kind, .lost)
        reconcile()
        XCTAssertEqual(here.run.wait(awaitedMessage: nil)?.kind, .child)
        reconcile(isGone: true)
        XCTAssertEqual(events("child"), [wholeChild[0], "childWorkflowExecutionTerminated"])
    }

    func test_aResetRepeatsNoSignalThatHasWaitedWithinItsGroup() {
        for (level, count): (UInt32, Int) in [(8, 2), (9, 1)] {
            begin(atLevel: level)
            let near = ids(of: here)[0]
            here.start(near)
            let protected = here.take(near)
            here.run(near).state.spoiltTaskCount = 100
            here.complete(here.take(), .signal(to: near))
            let point = addResetPoint()
            here.terminate()
            here.complete(protected)
            here.pass(1_000)
            reset(to: point)
            here.pass(1_000)
            XCTAssertEqual(here.events(near).count { $0 == "workflowExecutionSignaled" }, count)
        }
    }

    func test_aResetRepeatsNothingThatWasAnsweredAfterTheEnd() {
        let other = ids(of: there)[1]
        there.start(other)
        here.complete(here.take(), .startChild(far), .signal(to: other))
        let point = addResetPoint()
        here.terminate()
        settle()
        reset(to: point)
        settle()
        XCTAssertEqual(events("signal", of: other).count, 1)
        XCTAssertEqual(events("external"), ["externalWorkflowExecutionSignaled"])
        XCTAssertEqual(events("child"), ["childWorkflowExecutionStarted", "childWorkflowExecutionTerminated"])
        XCTAssertEqual(there.machine.runCount, 2)
    }
}
